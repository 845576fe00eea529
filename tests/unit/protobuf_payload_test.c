/* tests/unit/protobuf_payload_test.c: validation of Protobuf payloads, their JSON in both directions, and lack of memory. */
#include "tests/unit/protobuf_parse.h"

#include "base/mem.h"
#include "protocol/registry/protobuf/encoding.h"

/* BYTES() is no constant expression, so the tables hold a literal and its length. */
#define RAW(literal)                                    \
    {                                                   \
        (const uint8_t *)(literal), sizeof(literal) - 1 \
    }

static const char modern[] = PROTO3
    "package p; import 'google/protobuf/any.proto'; import 'google/protobuf/struct.proto';"
    "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/duration.proto';"
    "import 'google/protobuf/wrappers.proto'; import 'google/protobuf/field_mask.proto';"
    "message M { int32 my_int = 1; string s = 2 [json_name = 'text']; M m = 3; repeated sint32 r = "
    "4;"
    "map<int32, M> im = 5; oneof o { bool a = 6; M b = 7; } optional uint32 u = 8; bytes y = 9; E "
    "e = 10;"
    "double d = 11; float f = 12; int64 l = 13; fixed64 x = 14; repeated sfixed32 q = 15 [packed = "
    "false];"
    "map<bool, sint64> bm = 16; map<string, string> sm = 17; message In { message Most {} } }"
    "enum E { option allow_alias = true; Z = 0; ONE = 1; UNO = 1; }"
    "message W { google.protobuf.Timestamp t = 1; google.protobuf.Duration d = 2; "
    "google.protobuf.Any a = 3;"
    "google.protobuf.Value v = 4; google.protobuf.Int64Value i = 5; google.protobuf.FieldMask k = "
    "6; }";
static const char legacy[] =
    "message L { required bool a = 1; required bool b = 2; optional L l = 3; repeated L r = 4;"
    "optional group G = 5 { required bool c = 1; } optional string s = 6; }";

struct refusal {
    struct bytes payload;
    const char *reason; /* NULL if it is valid */
};

static void check_validation(const char *text, const struct refusal *cases, size_t count)
{
    struct arena a;

    arena_init(&a, PROTO_TEST_BYTES_MAX);

    const struct schema *s = proto_parse(&a, text, NULL);

    for (size_t i = 0; i < count; i++) {
        enum err e = protobuf_format.validate(s, cases[i].payload, &a);

        if (cases[i].reason == NULL) {
            CHECK_SAYS(e == OK, "case %zu: %s", i, err_reason());
        } else {
            proto_check_error(e, ERR_MALFORMED, cases[i].reason);
        }
    }
    arena_deinit(&a);
}

TEST(protobuf_validates_indexes_and_encoding)
{
    static const struct refusal cases[] = {
        {RAW("\0"), NULL},
        {RAW("\0\x20\1\x22\2\1\2"), NULL},
        {RAW("\0\xf8\1\1\xfa\1\1\xff\xfb\1\x08\1\xfc\1"), NULL}, /* unknown fields */
        {RAW(""), "message indexes after the schema id are missing"},
        {RAW("\1"), "missing or invalid"},
        {RAW("\4\0"), "are truncated"},
        {RAW("\2\4"), "the message index 2 does not exist"},
        {RAW("\2\1"), "the message index -1 does not exist"},
        {RAW("\0\0"), "`M`: a field has an invalid tag"},
        {RAW("\0\x0e"), "invalid tag"},
        {RAW("\0\x08\x80"), "`M.my_int`: a number is truncated"},
        {RAW("\0\x0a\0"), "`M.my_int`: expected int32, found a length-prefixed value"},
        {RAW("\0\x1b\x1c"), "`M.m`: expected M, found a group"},
        {RAW("\0\x1a\3\x12\1\xc0"), "`M.m.s`: the string is not valid UTF-8"},
        {RAW("\0\x12\xff\xff\xff\xff\x0f"), "`M.s`: a value is truncated"},
        {RAW("\0\x7a\3abc"), "`M.q`: a value is truncated"},
        {RAW("\0\x2a\2\x10\1"), "`M.im.value`: expected M, found a varint"},
        {RAW("\0\xfb\1"), "group 31 is not closed"},
        {RAW("\0\xfb\1\x0c"), "group 1 ends, but is not open"},
    };

    check_validation(modern, cases, COUNT_OF(cases));
}

TEST(protobuf_validates_required_fields_and_groups)
{
    static const struct refusal cases[] = {
        {RAW("\0\x08\0\x10\0\x2b\x08\1\x2c\x32\1\xff"), NULL},
        {RAW("\0\x08\0\x10\0\x1a\2\x08\0\x1a\2\x10\0"), NULL}, /* `l` in two parts */
        {RAW("\0\x08\0\x10\0\x1b\x08\0\x10\0\x1c"), NULL},     /* `l` as a group */
        {RAW("\0\x08\0\x08\0"), "`L.b`: this required field is missing"},
        {RAW("\0\x08\0\x10\0\x22\2\x08\0\x22\2\x10\0"), "`L.r.b`: this required field is missing"},
        {RAW("\0\x08\0\x10\0\x2b\x2c"), "`L.g.c`: this required field is missing"},
        {RAW("\0\x2b\x08\1"), "`L.g`: the group is not closed"},
        {RAW("\0\x2a\0"), "`L.g`: expected G, found a length-prefixed value"},
    };

    check_validation(legacy, cases, COUNT_OF(cases));

    const struct schema *wide = proto_parse(
        arena, proto_repeat(arena, "message M {", "required bool f# = #;", 70, "}"), NULL);
    struct bytes all = proto_from_json(
        arena, wide, NULL, proto_repeat(arena, "{", "\"f#\":true,", 69, "\"f70\":true}"));

    CHECK_OK(protobuf_format.validate(wide, all, arena));
    proto_check_error(protobuf_format.validate(wide, bytes_slice(all, 0, all.len - 3), arena),
                      ERR_MALFORMED, "`M.f70`");
}

TEST(protobuf_names_the_message_of_a_payload)
{

    const struct schema *s = proto_parse(arena, modern, NULL);
    const struct schema *forwarder = proto_parse(arena, "import public 'd.proto';", modern);

    CHECK_BYTES_EQ(protobuf_format.record_name(s, BYTES_NULL), BYTES("p.M"));
    CHECK_BYTES_EQ(protobuf_format.record_name(forwarder, BYTES("\2\2")), BYTES("p.W"));
    CHECK_BYTES_EQ(protobuf_format.record_name(s, BYTES("\4\0\0")), BYTES("p.M.In"));
    CHECK_BYTES_EQ(protobuf_format.record_name(s, BYTES("\4\0\6")),
                   BYTES("p.M.In")); /* after three map entries */
    CHECK(protobuf_format.record_name(s, BYTES("\2\4")).at == NULL);
    CHECK_BYTES_EQ(proto_from_json(arena, s, "M.In.Most", "{}"), BYTES("\6\0\0\0"));
    CHECK_BYTES_EQ(proto_from_json(arena, forwarder, ".p.W", "{}"), BYTES("\2\2"));
}

TEST(protobuf_reads_indexes_that_count_map_entries)
{
    const struct schema *s =
        proto_parse(arena,
                    PROTO3
                    "message O { map<string, string> a = 1; map<string, string> b = 2;"
                    "message Text { string s = 1; } message Number { int64 n = 1; }"
                    "message Pair { int64 n = 1; int64 m = 2; } }",
                    NULL);
    struct bytes names[PROTOBUF_READINGS_MAX];

    CHECK_OK(protobuf_format.validate(s, BYTES("\4\0\4\x0a\1x"), arena));
    CHECK_BYTES_EQ(protobuf_format.record_name(s, BYTES("\4\0\4\x0a\1x")), BYTES("O.Text"));
    CHECK_BYTES_EQ(protobuf_format.record_name(s, BYTES("\4\0\2\x0a\1x")), BYTES("O.Text"));
    CHECK_EQ(protobuf_record_names(s, BYTES("\4\0\6\x08\1\x10\1"), names), 1);
    CHECK_BYTES_EQ(names[0], BYTES("O.Pair"));
    CHECK_EQ(protobuf_record_names(s, BYTES("\4\0\4\x08\1"), names), 2);
    CHECK_BYTES_EQ(names[0], BYTES("O.Pair"));
    CHECK_BYTES_EQ(names[1], BYTES("O.Number"));
    proto_check_error(protobuf_format.validate(s, BYTES("\4\0\6\x0a\1x"), arena), ERR_MALFORMED,
                      "expected int64");
}

struct conversion {
    const char *json;
    struct bytes payload;
};

TEST(protobuf_converts_json_in_both_directions)
{
    static const struct conversion cases[] = {
        {"{}", RAW("\0")},
        {"{\"myInt\":-1,\"text\":\"\\n\"}",
         RAW("\0\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\1\x12\1\n")},
        {"{\"m\":{},\"r\":[-1,64],\"a\":false,\"u\":0}", RAW("\0\x1a\0\x22\3\1\x80\1\x30\0\x40\0")},
        {"{\"im\":{\"0\":{}},\"bm\":{\"true\":\"-2\"},\"sm\":{\"k\":\"\"}}",
         RAW("\0\x2a\4\x08\0\x12\0\x82\1\4\x08\1\x10\3\x8a\1\5\x0a\1k\x12\0")},
        {"{\"y\":\"+/8=\",\"e\":\"ONE\"}", RAW("\0\x4a\2\xfb\xff\x50\1")},
        {"{\"e\":7,\"d\":\"-Infinity\",\"f\":0.1}",
         RAW("\0\x50\7\x59\0\0\0\0\0\0\xf0\xff\x65\xcd\xcc\xcc\x3d")},
        {"{\"x\":\"18446744073709551615\",\"q\":[-2]}",
         RAW("\0\x71\xff\xff\xff\xff\xff\xff\xff\xff\x7d\xfe\xff\xff\xff")},
    };
    const struct conversion group = {"{\"a\":true,\"b\":false,\"g\":{\"c\":true}}",
                                     RAW("\0\x08\1\x10\0\x2b\x08\1\x2c")};
    const char *delimited =
        "option features = { message_encoding: DELIMITED }; message M { optional M m = 1; }";

    const struct schema *s = proto_parse(arena, modern, NULL);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_BYTES_EQ(proto_from_json(arena, s, NULL, cases[i].json), cases[i].payload);
        CHECK_STR_EQ(proto_to_json(arena, s, cases[i].payload), cases[i].json);
    }
    s = proto_parse(arena, legacy, NULL);
    CHECK_BYTES_EQ(proto_from_json(arena, s, NULL, group.json), group.payload);
    CHECK_STR_EQ(proto_to_json(arena, s, group.payload), group.json);
    CHECK_BYTES_EQ(proto_from_json(arena, proto_parse(arena, delimited, NULL), NULL, "{\"m\":{}}"),
                   BYTES("\0\x0b\x0c"));
}

TEST(protobuf_merges_fields_that_occur_twice)
{
    static const struct conversion cases[] = {
        {"{\"r\":[1,2]}", RAW("\0\x08\5\x20\2\x08\0\x22\1\4\x7a\0\xf8\1\1")},
        {"{\"m\":{\"myInt\":1,\"u\":2}}", RAW("\0\x1a\2\x40\2\x1a\2\x08\1")},
        {"{\"b\":{\"u\":2}}", RAW("\0\x3a\2\x08\1\x30\1\x3a\2\x40\2")},
        {"{\"im\":{\"0\":{},\"1\":{}}}", RAW("\0\x2a\6\x08\1\x12\2\x08\1\x2a\0\x2a\2\x08\1")},
        {"{\"b\":{\"myInt\":1,\"u\":2}}", RAW("\0\x30\1\x3a\2\x08\1\x3a\2\x40\2")},
        {"{\"v\":null}", RAW("\2\2\x22\0")},
    };

    const struct schema *s = proto_parse(arena, modern, NULL);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_STR_EQ(proto_to_json(arena, s, cases[i].payload), cases[i].json);
    }
}

TEST(protobuf_reads_other_notations_and_well_known_types)
{
    /* The message, the input, and the output if it differs. */
    static const char *const cases[][3] = {
        {"M",
         "{'s':'a','my_int':'1e2','m':null,'r':[],'l':3.0,'y':'-_8','e':'UNO','d':'NaN','f':'0'}",
         "{'myInt':100,'text':'a','y':'+/8=','e':'ONE','d':'NaN','l':'3'}"},
        {"W", "{'t':'0001-01-01T00:00:00Z','d':'-0.000000001s','i':'0','k':'aB.c,d'}"},
        {"W", "{'t':'9999-12-31T23:59:59.999999999Z','d':'315576000000s','k':''}"},
        {"W", "{'t':'2024-02-29T23:30:00.5-01:00','d':'1.25s'}",
         "{'t':'2024-03-01T00:30:00.500Z','d':'1.250s'}"},
        {"W", "{'t':'1970-01-01T00:00:00.000001+00:01'}", "{'t':'1969-12-31T23:59:00.000001Z'}"},
        {"W", "{'v':{'a':[null,0,'',false,{},[]]}}"},
        {"W", "{'a':{},'v':null}"},
        {"W", "{'a':{'u':1,'@type':'x/p.M'}}", "{'a':{'@type':'x/p.M','u':1}}"},
        {"W", "{'a':{'@type':'x/google.protobuf.Duration','value':'1s'}}"},
        {"W", "{'a':{'@type':'x/unknown.T','@value':'CAE='}}"},
    };

    const struct schema *s = proto_parse(arena, modern, NULL);
    const struct schema *lookalike = proto_parse(
        arena, PROTO3 "package google.protobuf; message Timestamp { string at = 1; }", NULL);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_STR_EQ(
            proto_to_json(arena, s,
                          proto_from_json(arena, s, cases[i][0], proto_json(arena, cases[i][1]))),
            proto_json(arena, cases[i][cases[i][2] == NULL ? 1 : 2]));
    }
    CHECK_STR_EQ(proto_to_json(arena, s, BYTES("\2\2\x0a\6\x08\x80\x94\xeb\xdc\3")),
                 "{\"t\":\"2001-09-09T01:46:40Z\"}");
    CHECK_STR_EQ(proto_to_json(arena, lookalike, BYTES("\0\x0a\1x")), "{\"at\":\"x\"}");
}

TEST(protobuf_refuses_json_that_does_not_fit)
{
    static const char *const cases[][3] = {
        {"Nope", "{}", "declares no message `Nope`"},
        {"M", "{", "line 1"},
        {"M", "[]", "`M`: expected an object, found an array"},
        {"M", "{'m':{'nope':1}}", "`M.m.nope`: `M` has no such field"},
        {"M", "{'s':'','text':''}", "`s` is given twice"},
        {"M", "{'a':true,'b':{}}", "only one of `a` and `b` can be set"},
        {"M", "{'myInt':2147483648}", "`M.my_int`: expected int32, found 2147483648"},
        {"M", "{'u':4294967296}", "expected uint32"},
        {"M", "{'l':1.5}", "expected int64"},
        {"M", "{'l':' 1'}", "expected int64, found \" 1\""},
        {"M", "{'f':1e39}", "expected float"},
        {"M", "{'d':true}", "expected double, found a boolean"},
        {"M", "{'y':'*'}", "expected bytes in base64"},
        {"M", "{'e':'TWO'}", "expected E, found \"TWO\""},
        {"M", "{'r':1}", "expected an array"},
        {"M", "{'r':[1,null]}", "`M.r[1]`: expected sint32, found null"},
        {"M", "{'im':[]}", "expected an object"},
        {"M", "{'bm':{'yes':1}}", "`M.bm`: expected bool, found \"yes\""},
        {"M", "{'sm':{'k':1}}", "`M.sm.k`: expected string"},
        {"W", "{'t':'2023-02-29T00:00:00Z'}", "`W.t`: expected a time such as"},
        {"W", "{'t':'2023-01-01T00:00:00'}", "expected a time"},
        {"W", "{'t':'0001-01-01T00:00:00+00:01'}", "expected a time"},
        {"W", "{'d':'315576000001s'}", "expected a duration"},
        {"W", "{'k':1}", "expected a string"},
        {"W", "{'a':{'u':1}}", "needs the string \"@type\""},
        {"W", "{'a':{'@type':'x/p.E'}}", "does not declare or import \"x/p.E\""},
        {"W", "{'a':{'@type':'x/google.protobuf.Duration'}}", "has only \"@type\" and \"value\""},
    };
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);

    const struct schema *s = proto_parse(arena, modern, NULL);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        proto_check_error(protobuf_format.from_json(s, bytes_of(cases[i][0]),
                                                    bytes_of(proto_json(arena, cases[i][1])), arena,
                                                    &out),
                          ERR_MALFORMED, cases[i][2]);
    }
    proto_check_error(
        protobuf_format.to_json(s, BYTES("\2\2\x0a\6\x10\x80\x94\xeb\xdc\3"), arena, &out),
        ERR_MALFORMED, "`W.t`: 0 seconds and 1000000000 nanoseconds are not a valid Timestamp");
    proto_check_error(
        protobuf_format.to_json(s, BYTES("\2\2\x12\6\x10\x80\x94\xeb\xdc\3"), arena, &out),
        ERR_MALFORMED, "not a valid Duration");
    proto_check_error(
        protobuf_format.to_json(s, BYTES("\2\2\x1a\x08\x0a\3p.M\x12\1\0"), arena, &out),
        ERR_MALFORMED, "`W.a.value`");
    proto_check_error(protobuf_format.from_json(proto_parse(arena, legacy, NULL), BYTES_NULL,
                                                BYTES("{}"), arena, &out),
                      ERR_MALFORMED, "`L.a`: this required field is missing");
    proto_check_error(protobuf_format.from_json(proto_parse(arena, "", NULL), BYTES_NULL,
                                                BYTES("{}"), arena, &out),
                      ERR_MALFORMED, "declares no message");
    buf_deinit(&out);
}

TEST(protobuf_limits_the_nesting_of_values)
{
    enum { DEPTH = SCHEMA_DATA_NESTING_MAX };
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);

    const struct schema *s = proto_parse(arena, modern, NULL);
    const char *deepest =
        proto_repeat(arena, "{", "\"m\":{", DEPTH, proto_repeat(arena, "", "}", DEPTH + 1, ""));
    struct bytes payload = proto_from_json(arena, s, NULL, deepest);
    struct protobuf_writer w = {.out = &out};

    CHECK_OK(protobuf_format.validate(s, payload, arena));
    CHECK_STR_EQ(proto_to_json(arena, s, payload), deepest);
    protobuf_put_varint(&w, 0);
    protobuf_put_bytes(&w, 3, bytes_slice(payload, 1, SIZE_MAX));
    proto_check_error(protobuf_format.validate(s, buf_view(&out), arena), ERR_LIMIT,
                      "m.m.m`: nested more than 256 levels deep");
    buf_reset(&out);
    protobuf_put_varint(&w, 0);
    for (int i = 0; i < 100 * DEPTH; i++) {
        protobuf_put_tag(&w, 99, PROTOBUF_WIRE_GROUP);
    }
    proto_check_error(protobuf_format.validate(s, buf_view(&out), arena), ERR_LIMIT,
                      "nested more than 256");
    proto_check_error(
        protobuf_format.from_json(
            s, BYTES_NULL, bytes_of(proto_repeat(arena, "{\"m\":", deepest, 1, "}")), arena, &out),
        ERR_LIMIT, "`...m.m.m");
    buf_deinit(&out);
}

/* Uses every operation, and appends all results to `out`. */
static enum err use_everything(struct arena *arena, const struct schema *dependency,
                               struct buf *out)
{
    static const char text[] =
        "import 'd.proto'; import 'confluent/type/decimal.proto'; import "
        "'google/protobuf/field_mask.proto';"
        "option (x).r = 1.5; option (x) = { r: 2 r: 3 }; enum E { B = 1; A = 0; } extend M { "
        "optional M x = 9; }"
        "message M { reserved 8; map<bool, D> m = 3; oneof o { bytes y = 2 [default = 'a b']; } "
        "repeated int32 r = 1;"
        "optional group G = 4 { required E e = 1; } optional google.protobuf.FieldMask k = 5; }"
        "service S { rpc A(M) returns (M); }";
    static const char json[] =
        "{\"m\":{\"true\":{},\"false\":{}},\"y\":\"AA\",\"r\":[\"1\"],\"g\":{\"e\":0},\"k\":"
        "\"aB\"}";
    struct schema_reference reference = {BYTES("d.proto"), dependency};
    struct schema_source source = {bytes_of(text), &reference, 1, false};
    struct schema_comparison c = {0};

    TRY(protobuf_format.parse(arena, &source, &c.writer));
    TRY(protobuf_format.print(c.writer, SCHEMA_FORM_SERIALIZED, arena, out));
    source.text = buf_view(out);
    TRY(protobuf_format.parse(arena, &source, &c.reader));
    TRY(protobuf_format.print(c.writer, SCHEMA_FORM_NORMALIZED, arena, out));
    TRY(protobuf_format.compare(&c, arena));

    size_t start = out->len;

    TRY(protobuf_format.from_json(c.writer, BYTES_NULL, bytes_of(json), arena, out));

    struct bytes payload = arena_copy(arena, bytes_slice(buf_view(out), start, SIZE_MAX));

    TRY(protobuf_format.to_json(c.writer, payload, arena, out));
    return protobuf_format.validate(c.writer, BYTES("\0\x23\x24\x23\x08\0\x24"), arena);
}

TEST(protobuf_reports_lack_of_memory_and_full_buffers)
{
    enum { ARENA_STEP = 40, BUFFER_STEP = 16, ROUNDS_MAX = 10000 };
    struct arena limited;
    struct buf whole, out;

    buf_init(&whole, PROTO_TEST_BYTES_MAX);

    const struct schema *dependency = proto_parse(arena, "message D {}", NULL);

    CHECK_OK(use_everything(arena, dependency, &whole));
    /* Each round runs short of one resource: the arena, the heap, or the output buffer. */
    for (int shortage = 0; shortage < 3; shortage++) {
        enum err e = ERR_NOMEM;

        for (size_t n = 1; e != OK && n < ROUNDS_MAX; n++) {
            arena_init(&limited, shortage == 0 ? n * ARENA_STEP : PROTO_TEST_BYTES_MAX);
            buf_init(&out, shortage == 2 ? n * BUFFER_STEP : PROTO_TEST_BYTES_MAX);
            (void)mem_fail_nth(shortage == 1 ? n : 0);
            e = use_everything(&limited, dependency, &out);
            (void)mem_fail_nth(0);
            CHECK_SAYS(e == OK ? bytes_equal(buf_view(&out), buf_view(&whole))
                               : e == (shortage == 2 ? ERR_LIMIT : ERR_NOMEM),
                       "shortage %d, round %zu: %s: %s", shortage, n, err_name(e), err_reason());
            buf_deinit(&out);
            arena_deinit(&limited);
        }
        CHECK_OK(e);
    }
    buf_deinit(&whole);
}

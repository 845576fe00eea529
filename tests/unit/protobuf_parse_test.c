/* tests/unit/protobuf_parse_test.c: which .proto texts are accepted, what their names resolve to, and the limits. */
#include "tests/unit/protobuf_parse.h"

#include "protocol/registry/protobuf/builtin.h"
#include "protocol/registry/protobuf/link.h"

static const struct schema *parse_source(struct arena *arena, struct schema_source source)
{
    const struct schema *s = NULL;

    CHECK_SAYS(protobuf_format.parse(arena, &source, &s) == OK, "%.*s: %s",
               BYTES_ARG(bytes_slice(source.text, 0, 200)), err_reason());
    return s;
}

const struct schema *proto_parse(struct arena *arena, const char *text, const char *dependency)
{
    struct schema_reference reference = {
        BYTES("d.proto"), dependency == NULL ? NULL : proto_parse(arena, dependency, NULL)};

    return parse_source(
        arena, (struct schema_source){bytes_of(text), &reference, dependency != NULL, false});
}

const struct schema *proto_parse_stored(struct arena *arena, const char *text)
{
    return parse_source(arena, (struct schema_source){.text = bytes_of(text), .is_stored = true});
}

static struct bytes keep(struct arena *arena, struct buf *out)
{
    CHECK_OK(buf_add_u8(out, 0));

    struct bytes kept = bytes_slice(arena_copy(arena, buf_view(out)), 0, out->len - 1);

    buf_deinit(out);
    return kept;
}

const char *proto_print(struct arena *arena, const struct schema *s, enum schema_form form)
{
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);
    CHECK_OK(protobuf_format.print(s, form, arena, &out));
    return (const char *)keep(arena, &out).at;
}

const char *proto_to_json(struct arena *arena, const struct schema *s, struct bytes payload)
{
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);
    CHECK_SAYS(protobuf_format.to_json(s, payload, arena, &out) == OK, "%s", err_reason());
    return (const char *)keep(arena, &out).at;
}

struct bytes proto_from_json(struct arena *arena, const struct schema *s, const char *message,
                             const char *json)
{
    struct bytes name = message == NULL ? BYTES_NULL : bytes_of(message);
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);
    CHECK_SAYS(protobuf_format.from_json(s, name, bytes_of(json), arena, &out) == OK, "%.200s: %s",
               json, err_reason());
    return keep(arena, &out);
}

const char *proto_repeat(struct arena *arena, const char *before, const char *unit, int count,
                         const char *after)
{
    struct buf out;

    buf_init(&out, PROTO_TEST_BYTES_MAX);

    enum err e = buf_add(&out, bytes_of(before));

    for (int i = 1; i <= count; i++) {
        for (const char *c = unit; e == OK && *c != 0; c++) {
            e = *c == '#' ? buf_add_format(&out, "%d", i) : buf_add_u8(&out, (uint8_t)*c);
        }
    }
    CHECK_OK(e);
    CHECK_OK(buf_add(&out, bytes_of(after)));
    return (const char *)keep(arena, &out).at;
}

const char *proto_json(struct arena *arena, const char *text)
{
    char *json = arena_alloc(arena, strlen(text) + 1);

    for (size_t i = 0; text[i] != 0; i++) {
        json[i] = text[i] == '\'' ? '"' : text[i];
    }
    return json;
}

void proto_check_error(enum err got, enum err want, const char *reason)
{
    CHECK_SAYS(got == want && strstr(err_reason(), reason) != NULL,
               "wanted %s with '%s', got %s: %s", err_name(want), reason, err_name(got),
               err_reason());
}

void proto_check_refused(struct bytes text, enum err want, const char *reason)
{
    const struct schema *s = NULL;
    struct arena arena;

    arena_init(&arena, PROTO_TEST_BYTES_MAX);
    proto_check_error(protobuf_format.parse(&arena, &(struct schema_source){.text = text}, &s),
                      want, reason);
    arena_deinit(&arena);
}

TEST(protobuf_refuses_invalid_text_and_names_the_place)
{
    static const char *const cases[][2] = {
        {PROTO3 "\r\nmessage M {\r\n  int32 a = 1\r\n}",
         "line 4, column 1: expected `;`, found `}`"},
        {"message M {", "line 1, column 12: expected `}`, but the text ends"},
        {"\n /* open", "line 2, column 2: this comment is not closed"},
        {"import 'a\\';", "column 8: this string is not closed"},
        {"import '\\xg';", "hexadecimal digit"},
        {"import '\xff';", "not valid UTF-8"},
        {"import a;", "expected a quoted string"},
        {"message 'M' {}", "expected a message name, found a string"},
        {"message a.b {}", "expected a message name, found `a.b`"},
        {"message M {} \xe2\x80\x9c", "found the byte 0xe2"},
        {"{\"type\": \"record\"}", "expected a declaration such as `message`, found `{`"},
        {"syntax = 'proto4';", "column 10: the syntax must be"},
        {"package a; syntax = 'proto3';", "must be the first statement"},
        {"edition = '2023';", "editions are not supported in text"},
        {"package a; package b;", "already has a package"},
        {"package my-app;", "expected a package name, found `my-app`"},
        {"package .a;", "expected a package name"},
        {"package a..b;", "expected a package name, found `a..b`"},
        {"message M { int32 a = 1; }", "`a` needs `optional`, `required` or `repeated`"},
        {PROTO3 "message M { required int32 a = 1; }", "proto3 has no required fields"},
        {PROTO3 "message M { group G = 1 {} }", "proto3 has no groups"},
        {PROTO3 "message M { oneof o { optional int32 a = 1; } }", "cannot be `optional`"},
        {PROTO3 "message M { repeated map<int32, M> a = 1; }", "the map `a` cannot have a label"},
        {PROTO3 "message M { oneof o { map<int32, M> a = 1; } }", "or be in a oneof"},
        {PROTO3 "message M { map<float, M> a = 1; }", "as the key of a map, found `float`"},
        {PROTO3 "message M { int32 a = 08; }", "expected a field number, found `08`"},
        {PROTO3 "message M { int32 a = 2147483648; }", "does not fit in 32 bits"},
        {PROTO3 "message M { int32 a = 0; }", "the number of `a` must be from 1 to 536870911"},
        {PROTO3 "message M { int32 a = 536870912; }", "must be from 1"},
        {PROTO3 "message M { int32 a = 1; int32 b = 1; }",
         "`a` and `b` in `M` both have the number 1"},
        {PROTO3 "message M { int32 a = 1; int32 a = 2; }", "`a` is declared twice in `M`"},
        {"package p; message M {} enum M {}", "column 30: `p.M` is declared twice"},
        {"service S {} service S {}", "the service `S` is declared twice"},
        {"message M {} service S { rpc A(M) returns (M) { rpc } }", "expected `option` or `}`"},
        {"message M {} service S { rpc A(M) returns (N); }", "unknown type `N`"},
        {PROTO3 "message M {\n N n = 1; }", "line 2, column 2: unknown type `N`"},
        {PROTO3 "message M { map<int32, google.protobuf.Nope> n = 1; }", "unknown type"},
        {PROTO3 "import 'n.proto'; message M { N n = 1; }",
         "add a reference for the import \"n.proto\""},
        {PROTO3
         "message M { E e = 1; message E { option map_entry = true; bool key = 1; M value = 2; } }",
         "can only be the type of a repeated field"},
        {"option a = [[1]];", "a list cannot contain a list"},
        {"option a = { b 1 };", "expected `:`"},
        {"option a = ;", "expected a value"},
        {"option (a). = 1;", "expected an option name"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        proto_check_refused(bytes_of(cases[i][0]), ERR_MALFORMED, cases[i][1]);
    }
    proto_check_refused(BYTES("\xff\xfem\0e\0s\0s\0"), ERR_MALFORMED,
                        "in UTF-16; save it as UTF-8");
}

TEST(protobuf_resolves_names_from_the_innermost_scope)
{
    static const char *const cases[][2] = {
        {"T", ".a.b.M.T f"},
        {"b.T", ".a.b.T f"},
        {".a.T", ".a.T f"},
        {"a . /* */ T", ".a.T f"},
        {"Shared.E", ".a.Shared.E f"},
        {"google.protobuf.Timestamp", ".google.protobuf.Timestamp f"},
        {"confluent.type.Decimal", ".confluent.type.Decimal f"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *text = proto_repeat(arena,
                                        PROTO3
                                        "package a.b; import 'd.proto'; import 'unused.proto';"
                                        "message T {} message M { message T {} ",
                                        cases[i][0], 1, " f = 1; }");
        const struct schema *s = proto_parse(
            arena, text, "package a; message T {} message Shared { enum E { A = 0; } }");

        CHECK_SAYS(strstr(proto_print(arena, s, SCHEMA_FORM_NORMALIZED), cases[i][1]) != NULL, "%s",
                   cases[i][0]);
    }
}

TEST(protobuf_links_every_builtin_file)
{

    for (size_t i = 0; protobuf_builtin_at(i) != NULL; i++) {
        const char *text = proto_repeat(arena, "import '", protobuf_builtin_at(i)->path, 1, "';");
        const struct schema *s = proto_parse(arena, text, NULL);

        CHECK(protobuf_file_of(s)->dependencies.count > 0);
        CHECK_SAYS(protobuf_format.can_validate(s) == OK, "%s: %s", text, err_reason());
    }
}

TEST(protobuf_loads_a_stored_schema_that_would_be_refused_as_new)
{
    const char *text = PROTO3 "package my-app; message M { Gone a = 1; int32 b = 2; int32 c = 2; }";
    const struct schema *user = NULL;
    struct buf out;

    buf_init(&out, 100);

    const struct schema *s = proto_parse_stored(arena, text);
    struct schema_reference reference = {BYTES("d.proto"), s};

    CHECK(strstr(proto_print(arena, s, SCHEMA_FORM_NORMALIZED), "Gone a = 1;") != NULL);
    proto_check_error(protobuf_format.validate(s, BYTES("\0\x0a\0"), arena), ERR_UNSUPPORTED,
                      "`M.a`");
    proto_check_error(protobuf_format.from_json(s, BYTES_NULL, BYTES("{\"a\":1}"), arena, &out),
                      ERR_UNSUPPORTED, "does not define the type `Gone`");
    user = parse_source(arena, (struct schema_source){BYTES("message U {}"), &reference, 1, false});
    proto_check_error(protobuf_format.can_validate(user), ERR_UNSUPPORTED, "the type `Gone`");
    buf_deinit(&out);
}

TEST(protobuf_limits_size_nesting_and_names)
{

    const char *closing = proto_repeat(arena, "", "}", SCHEMA_NESTING_MAX, "");
    const char *const too_deep[] = {
        proto_repeat(arena, "", "message M {", SCHEMA_NESTING_MAX + 1, ""),
        proto_repeat(arena, "message M {", "optional group G = 1 {", SCHEMA_NESTING_MAX, ""),
        proto_repeat(arena, "option a = ", "{ b: [", SCHEMA_NESTING_MAX + 1, ""),
        proto_repeat(arena, "option (a)", ".b", SCHEMA_NESTING_MAX + 1, " = 1;")};
    const char *const too_long[] = {
        proto_repeat(arena, "message ", "M", PROTOBUF_NAME_BYTES_MAX + 1, " {}"),
        proto_repeat(arena, "package ", "p. ", PROTOBUF_NAME_BYTES_MAX, "p;"),
        proto_repeat(arena, "package ", "p", PROTOBUF_NAME_BYTES_MAX, "; message M {}")};
    struct bytes huge = {arena_alloc(arena, SCHEMA_TEXT_BYTES_MAX + 1), SCHEMA_TEXT_BYTES_MAX + 1};

    (void)proto_parse(arena, proto_repeat(arena, "", "message M {", SCHEMA_NESTING_MAX, closing),
                      NULL);
    for (size_t i = 0; i < COUNT_OF(too_deep); i++) {
        proto_check_refused(bytes_of(too_deep[i]), ERR_LIMIT, "nested more than 128 levels deep");
        proto_check_refused(bytes_of(too_long[i % COUNT_OF(too_long)]), ERR_LIMIT,
                            "longer than 1024 bytes");
    }
    proto_check_refused(bytes_of(proto_repeat(arena, "message M { optional ", "T",
                                              PROTOBUF_NAME_BYTES_MAX, " t = 1; }")),
                        ERR_MALFORMED, "unknown type `TTT");
    proto_check_refused(huge, ERR_LIMIT, "larger than 4194304 bytes");
}

/* Without merging, the top of 40 stacked diamonds would have 2^40 dependencies. */
TEST(protobuf_counts_each_file_of_a_diamond_once)
{
    struct schema_reference sides[2];

    const struct schema *top = proto_parse(arena, "message Base {}", NULL);

    for (int level = 0; level < 40; level++) {
        for (int side = 0; side < 2; side++) {
            struct schema_reference below = {arena_format(arena, "top%d", level), top};

            sides[side].name = arena_format(arena, "side%d-%d", level, side);
            sides[side].schema =
                parse_source(arena, (struct schema_source){BYTES(""), &below, 1, false});
        }
        top =
            parse_source(arena, (struct schema_source){BYTES("message M { optional Base b = 1; }"),
                                                       sides, 2, false});
    }
    CHECK_EQ(protobuf_file_of(top)->dependencies.count, 3 * 40);
}

TEST(protobuf_limits_references)
{
    const struct schema foreign = {.format = &(struct schema_format){.name = "AVRO"}};
    const struct schema *s = NULL;

    struct schema_reference *references =
        ARENA_ARRAY(arena, struct schema_reference, PROTOBUF_DEPENDENCIES_MAX + 1);
    struct schema_source source = {BYTES(""), references, PROTOBUF_DEPENDENCIES_MAX + 1, false};
    const struct schema *other = proto_parse(arena, "package other;", NULL);
    const char *package = proto_repeat(arena, "package ", "p.", 500, "p;");

    for (int i = 0; i <= PROTOBUF_DEPENDENCIES_MAX; i++) {
        references[i] = (struct schema_reference){arena_format(arena, "%d", i), other};
    }
    proto_check_error(protobuf_format.parse(arena, &source, &s), ERR_LIMIT, "more than 1000 files");
    source.reference_count--;
    source.text = bytes_of(proto_repeat(arena, package, "option (unknown#) = 1;", 10, ""));
    proto_check_error(protobuf_format.parse(arena, &source, &s), ERR_LIMIT, "too many names");
    references[0].schema = &foreign;
    proto_check_error(protobuf_format.parse(arena, &source, &s), ERR_MALFORMED,
                      "\"0\" is not a Protobuf schema");
}

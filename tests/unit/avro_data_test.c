/* tests/unit/avro_data_test.c: validating Avro payloads, and converting them to and from JSON. */
#include "protocol/varint.h"
#include "tests/unit/avro_support.h"

#include <stdlib.h>
#include <time.h>

#define LOGICAL(type, name) "{'type':'" type "','logicalType':'" name "'}"
#define DECIMAL(precision, scale) \
    "{'type':'bytes','logicalType':'decimal','precision':" #precision ",'scale':" #scale "}"
#define FIXED_DECIMAL \
    "{'type':'fixed','name':'D','size':3,'logicalType':'decimal','precision':6,'scale':1}"
#define FIXED_UUID "{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}"
#define TIMESTAMP  LOGICAL("long", "timestamp-millis")
#define LIST       RECORD("L", FIELD("next", "['null','L']"))

struct example {
    const char *schema, *hex, *json;
};

/* Pairs of hexadecimal digits, with spaces between values. */
static struct bytes payload_of(struct arena *arena, const char *hex)
{
    uint8_t *at = arena_alloc(arena, strlen(hex));
    size_t len = 0;

    for (const char *c = hex; *c != '\0'; c += *c == ' ' ? 1 : 2) {
        if (*c != ' ') {
            at[len++] = (uint8_t)strtoul((char[]){c[0], c[1], '\0'}, NULL, 16);
        }
    }
    return (struct bytes){at, len};
}

/* On failure, the output must stay as it was. */
static enum err convert(struct arena *arena, const struct schema *s, bool is_json, struct bytes in,
                        struct bytes *out)
{
    struct buf b;

    buf_init(&b, TEXT_BYTES_MAX);
    CHECK_OK(buf_add_u8(&b, '>'));

    enum err e = is_json ? avro_format.from_json(s, BYTES_NULL, in, arena, &b)
                         : avro_format.to_json(s, in, arena, &b);

    CHECK(b.at[0] == '>' && (e == OK || b.len == 1));
    *out = arena_copy(arena, bytes_slice(buf_view(&b), 1, b.len));
    buf_deinit(&b);
    return e;
}

static void check_decodes(struct arena *arena, const struct example *x)
{
    struct bytes json;

    CHECK_SAYS(convert(arena, parse(arena, x->schema), false, payload_of(arena, x->hex), &json) ==
                   OK,
               "%s: %s", x->hex, err_reason());
    CHECK_STR_EQ(terminated(arena, json), json_of(arena, x->json));
}

static enum err encode(struct arena *arena, const char *schema, const char *json, struct bytes *out)
{
    return convert(arena, parse(arena, schema), true, bytes_of(json_of(arena, json)), out);
}

static void check_encodes(struct arena *arena, const struct example *x)
{
    struct bytes payload;

    CHECK_SAYS(encode(arena, x->schema, x->json, &payload) == OK, "%s: %s", x->json, err_reason());
    CHECK_SAYS(bytes_equal(payload, payload_of(arena, x->hex)), "%s is not %s", x->json, x->hex);
}

static enum err validate(struct arena *arena, const char *schema, const char *hex)
{
    return avro_format.validate(parse(arena, schema), payload_of(arena, hex), arena);
}

static const struct example round_trips[] = {
    {"'null'", "", "null"},
    {ARRAY("'boolean'"), "04 01 00 00", "[true,false]"},
    {ARRAY("'int'"), "06 01 feffffff0f ffffffff0f 00", "[-1,2147483647,-2147483648]"},
    {"'long'", "ffffffffffffffffff01", "-9223372036854775808"},
    {ARRAY("'float'"), "06 cdcccc3d 0000c07f fd43ae15 00", "[0.1,'NaN',7.038531e-26]"},
    {ARRAY("'double'"), "04 0000000000000080 000000000000f0ff 00", "[-0,'-Infinity']"},
    {"'string'", "0e 61 0a 22 f09f9880", "'a\\n\\'\xf0\x9f\x98\x80'"},
    {"'bytes'", "0a 41 00 ff 22 5c", "'A\\u0000\\u00ff\\'\\\\'"},
    {MAP(ENUM("E", "'A','B'")), "04 0278 02 00 00 00", "{'x':'B','':'A'}"},
    {RECORD("R",
            FIELD("a", FIXED("F", 2)) "," FIELD("b", RECORD("S", "")) "," FIELD("c", MAP("'int'"))),
     "4142 00", "{'a':'AB','b':{},'c':{}}"},
    {ARRAY("'null'"), "04 00", "[null,null]"},
    /* A union's value has a wrapper only if it could pass for another branch. */
    {LIST, "02 02 00", "{'next':{'next':{'next':null}}}"},
    {ARRAY("['null','int','long','string']"), "06 00 0402 060278 00", "[null,{'long':1},'x']"},
    {"[" RECORD("a.R", "") "," RECORD("b.R", "") "]", "02", "{'b.R':{}}"},
    {ARRAY("['float','string']"), "06 000000803f 000000807f 02064e614e 00",
     "[1,{'float':'Infinity'},'NaN']"},
    {ARRAY("['int'," MAP("'int'") "]"), "04 0202026b0200 020206696e740200 00",
     "[{'k':1},{'map':{'int':1}}]"},
    {"['int'," RECORD("R", FIELD("int", "'int'")) "]", "02 02", "{'R':{'int':1}}"},
    /* Logical types. */
    {ARRAY(DECIMAL(4, 2)), "0a 0404d2 02ff 0200 040080 0280 00", "[12.34,-0.01,0.00,1.28,-1.28]"},
    {DECIMAL(38, 0), "20 4b3b4ca85a86c47a098a223fffffffff",
     "99999999999999999999999999999999999999"},
    {ARRAY(DECIMAL(1, 0)), "04 0231 00 00", "[{'bytes':'1'},{'bytes':''}]"},
    {DECIMAL(200, 151), "0201", "{'bytes':'\\u0001'}"},
    {ARRAY(FIXED_DECIMAL), "04 fffff6 00000a 00", "[-1.0,1.0]"},
    {FIXED_UUID, "00112233445566778899aabbccddeeff", "'00112233-4455-6677-8899-aabbccddeeff'"},
    {ARRAY(LOGICAL("int", "date")), "04 01 feffffff0f 00", "['1969-12-31',2147483647]"},
    {ARRAY(LOGICAL("int", "time-millis")), "04 d20f 01 00", "['00:00:01.001',-1]"},
    {LOGICAL("long", "time-micros"), "02", "'00:00:00.000001'"},
    {ARRAY("['null'," TIMESTAMP "]"), "04 0201 02feffffffffffffffff01 00",
     "['1969-12-31T23:59:59.999Z',{'long':9223372036854775807}]"},
    {LOGICAL("long", "timestamp-nanos"), "ffffffffffffffffff01",
     "'1677-09-21T00:12:43.145224192Z'"},
    {LOGICAL("long", "local-timestamp-micros"), "02", "'1970-01-01T00:00:00.000001'"},
};

TEST(avro_payloads_convert_to_json_and_back)
{
    for (size_t i = 0; i < COUNT_OF(round_trips); i++) {
        check_decodes(arena, &round_trips[i]);
        check_encodes(arena, &round_trips[i]);
    }
    check_decodes(arena, &(struct example){ARRAY("'int'"), "02 02 03 04 0406 00", "[1,2,3]"});
    CHECK_OK(avro_format.can_validate(parse(arena, LIST)));
    CHECK_OK(avro_format.validate(parse(arena, "'null'"), BYTES_NULL, arena));
}

TEST(a_truncated_or_extended_avro_payload_is_invalid)
{
    for (size_t i = 0; i < COUNT_OF(round_trips); i++) {
        const struct schema *s = parse(arena, round_trips[i].schema);
        struct bytes payload =
            payload_of(arena, terminated(arena, arena_format(arena, "%s 00", round_trips[i].hex)));

        for (size_t len = 0; len <= payload.len; len++) {
            CHECK_ERR(avro_format.validate(s, bytes_slice(payload, 0, len), arena),
                      len == payload.len - 1 ? OK : ERR_MALFORMED);
        }
    }
}

TEST(avro_conversions_report_a_full_buffer)
{
    for (size_t i = 0; i < COUNT_OF(round_trips); i++) {
        const struct schema *s = parse(arena, round_trips[i].schema);
        struct bytes payload = payload_of(arena, round_trips[i].hex);
        struct bytes json = bytes_of(json_of(arena, round_trips[i].json));
        struct buf out;

        for (size_t max = 1; max < json.len; max++) {
            buf_init(&out, max);
            CHECK_ERR(avro_format.to_json(s, payload, arena, &out), ERR_LIMIT);
            CHECK_ERR(avro_format.from_json(s, BYTES_NULL, json, arena, &out),
                      max < payload.len ? ERR_LIMIT : OK);
            buf_deinit(&out);
        }
    }
}

TEST(avro_encoding_accepts_other_notations_and_fills_in_defaults)
{
    static const struct example rows[] = {
        {ARRAY("['null','string']"), "06 020278 00 00 00", "[{'string':'x'},null,{'null':null}]"},
        {"['null'," RECORD("a.R", FIELD("f", "'int'")) "]", "02 02", "{'R':{'f':1}}"},
        {"[" RECORD("A", FIELD("a", "'int'")) "," RECORD("B", FIELD("b", "'int'")) "]", "02 02",
         "{'b':1}"},
        {"['int'," MAP("'string'") "]", "02 02 06696e74 0278 00", "{'int':'x'}"},
        {ARRAY("['int','long','float']"), "06 0002 028080808010 040000803f 00",
         "[1,2147483648,1.0]"},
        {ARRAY("[" ENUM("E", "'A'") ",'string']"), "04 0000 020242 00", "['A','B']"},
        {"['null','int']", "02 c801", "1e2"},
        {"['null','float']", "02 0000c07f", "'NaN'"},
        {"'float'", "0000803f",
         "1.0000000000000000000000000000000000000000000000000000000000000000001"},
        {ARRAY(DECIMAL(4, 2)), "0c 0264 040096 0205 0200 0404d2 0241 00",
         "[1,1.5000,5E-2,-0e99,0.1234e+2,{'bytes':'A'}]"},
        {ARRAY("['null','float','double']"),
         "06 02cdcccc3d 043d0ad7e387d63241 04555555555555d53f 00",
         "[0.1,1234567.89,0.333333333333333333333333]"},
        {"['float','double','long']", "04 8280808080808020", "9007199254740993"},
        {"['null','float']", "02 3fb49649", "1234567.89"},
        {"['null'," DECIMAL(4, 2) "]", "02 0231", "{'bytes':'1'}"},
        {FIXED_UUID, "00112233445566778899aabbccddeeff", "'00112233-4455-6677-8899-AABBCCDDEEFF'"},
        {ARRAY("['null'," TIMESTAMP "]"), "06 0202 0200 02c801 00",
         "[1,'1970-01-01 01:30:00+01:30','1969-12-31t23:00:00.100000-01:00']"},
        {RECORD("R", FIELD("a", "'int','default':2") "," FIELD("b", "'int','default':3")), "04 02",
         "{'b':1}"},
        {WITH_FIELD("['null','int','double'],'default':1.0"), "04 000000000000f03f", "{}"},
        {WITH_FIELD("[" LOGICAL("int", "date") ",'string'],'default':'1970-01-01'"),
         "02 14 313937302d30312d3031", "{}"},
        {WITH_FIELD("[" MAP("'int'") ",'int'],'default':{'int':1}"), "00 02 06696e74 02 00", "{}"},
        {WITH_FIELD(DECIMAL(4, 2) ",'default':'0'"), "02 30", "{}"},
        {WITH_FIELD(RECORD("S", FIELD("a", "'float','default':'NaN'")) ",'default':{'x':1}"),
         "0000c07f", "{}"},
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        check_encodes(arena, &rows[i]);
    }
}

TEST(an_invalid_avro_payload_is_refused_with_its_field)
{
    static const char *const rows[][3] = {
        {"'boolean'", "02", "the top-level value: a boolean must be 0 or 1, not 2"},
        {"'int'", "8080808010", "a number has more than 32 bits"},
        {"'int'", "808080808000", "a number has more than 32 bits"},
        {"'long'", "80808080808080808002", "a number has more than 64 bits"},
        {"'int'", "02 00 00", "the value ends after 1 of the 3 bytes"},
        {WITH_FIELD("'double'"), "00", "`f`: the data ends too early"},
        {"'bytes'", "01", "the length is -1, but 0 bytes remain"},
        {"'string'", "feffffffffffffffff01 41", "but 1 bytes remain"},
        {"'string'", "06 eda080", "a string is not valid UTF-8"},
        {MAP("'null'"), "02 04c080 00", "a string is not valid UTF-8"},
        {ENUM("E", "'A'"), "02", "the index is 1, but the enum has no such symbol"},
        {"['null']", "01", "the index is -1, but the union has no such branch"},
        {"[]", "00", "the union has no such branch"},
        {ARRAY("'int'"), "ffffffffffffffffff01 00", "items, but 0 bytes remain"},
        {ARRAY("'int'"), "01", "the data ends too early"},
        {ARRAY("'int'"), "01 04 02 00", "a block declares 2 bytes, but has 1"},
        {ARRAY("'null'"), "01 02 00", "a block declares 1 bytes, but has 0"},
        {WITH_FIELD(ARRAY(MAP(RECORD("S", FIELD("n", "'null'") "," FIELD("g", "'boolean'"))))),
         "02 00 02 02 046b0a 05", "`f[1][k?].g`: a boolean"},
    };
    struct bytes json;

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        check_refusal(validate(arena, rows[i][0], rows[i][1]), ERR_MALFORMED, rows[i][2]);
        check_refusal(
            convert(arena, parse(arena, rows[i][0]), false, payload_of(arena, rows[i][1]), &json),
            ERR_MALFORMED, rows[i][2]);
    }
}

TEST(avro_validation_checks_every_byte_of_a_string_and_no_other)
{
    const struct schema *s =
        parse(arena, RECORD("R", FIELD("s", "'string'") "," FIELD("f", FIXED("F", 8))));
    uint8_t payload[64];

    for (size_t len = 0; len < 26; len++) {
        for (size_t bad = 0; bad < len + 8; bad++) {
            memset(payload, 'a', sizeof(payload));
            payload[0] = (uint8_t)(2 * len);
            payload[1 + bad] = 0x80;
            CHECK_ERR(avro_format.validate(s, (struct bytes){payload, 1 + len + 8}, arena),
                      bad < len ? ERR_MALFORMED : OK);
        }
    }
}

static const char *const invalid_json[][3] = {
    {"'int'", "1 2", "line 1"},
    {"'null'", "0", "the top-level value: expected `null`, but found a number"},
    {"'boolean'", "'true'", "expected `boolean`, but found a string"},
    {"'string'", "null", "expected `string`, but found null"},
    {"'int'", "'1'", "expected `int`"},
    {"'double'", "'1'", "expected `double`"},
    {"'bytes'", "[1]", "expected `bytes`"},
    {ENUM("E", "'A'"), "0", "expected `E`"},
    {MAP("'int'"), "[]", "expected `map`"},
    {"'int'", "2147483648", "2147483648 is not a whole number of at most 32 bits"},
    {"'long'", "0.5", "0.5 is not a whole number of at most 64 bits"},
    {"'float'", "1e39", "1e39 is too large for `float`"},
    {"'bytes'", "'\\u0100'", "bytes are written as the characters"},
    {FIXED("F", 2), "'\\u00ff'", "expected 2 bytes, but found 1"},
    {FIXED_UUID, "'00112233-4455-6677-8899-aabbccddeefg'", "expected a UUID or 16 bytes"},
    {FIXED_UUID, "'00112233+4455-6677-8899-aabbccddeeff'", "expected a UUID or 16 bytes"},
    {FIXED_UUID, "'0'", "expected a UUID or 16 bytes"},
    {ENUM("E", "'A'"), "'B'", "`B` is not a symbol of the enum"},
    {DECIMAL(4, 2), "100", "100 does not fit a decimal with precision 4 and scale 2"},
    {DECIMAL(4, 2), "0.001", "does not fit"},
    {DECIMAL(999, 2), "1e999999999", "does not fit"},
    {DECIMAL(4, 2), "'-12.34'", "write a decimal without quotes"},
    {DECIMAL(18, 2), "'12,50'", "write a decimal without quotes"},
    {DECIMAL(18, 2), "''", "write a decimal without quotes"},
    {"['null'," FIXED_DECIMAL "]", "'N/A'", "write a decimal without quotes"},
    {LOGICAL("int", "date"), "'2023-02-29'", "like \"2024-12-31\""},
    {LOGICAL("int", "date"), "'2023-13-01'", "like \"2024-12-31\""},
    {LOGICAL("int", "time-millis"), "'00:00:00.0001'", "like \"23:59:00.500\""},
    {TIMESTAMP, "'2024-01-01T00:00:00'", "like \"2024-12-31T23:59:00.500Z\""},
    {TIMESTAMP, "'2024-01-01T00:00:00.Z'", "expected a number or"},
    {LOGICAL("long", "timestamp-nanos"), "'2263-01-01T00:00:00Z'", "expected a number or"},
    {LOGICAL("long", "local-timestamp-millis"), "'2024-01-01T00:00:00Z'",
     "like \"2024-12-31T23:59:00.500\""},
    {WITH_FIELD("['null','int']"), "{}", "`f`: the field is missing and has no default"},
    {WITH_FIELD("'int'"), "{'f':1,'g':2}", "`g`: the record `R` has no such field"},
    {WITH_FIELD(FIXED("F", 2) ",'default':''"), "{}", "`f`: invalid default: expected 2 bytes"},
    {WITH_FIELD("['null','int']"), "{'f':'x'}", "`f`: the union has no type for a string"},
    {WITH_FIELD("['null','int']"), "{'f':{'int':'x'}}", "`f`: expected `int`"},
    {WITH_FIELD("['int','long']"), "{'f':0.5}", "`f`: 0.5 is not a whole number"},
    {"[" FIXED("a.F", 0) "," FIXED("b.F", 0) "]", "{'F':''}", "no type for an object"},
    /* The deepest mismatch is reported, and one from a branch that was replaced is not. */
    {WITH_FIELD("[" RECORD("A", "") "," MAP(ARRAY("'int'")) "," RECORD("B", "") "]"),
     "{'f':{'k':[1,null]}}", "`f[k][1]`: expected `int`, but found null"},
    {ARRAY("[" MAP("'int'") "," RECORD("A", FIELD("k", "'null'")) "]"), "[{'k':null},1]",
     "`[1]`: the union has no type for a number"},
};

TEST(json_that_does_not_match_an_avro_schema_is_refused_with_its_field)
{
    struct bytes payload;

    for (size_t i = 0; i < COUNT_OF(invalid_json); i++) {
        check_refusal(encode(arena, invalid_json[i][0], invalid_json[i][1], &payload),
                      ERR_MALFORMED, invalid_json[i][2]);
    }
    /* A long name is cut between two characters. */
    const char *symbol = nested(arena, "'a", nested(arena, "\xc3\xa9", "", "", 40), "'", 1);

    check_refusal(encode(arena, ENUM("E", ""), symbol, &payload), ERR_MALFORMED,
                  "\xc3\xa9` is not");
}

TEST(avro_dates_agree_with_the_c_library)
{
    const struct schema *s = parse(arena, LOGICAL("int", "date"));
    const int64_t first = -719528, last = 2932896;

    for (int64_t i = 0; i < 3000; i++) {
        /* Both ends of the range, the years 1899 and 1900, and random days. */
        int64_t day = i < 2     ? first + i * (last - first)
                      : i < 800 ? -25900 + i
                                : first + (int64_t)test_random_below((uint64_t)(last - first));
        uint8_t bytes[VARLONG_BYTES_MAX];
        struct bytes payload = {bytes, (size_t)(varlong_put(bytes, day) - bytes)}, json, again;
        time_t seconds = day * 86400;
        struct tm tm;

        CHECK(gmtime_r(&seconds, &tm) != NULL);
        CHECK_OK(convert(arena, s, false, payload, &json));
        CHECK_BYTES_EQ(json, arena_format(arena, "\"%04d-%02d-%02d\"", tm.tm_year + 1900,
                                          tm.tm_mon + 1, tm.tm_mday));
        CHECK_OK(convert(arena, s, true, json, &again));
        CHECK_BYTES_EQ(again, payload);
    }
}

TEST(avro_values_have_a_nesting_limit)
{
    const char *deepest = nested(arena, "02", "00", "", SCHEMA_DATA_NESTING_MAX - 1);
    const char *json = nested(arena, "{'next':", "null", "}", SCHEMA_DATA_NESTING_MAX);
    const char *empty =
        series(arena, "[" RECORD("R0", "") ",", RECORD("R#", FIELD("f", "'R<'")), 300, "]");
    struct bytes out;

    check_decodes(arena, &(struct example){LIST, deepest, json});
    check_encodes(arena, &(struct example){LIST, deepest, json});
    check_refusal(validate(arena, LIST, nested(arena, "02", deepest, "", 1)), ERR_LIMIT,
                  "next.next`: values are nested more than 256 deep");
    CHECK(bytes_starts_with(bytes_of(err_reason()), BYTES("`...next.next")));
    check_refusal(encode(arena, LIST, nested(arena, "{'next':", json, "}", 1), &out), ERR_LIMIT,
                  "256 deep");
    check_refusal(validate(arena, WITH_FIELD("'R'"), ""), ERR_LIMIT, "256 deep");
    check_refusal(
        validate(arena, ARRAY(WITH_FIELD(ARRAY("'R'"))), nested(arena, "02", "", "00", 200)),
        ERR_LIMIT, "256 deep");
    check_refusal(convert(arena, parse(arena, empty), false, payload_of(arena, "d804"), &out),
                  ERR_LIMIT, "256 deep");
}

TEST(hostile_avro_values_take_bounded_time)
{
    /* The last record has 2^60 nulls and takes no bytes. */
    const char *doubling =
        series(arena, "[" RECORD("R0", FIELD("f", "'null','default':null")) ",",
               RECORD("R#", FIELD("a_long_name_for_the_first_half",
                                  "'R<','default':{}") "," FIELD("b", "'R<','default':{}")),
               60, "]");
    const char *wrapping = series(arena, "{'type':'array','items':[" FIXED("R0", 1) ",",
                                  RECORD("R#", FIELD("f", "'R<'")), 60, "]}");
    const char *ambiguous =
        "[" RECORD("A", FIELD("x", "['A','B']")) "," RECORD("B", FIELD("x", "['A','B']")) "]";
    struct bytes out;

    CHECK_OK(validate(arena, doubling, "78"));
    check_refusal(convert(arena, parse(arena, doubling), false, payload_of(arena, "78"), &out),
                  ERR_LIMIT, "the JSON text would be");
    check_refusal(encode(arena, doubling, "{'R60':{}}", &out), ERR_LIMIT, "too complex");
    check_refusal(encode(arena, ambiguous, nested(arena, "{'x':", "1", "}", 60), &out), ERR_LIMIT,
                  "too complex");
    check_refusal(validate(arena, wrapping, nested(arena, "027800", "00", "", 200)), ERR_LIMIT,
                  "records per byte");
    CHECK_OK(validate(arena, ARRAY(RECORD("R", FIELD("f", FIXED("F", 0)))), "80808001 00"));
    check_refusal(validate(arena, ARRAY("'null'"), "80808001 02 00"), ERR_LIMIT,
                  "items of zero size");
    check_refusal(validate(arena, ARRAY("'null'"), "ffffffffffffffffff01 00 00"), ERR_LIMIT,
                  "items of zero size");
}

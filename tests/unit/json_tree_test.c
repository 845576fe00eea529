/* tests/unit/json_tree_test.c: parsing, comparing and printing JSON, and exact numbers. */
#include "base/json/json_tree.h"

#include "base/json/json_number.h"
#include "base/mem.h"
#include "protocol/registry/schema_finding.h"
#include "tests/harness/test.h"

#include <math.h>

static const struct json_tree_options lax = {
    .bytes_max = 1 << 20, .depth_max = 4, .allows_comments = true};

/* The tables write ' for ". */
static struct bytes quoted(struct arena *arena, const char *text)
{
    size_t len = strlen(text);
    uint8_t *copy = arena_alloc(arena, len);

    for (size_t i = 0; i < len; i++) {
        copy[i] = text[i] == '\'' ? '"' : (uint8_t)text[i];
    }
    return (struct bytes){copy, len};
}

static const struct json_node *parsed(struct arena *arena, const char *text)
{
    const struct json_node *root = NULL;

    CHECK_SAYS(json_tree_parse(arena, quoted(arena, text), &lax, &root) == OK, "%s: %s", text,
               err_reason());
    return root;
}

static void check_printed(struct arena *arena, const char *text, struct json_tree_style style,
                          const char *expected)
{
    struct buf out;

    buf_init(&out, 1024);
    CHECK_OK(json_tree_print(parsed(arena, text), style, &out));
    CHECK_BYTES_EQ(buf_view(&out), quoted(arena, expected));
    buf_deinit(&out);
}

TEST(a_json_document_is_printed_without_loss)
{
    static const char *const cases[][2] = {
        {" { 'b' : [ 1 , true, false, null ] ,\r\n'a':{ }, '':[ ] } ",
         "{'b':[1,true,false,null],'a':{},'':[]}"},
        {"\xef\xbb\xbf[0.10,-0,1E+2,123456789012345678901234567890]",
         "[0.10,-0,1E+2,123456789012345678901234567890]"},
        {"{'a\\u0000b':'\\u0000\\/\\u00e9\\ud83d\\udc1f\\\\'}",
         "{'a\\u0000b':'\\u0000/\xc3\xa9\xf0\x9f\x90\x9f\\\\'}"},
        {"/* a\n**/[1, // b\n'/*c*/'/**/]// d", "[1,'/*c*/']"},
        {"{'b':1,'a':2,'b':3,'c':4,'b':5,'a':6}", "{'b':5,'a':6,'c':4}"},
        {"[[[[]]]]", "[[[[]]]]"}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        check_printed(arena, cases[i][0], (struct json_tree_style){0}, cases[i][1]);
    }
    check_printed(arena, "{'b':[1,{}],'a':2}", (struct json_tree_style){.indents = true},
                  "{\n  'b': [\n    1,\n    {}\n  ],\n  'a': 2\n}");
    check_printed(arena, "{'\xef\xbc\xa1':1,'\xf0\x9f\x90\x9f':2,'ab':3,'a':4}",
                  (struct json_tree_style){.sorts_names = true},
                  "{'a':4,'ab':3,'\xf0\x9f\x90\x9f':2,'\xef\xbc\xa1':1}");
}

TEST(json_numbers_can_be_printed_as_in_java)
{
    static const char *const cases[][3] = {{"-0", "0", "0"},
                                           {"-1200", "-1200", "-1200"},
                                           {"-0.0", "-0.0", "0.0"},
                                           {"0e3", "0.0", "0E+3"},
                                           {"0.00000000", "0.0", "0E-8"},
                                           {"0.10", "0.1", "0.10"},
                                           {"1e2", "100.0", "1E+2"},
                                           {"1.50e1", "15.0", "15.0"},
                                           {"1.5e1", "15.0", "15"},
                                           {"9999999.0", "9999999.0", "9999999.0"},
                                           {"10000000.0", "1.0E7", "10000000.0"},
                                           {"0.001", "0.001", "0.001"},
                                           {"0.000001", "1.0E-6", "0.000001"},
                                           {"-0.00000012", "-1.2E-7", "-1.2E-7"},
                                           {"5e-324", "4.9E-324", "5E-324"},
                                           {"1e999", "'Infinity'", "1E+999"}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        check_printed(arena, cases[i][0],
                      (struct json_tree_style){.numbers = JSON_NUMBERS_JAVA_DOUBLE}, cases[i][1]);
        check_printed(arena, cases[i][0],
                      (struct json_tree_style){.numbers = JSON_NUMBERS_JAVA_DECIMAL}, cases[i][2]);
    }
}

static void check_refused(struct arena *arena, struct bytes text,
                          const struct json_tree_options *options, enum err e, const char *reason)
{
    const struct json_node *root;

    CHECK_ERR(json_tree_parse(arena, text, options, &root), e);
    CHECK_SAYS(strstr(err_reason(), reason) != NULL, "%s lacks %s", err_reason(), reason);
}

TEST(invalid_json_is_refused_with_its_position)
{
    static const char *const cases[][2] = {
        {"", "empty"},
        {" ", "expected a value, but the text ends"},
        {"{\n'\xc3\xa9' 1}", "line 2, column 5: expected ':'"},
        {"[1,]", "column 4: expected a value"},
        {"[,1]", "expected a value"},
        {"{'a':1,}", "expected a name"},
        {"[1 2]", "expected ',' or ']'"},
        {"{'a':1]", "expected ',' or '}'"},
        {"1 2", "after the value"},
        {"tru", "expected a value"},
        {"NaN", "expected a value"},
        {"-", "expected a digit"},
        {"1.", "expected a digit"},
        {"1e+", "expected a digit"},
        {"-01", "leading zeros"},
        {"'a\\", "closing quote"},
        {"'a\nb'", "must be escaped"},
        {"'\xe9'", "not UTF-8"},
        {"['\\x']", "column 2: the string has an invalid escape"},
        {"'\\ud800'", "surrogate"},
        {"1 /*\n", "line 2, column 1: expected the end of a comment"},
        {"/ 1", "a comment begins"}};
    const struct json_tree_options strict = {
        .bytes_max = 16, .depth_max = 1, .rejects_duplicates = true};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        check_refused(arena, quoted(arena, cases[i][0]), &lax, ERR_MALFORMED, cases[i][1]);
    }
    check_refused(arena, BYTES("\xff\xfe{\0}\0"), &lax, ERR_MALFORMED, "UTF-16");
    check_refused(arena, BYTES("[[[[[]]]]]"), &lax, ERR_LIMIT, "more than 4 levels");
    check_refused(arena, arena_format(arena, "1%01000d", 0), &lax, ERR_LIMIT, "too many digits");
    check_refused(arena, BYTES("1e1234567890"), &lax, ERR_LIMIT, "exponent");
    check_refused(arena, BYTES("12345678901234567"), &strict, ERR_LIMIT, "the limit is 16");
    check_refused(arena, BYTES("1 // a"), &strict, ERR_MALFORMED, "comments are not allowed");
    check_refused(arena, quoted(arena, "{'a':1,'a':1}"), &strict, ERR_MALFORMED,
                  "`a` occurs twice");
}

TEST(parsing_json_survives_a_lack_of_memory)
{
    struct bytes text = quoted(arena, "{'a':[1,'\\n'],'b':{'c':2}}");
    const struct json_node *root;
    enum err e = ERR_NOMEM;
    struct arena small;

    for (size_t bytes = 0; e == ERR_NOMEM && bytes < 4096; bytes += 16) {
        arena_init(&small, bytes);
        e = json_tree_parse(&small, text, &lax, &root);
        arena_deinit(&small);
    }
    CHECK_OK(e);
    for (uint64_t n = 1, left = 0; left == 0; n++) {
        arena_init(&small, 4096);
        (void)mem_fail_nth(n);
        e = json_tree_parse(&small, text, &lax, &root);
        left = mem_fail_nth(0);
        arena_deinit(&small);
        CHECK_ERR(e, left == 0 ? ERR_NOMEM : OK);
    }
}

TEST(json_members_are_found_by_name)
{
    const struct json_node *root = parsed(arena, "{'c':'x','a':1,\n'b':[],'a':2.0}");

    CHECK_BYTES_EQ(json_tree_string(json_tree_get(root, "c")), BYTES("x"));
    CHECK_BYTES_EQ(json_tree_string(json_tree_get(root, "a")), BYTES_NULL);
    CHECK_BYTES_EQ(json_tree_get(root, "a")->text, BYTES("2.0"));
    CHECK(!json_tree_get(root, "a")->is_integer);
    CHECK_EQ(json_tree_get(root, "b")->line, 2);
    CHECK_STR_EQ(json_tree_kind_name(json_tree_get(root, "b")->kind), "an array");
    CHECK(json_tree_get(json_tree_get(root, "b"), "a") == NULL);
    CHECK(json_tree_get(json_tree_get(root, "ab"), "a") == NULL);
}

TEST(json_values_are_ordered_by_their_exact_value)
{
    /* Each row has two equal values, and the rows ascend. */
    static const char *const rows[][2] = {{"null", "null"},
                                          {"false", "false"},
                                          {"true", "true"},
                                          {"-1e999999999", "-10E+999999998"},
                                          {"-1.5", "-15e-1"},
                                          {"-0.0", "0e5"},
                                          {"0.001", "1e-3"},
                                          {"10.01", "0.100100e2"},
                                          {"18446744073709551616", "18446744073709551616.0"},
                                          {"18446744073709551617", "1.8446744073709551617e19"},
                                          {"'1'", "'\\u0031'"},
                                          {"[2]", "[2.0]"},
                                          {"[1,2]", "[1,2]"},
                                          {"{'a':1,'b':2}", "{'b':2,'a':1}"},
                                          {"{'a':1,'c':0}", "{'c':0,'a':1}"}};

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        for (size_t k = 0; k < COUNT_OF(rows); k++) {
            int order = json_tree_compare(parsed(arena, rows[i][0]), parsed(arena, rows[k][1]));
            CHECK_SAYS((order < 0) == (i < k) && (order > 0) == (i > k), "%zu and %zu", i, k);
        }
    }
}

TEST(json_numbers_are_converted_only_if_they_fit)
{
    int64_t i = 0;
    uint64_t u = 0;

    CHECK(json_tree_to_i64(parsed(arena, "-9223372036854775808"), &i) && i == INT64_MIN);
    CHECK(json_tree_to_i64(parsed(arena, "1.20e3"), &i) && i == 1200);
    CHECK(json_tree_to_u64(parsed(arena, "18446744073709551615"), &u) && u == UINT64_MAX);
    CHECK(json_tree_to_u64(parsed(arena, "-0"), &u) && u == 0);
    CHECK(!json_tree_to_i64(parsed(arena, "9223372036854775808"), &i));
    CHECK(!json_tree_to_i64(parsed(arena, "1.5"), &i) &&
          !json_tree_to_i64(parsed(arena, "'1'"), &i));
    CHECK(!json_tree_to_u64(parsed(arena, "18446744073709551616"), &u));
    CHECK(!json_tree_to_u64(parsed(arena, "1e999999999"), &u));
    CHECK(!json_tree_to_u64(parsed(arena, "-1"), &u));
    CHECK(json_tree_to_double(parsed(arena, "-0.0125e1")) == -0.125);
    CHECK(isinf(json_tree_to_double(parsed(arena, "1e400"))));
    /* Only the last of the 900 digits keeps this number from being exactly between two doubles. */
    CHECK(json_number_to_double(arena_format(arena, "9007199254740993.%0900d", 1)) ==
          9007199254740994.0);
}

TEST(multiples_are_exact)
{
    static const struct {
        const char *value, *divisor;
        bool is_multiple;
    } cases[] = {{"19.99", "0.01", true}, {"19.991", "0.01", false},
                 {"0", "7", true},        {"-4.5", "1.5", true},
                 {"1e308", "0.3", false}, {"1e999999999", "1024", true},
                 {"50", "100", false},    {"36893488147419103233", "3", true}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_SAYS(json_number_is_multiple(bytes_of(cases[i].value), bytes_of(cases[i].divisor)) ==
                       cases[i].is_multiple,
                   "%s", cases[i].value);
    }
    CHECK(!json_number_can_divide(BYTES("0.0")) && json_number_can_divide(BYTES("1e-99")));
    CHECK(!json_number_can_divide(BYTES("1234567890123456789")));
}

TEST(findings_are_bounded_in_number_and_length)
{
    const struct schema_finding finding = {.kind = "KIND", .path = BYTES("/a")};
    struct schema_comparison c = {0};
    struct arena none;

    arena_init(&none, 0);
    schema_finding_add(&c, &none, finding, "lost");
    CHECK_BYTES_EQ(c.findings[0].description, BYTES(""));
    for (int i = 0; i < SCHEMA_FINDINGS_MAX; i++) {
        schema_finding_add(&c, arena, finding, "%*s\xc3\xa9", SCHEMA_DESCRIPTION_BYTES_MAX - 1, "");
    }
    CHECK_EQ(c.finding_count, SCHEMA_FINDINGS_MAX);
    CHECK_BYTES_EQ(c.findings[1].path, BYTES("/a"));
    CHECK_EQ(c.findings[1].description.len, SCHEMA_DESCRIPTION_BYTES_MAX - 1);
}

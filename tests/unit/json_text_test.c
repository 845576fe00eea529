/* tests/unit/json_text_test.c: any bytes as a JSON string. */
#include "tools/records/json_file.h"

#include "base/json/json_text.h"
#include "tests/harness/test.h"

#include <math.h>

static struct bytes printed(struct arena *arena, struct bytes text)
{
    FILE *to = tmpfile();
    char *at = arena_alloc(arena, 1024);

    CHECK(to != NULL && at != NULL);
    struct json_out o = json_file(to);
    json_out_string(&o, text);
    rewind(to);
    size_t len = fread(at, 1, 1024, to);
    (void)fclose(to);
    return (struct bytes){(const uint8_t *)at, len};
}

TEST(what_json_reserves_is_escaped)
{
    CHECK_BYTES_EQ(printed(arena, BYTES("a\"b\\c\nd\te\x01\x7f")),
                   BYTES("\"a\\\"b\\\\c\\nd\\te\\u0001\\u007f\""));
    CHECK_BYTES_EQ(printed(arena, BYTES("")), BYTES("\"\""));
}

TEST(utf_8_stays_as_it_is)
{
    struct bytes text = BYTES("\"gr\xc3\xbc\xc3\x9f \xe2\x82\xac \xf0\x9f\x90\x9f\"");

    CHECK_BYTES_EQ(printed(arena, bytes_slice(text, 1, text.len - 2)), text);
}

TEST(what_is_not_utf_8_becomes_the_replacement_character)
{
    CHECK_BYTES_EQ(printed(arena, BYTES("\xed\xa0\x80")), BYTES("\"\\ufffd\\ufffd\\ufffd\""));
    CHECK_BYTES_EQ(printed(arena, BYTES("a\xff"
                                        "b")),
                   BYTES("\"a\\ufffdb\""));
}

TEST(each_style_escapes_control_characters_in_its_own_way)
{
    static const char *const expected[] = {
        [JSON_TEXT_USUAL] = "\"\\n\\t\\u000d\\u0008\\u000c\\u001f\\u007f\\u0000/\"",
        [JSON_TEXT_NUMERIC] = "\"\\u000a\\u0009\\u000d\\u0008\\u000c\\u001f\\u007f\\u0000/\"",
        [JSON_TEXT_JACKSON] = "\"\\n\\t\\r\\b\\f\\u001F\x7f\\u0000/\""};
    struct buf out;

    buf_init(&out, 64);
    for (size_t i = 0; i < COUNT_OF(expected); i++) {
        buf_reset(&out);
        CHECK_OK(
            json_text_add_styled(&out, BYTES("\n\t\r\b\f\x1f\x7f\0/"), (enum json_text_style)i));
        CHECK_BYTES_EQ(buf_view(&out), bytes_of(expected[i]));
    }
    CHECK_ERR(json_text_add_string(&out, BYTES("more than the buffer has room for, by far")),
              ERR_LIMIT);
    buf_deinit(&out);
}

TEST(a_run_ends_between_two_characters)
{
    struct json_text_escaper e = {.rest = BYTES("a\xc3\xbcz\"")};

    CHECK_BYTES_EQ(json_text_next(&e, 2), BYTES("a\xc3\xbc"));
    CHECK_BYTES_EQ(json_text_next(&e, 9), BYTES("z"));
    CHECK_BYTES_EQ(json_text_next(&e, 1), BYTES("\\\""));
    CHECK_EQ(e.rest.len, 0);
}

TEST(a_floating_point_number_is_written_in_its_shortest_form)
{
    static const struct {
        double value;
        const char *as_double, *as_float;
    } cases[] = {{0.1, "0.1", "0.1"},
                 {-0.0, "-0", "-0"},
                 {100, "100", "100"},
                 {1e30, "1e+30", "1e+30"},
                 {0.30000000000000004, "0.30000000000000004", "0.3"},
                 {1.0 / 3, "0.3333333333333333", "0.33333334"},
                 {5e-324, "5e-324", "0"},
                 {NAN, "\"NaN\"", "\"NaN\""},
                 {INFINITY, "\"Infinity\"", "\"Infinity\""},
                 {-INFINITY, "\"-Infinity\"", "\"-Infinity\""}};
    struct buf out;

    buf_init(&out, 64);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        buf_reset(&out);
        CHECK_OK(json_text_add_double(&out, cases[i].value));
        CHECK_BYTES_EQ(buf_view(&out), bytes_of(cases[i].as_double));
        buf_reset(&out);
        CHECK_OK(json_text_add_float(&out, (float)cases[i].value));
        CHECK_BYTES_EQ(buf_view(&out), bytes_of(cases[i].as_float));
    }
    buf_deinit(&out);
}

TEST(every_byte_is_escaped_alike_at_every_position_of_a_long_text)
{
    static const size_t positions[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 255, 256, 299};
    uint8_t text[300];
    struct buf whole, parts;

    buf_init(&whole, 1024);
    buf_init(&parts, 1024);
    for (size_t i = 0; i < COUNT_OF(positions) * 256 * 2; i++) {
        struct json_text_escaper e = {.rest = {text, sizeof(text)}, .style = JSON_TEXT_USUAL};

        memset(text, i % 2 == 0 ? 'a' : '"', sizeof(text));
        text[positions[i / 512]] = (uint8_t)(i / 2);
        buf_reset(&whole);
        buf_reset(&parts);
        CHECK_OK(json_text_add_string(&whole, e.rest));
        while (e.rest.len > 0) {
            CHECK_OK(buf_add(&parts, json_text_next(&e, SIZE_MAX)));
        }
        CHECK_BYTES_EQ(bytes_slice(buf_view(&whole), 1, whole.len - 2), buf_view(&parts));
    }
    buf_deinit(&whole);
    buf_deinit(&parts);
}

TEST(a_plain_prefix_ends_at_any_other_byte)
{
    uint8_t text[19];

    for (size_t at = 0; at < sizeof(text); at++) {
        for (int c = 0; c <= UINT8_MAX; c++) {
            bool is_plain = c >= ' ' && c <= '~' && c != '"' && c != '\\';

            memset(text, ' ', sizeof(text));
            text[at] = (uint8_t)c;
            CHECK(json_text_plain_prefix((struct bytes){text, sizeof(text)}) ==
                  (is_plain ? sizeof(text) : at));
        }
    }
}

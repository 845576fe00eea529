/* tests/unit/properties_test.c: the syntax of java.util.Properties. The expected values come from Java 17, except for
 * files in UTF-8.
 */
#include "broker/config/properties.h"

#include "tests/harness/test.h"

/* Formats each setting as "key=value", separated by '|'. */
static struct bytes settings_of(struct arena *arena, struct bytes text, enum err *end)
{
    struct properties p;
    struct bytes key, value, all = BYTES("");

    *end = properties_open(&p, text);
    while (*end == OK && (*end = properties_next(&p, &key, &value)) == OK) {
        all = arena_format(arena, "%.*s%s%.*s=%.*s", BYTES_ARG(all), all.len > 0 ? "|" : "",
                           BYTES_ARG(key), BYTES_ARG(value));
    }
    properties_close(&p);
    return all;
}

TEST(settings_are_read_as_java_reads_them)
{
    static const struct {
        struct bytes text, settings;
    } cases[] = {
        {BYTES("a=1\nb:2\nc 3\nd\t=\t4\ne = : 5"), BYTES("a=1|b=2|c=3|d=4|e=: 5")},
        {BYTES("a=1\rb=2\r\nc=3\n\rd=4"), BYTES("a=1|b=2|c=3|d=4")},
        {BYTES("# a=1\r! b=2\n  #c=3\n\n \f\nd=4 # no comment"), BYTES("d=4 # no comment")},
        {BYTES("a=1 \n\tb = 2\t\n"), BYTES("a=1 |b=2\t")},
        {BYTES("a\\=b\\:c\\ d=x\\=y"), BYTES("a=b:c d=x=y")},
        {BYTES("a=\\t\\n\\f\\r\\q\\\\"), BYTES("a=\t\n\f\rq\\")},
        {BYTES("a=1,\\\n   2,\\\r\n\t3\nb=4"), BYTES("a=1,2,3|b=4")},
        {BYTES("a=1\\\\\nb=2"), BYTES("a=1\\|b=2")},
        {BYTES("a=1\\\n# 2\nb=3"), BYTES("a=1# 2|b=3")},
        {BYTES("a=1\\\n\nb=3"), BYTES("a=1|b=3")},
        {BYTES("# no more \\\na=1"), BYTES("a=1")},
        {BYTES("\\\n# a comment\na=1\\"), BYTES("a=1")},
        {BYTES("a\\u0033=\\u00E9\\u20ac\\ud83d\\udc1f"),
         BYTES("a3=\xc3\xa9\xe2\x82\xac\xf0\x9f\x90\x9f")},
        {BYTES("a=\\ud83d\\u0041\\udc1f"), BYTES("a=?A?")},
        {BYTES("a=\xf6\xff\nb=\xe4"), BYTES("a=\xc3\xb6\xc3\xbf|b=\xc3\xa4")},
        {BYTES("alone\n=value\n"), BYTES("alone=|=value")},
        {BYTES(""), BYTES("")},
        {BYTES("\n\n"), BYTES("")},
    };
    enum err end;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_BYTES_EQ(settings_of(arena, cases[i].text, &end), cases[i].settings);
        CHECK_ERR(end, ERR_NOT_FOUND);
    }
}

TEST(a_file_in_utf_8_is_taken_as_such_with_or_without_its_mark)
{
    enum err end;

    CHECK_BYTES_EQ(settings_of(arena,
                               BYTES("\xef\xbb\xbf"
                                     "rack=K\xc3\xb6ln"),
                               &end),
                   BYTES("rack=K\xc3\xb6ln"));
    CHECK_BYTES_EQ(settings_of(arena, BYTES("rack=K\\\xc3\xb6ln"), &end),
                   BYTES("rack=K\xc3\xb6ln"));
}

TEST(other_encodings_are_named)
{
    static const struct bytes cases[] = {BYTES("\xff\xfe"
                                               "a\0=\0"
                                               "1\0"),
                                         BYTES("\xfe\xff\0a\0=\0"
                                               "1"),
                                         BYTES("n\0o\0d\0e\0=\0"
                                               "1\0"),
                                         BYTES("\0n\0o\0d\0e\0=\0"
                                               "1")};
    enum err end;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_BYTES_EQ(settings_of(arena, cases[i], &end), BYTES(""));
        CHECK_ERR(end, ERR_USAGE);
        CHECK(strstr(err_crumb(), "UTF-16") != NULL);
    }
}

TEST(what_cannot_be_read_is_told_with_its_line)
{
    struct properties p;
    struct bytes key, value;

    CHECK_OK(properties_open(&p, BYTES("# a comment\na=1,\\\n  2\n\nlog.dirs=c:\\users\n")));
    CHECK_OK(properties_next(&p, &key, &value));
    CHECK_EQ(p.line, 2);
    CHECK_ERR(properties_next(&p, &key, &value), ERR_USAGE);
    CHECK_EQ(p.line, 5);
    properties_close(&p);

    uint8_t *line = arena_alloc(arena, PROPERTIES_LINE_BYTES_MAX + 1);
    CHECK(line != NULL);
    memset(line, 'x', PROPERTIES_LINE_BYTES_MAX + 1);
    CHECK_OK(properties_open(&p, (struct bytes){line, PROPERTIES_LINE_BYTES_MAX + 1}));
    CHECK_ERR(properties_next(&p, &key, &value), ERR_LIMIT);
    properties_close(&p);
}

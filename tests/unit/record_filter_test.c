/* tests/unit/record_filter_test.c: what filters match, and how a wrong one is refused. */
#include "protocol/record_filter.h"

#include "tests/harness/test.h"

static bool matches(const char *text, const char *key)
{
    const struct record_header headers[] = {{BYTES("region"), BYTES("us")},
                                            {BYTES("region"), BYTES("eu")},
                                            {BYTES("a b"), BYTES("it's")},
                                            {BYTES("null"), BYTES_NULL}};
    struct record_filter *filter = NULL;
    struct buf encoded;

    buf_init(&encoded, 1000);
    CHECK_OK(record_headers_write(&encoded, headers, COUNT_OF(headers)));
    CHECK_SAYS(record_filter_parse(bytes_of(text), &filter) == OK, "%s: %s", text, err_reason());

    bool result = record_filter_matches(
        filter, &(struct record){.key = key == NULL ? BYTES_NULL : bytes_of(key),
                                 .headers = buf_view(&encoded)});

    record_filter_free(filter);
    buf_deinit(&encoded);
    return result;
}

TEST(record_filter_compares_keys_and_headers)
{
    static const struct {
        const char *filter, *key;
        bool matches;
    } cases[] = {
        {"key = a", "a", true},
        {"key=a", "A", false},
        {"key = ''", "", true},
        {"key = ''", NULL, false},
        {"key != a", NULL, true},
        {"KEY EXISTS", NULL, false},
        {"header.region = eu", NULL, true},
        {"header.region = us", NULL, false},
        {"header.'a b' = 'it''s'", NULL, true},
        {"header.null exists and header.null != ''", NULL, true},
        {"header.other exists", NULL, false},
        {"key = a or key = b and key = c", "a", true},
        {"(key = a or key = b) and key = c", "a", false},
        {"not key = a and key = b", "b", true},
        {"not (key = b or key = c)", "b", false},
        {"not not key = or", "or", true},
        {"key matches a.*.c", "a.b.c", true},
        {"key matches a.*.c", "a.c", false},
        {"key matches a.*", "a.", true},
        {"key matches a.#", "a", true},
        {"key matches a.#", "ab", false},
        {"key matches #", "", true},
        {"key matches #", NULL, false},
        {"key matches *", "", false},
        {"key matches #.b.#.d", "a.b.b.c.d", true},
        {"key matches #.b.c", "b.b.c.c", false},
        {"key matches #.*", "a", true},
        {"key matches a*", "ab", false},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_SAYS(matches(cases[i].filter, cases[i].key) == cases[i].matches, "%s, key %s",
                   cases[i].filter, cases[i].key == NULL ? "null" : cases[i].key);
    }
}

static void check_refused(struct bytes text, const char *reason)
{
    struct record_filter *filter = NULL;

    CHECK_EQ(record_filter_parse(text, &filter), ERR_USAGE);
    CHECK_SAYS(strstr(err_reason(), reason) != NULL, "%.*s: %s", BYTES_ARG(text), err_reason());
}

TEST(record_filter_says_what_is_wrong_and_where)
{
    struct bytes many = BYTES("key exists"), deep = many, wordy = BYTES("key matches #");

    check_refused(BYTES(""), "expected 'key', 'header.NAME', 'not' or '(' at the end");
    check_refused(BYTES("value = 1"), "at position 1");
    check_refused(BYTES("key > 1"), "'matches' or 'exists' at position 5");
    check_refused(BYTES("key = 'a"), "a closing quote");
    check_refused(BYTES("key = \"a\""), "single quotes");
    check_refused(BYTES("header. = a"), "the name of a header");
    check_refused(BYTES("(key = a"), "')'");
    check_refused(BYTES("key = a b"), "'and' or 'or' at position 9");
    for (int i = 0; i < RECORD_FILTER_COMPARISONS_MAX; i++) {
        many = arena_format(arena, "%.*s or key exists", BYTES_ARG(many));
        deep = arena_format(arena, "not %.*s", BYTES_ARG(deep));
        wordy = arena_format(arena, "%.*s.a.b.c.d", BYTES_ARG(wordy));
    }
    check_refused(many, "at most 64 comparisons");
    check_refused(wordy, "at most 256 words");
    check_refused(deep, "at most 16 levels");
    check_refused(arena_format(arena, "key = %*s", RECORD_FILTER_BYTES_MAX, "a"), "4096 bytes");
}

/* tests/unit/cli_regex_test.c: a regular expression of the command line means what its author expects, or is refused. */
#include "tests/harness/test.h"
#include "tools/cli/cli_regex.h"

TEST(escapes_select_what_they_select_in_subscriptions)
{
    static const struct {
        const char *regex, *matching, *other;
    } rows[] = {
        {"orders-\\d+", "orders-12", "orders-dlq"},
        {"orders-\\d+?", "orders-12", "orders-dlq"},
        {"^a{2}?$", "aa", ""},
        {"^\\D+$", "abc", "D1"},
        {"^[\\d_]+$", "1_2", "d"},
        {"^[^\\d]+$", "d", "1"},
        {"^[\\w.-]+$", "a_1.b-c", "w\\"},
        {"^[a\\-z]+$", "a-z", "m"},
        {"^[\\+-\\.]+$", "+-.", "1"},
        {"^[^\\]\\^]+$", "a\\", "a]"},
        {"^[]\\d]+$", "]1", "d"},
        {"^[[:upper:]\\d]+\\d$", "A12", "Add"},
        {"^[+?]$", "?", "a"},
        {"^a\\+?$", "a", "aa"},
        {"\\\\d", "\\d", "1"},
        {"^[\\\\d]$", "d", "1"},
        {"\\[\\d]", "[1]", "1"},
        {"a\\tb\\s\\w\\b", "a\tb c", "atb c"},
        {"^(a)\\1\\.$", "aa.", "aab"},
    };
    const struct cli c = {.arena = arena, .program = "weir"};

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        regex_t regex;

        CHECK_EQ(cli_regex_compile(&c, "-r", bytes_of(rows[i].regex), &regex), CLI_OK);
        CHECK_SAYS(regexec(&regex, rows[i].matching, 0, NULL, 0) == 0, "%s", rows[i].regex);
        CHECK_SAYS(regexec(&regex, rows[i].other, 0, NULL, 0) != 0, "%s", rows[i].regex);
        regfree(&regex);
    }
}

TEST(syntax_that_posix_would_misread_is_refused)
{
    static const char *const refused[] = {"\\Aa\\z", "\\pL",  "\\x41", "\\Qa.b\\E",
                                          "[\\D]",   "\\012", "(?i)a", "(?!a)",
                                          "a\\",     "[a",    "[[:a"};
    struct arena small;
    struct cli c = {.arena = arena, .program = "weir"};
    regex_t regex;

    for (size_t i = 0; i < COUNT_OF(refused); i++) {
        CHECK_SAYS(cli_regex_compile(&c, "-r", bytes_of(refused[i]), &regex) == CLI_USAGE, "%s",
                   refused[i]);
    }
    arena_init(&small, 1);
    c.arena = &small;
    CHECK_EQ(cli_regex_compile(&c, "-r", BYTES("orders"), &regex), CLI_REFUSED);
    arena_deinit(&small);
}

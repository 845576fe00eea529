/* tests/unit/cli_pattern_test.c: a regular expression of the command line means what its author expects, or is refused. */
#include "tests/harness/test.h"
#include "tools/cli/cli_pattern.h"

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
        struct cli_pattern regex = {0};

        CHECK_EQ(cli_pattern_add(&c, "-r", bytes_of(rows[i].regex), &regex), CLI_OK);
        CHECK_SAYS(cli_pattern_matches(&regex, arena, bytes_of(rows[i].matching)), "%s",
                   rows[i].regex);
        CHECK_SAYS(!cli_pattern_matches(&regex, arena, bytes_of(rows[i].other)), "%s",
                   rows[i].regex);
        cli_pattern_deinit(&regex);
    }
}

TEST(syntax_that_posix_would_misread_is_refused)
{
    static const char *const refused[] = {"\\Aa\\z", "\\pL",  "\\x41", "\\Qa.b\\E",
                                          "[\\D]",   "\\012", "(?i)a", "(?!a)",
                                          "a\\",     "[a",    "[[:a"};
    struct arena small;
    struct cli c = {.arena = arena, .program = "weir"};
    struct cli_pattern regex = {0};

    for (size_t i = 0; i < COUNT_OF(refused); i++) {
        CHECK_SAYS(cli_pattern_add(&c, "-r", bytes_of(refused[i]), &regex) == CLI_USAGE, "%s",
                   refused[i]);
    }
    arena_init(&small, 1);
    c.arena = &small;
    CHECK_EQ(cli_pattern_add(&c, "-r", BYTES("orders"), &regex), CLI_REFUSED);
    CHECK(!cli_glob_matches(&small, BYTES("a*"), BYTES("b")));
    arena_deinit(&small);
}

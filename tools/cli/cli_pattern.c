/* tools/cli/cli_pattern.c: rewrites escapes into POSIX syntax before regcomp() sees them.
 *
 * regcomp() reads an unknown escape as the plain letter, and a backslash inside brackets as a member of the set. A command that
 * deletes its matches would then delete the wrong things.
 */
#include "tools/cli/cli_pattern.h"

#include <ctype.h>
#include <fnmatch.h>
#include <regex.h>

struct cli_regex {
    regex_t compiled;
    struct cli_regex *next;
};

enum { GROWTH_MAX = 5 }; /* output bytes per input byte */

static const struct {
    char letter;
    const char *outside, *in_brackets; /* the POSIX form; NULL if unsupported in that position */
} escapes[] = {
    {'d', "[0-9]", "0-9"}, {'D', "[^0-9]", NULL},     {'w', "\\w", "_[:alnum:]"},
    {'W', "\\W", NULL},    {'s', "\\s", "[:space:]"}, {'S', "\\S", NULL},
    {'b', "\\b", NULL},    {'B', "\\B", NULL},        {'t', "\t", "\t"},
    {'n', "\n", "\n"},     {'r', "\r", "\r"},         {'-', "-", "[.-.]"},
    {'\\', "\\\\", "\\"},
};

static const char *replacement_of(char letter, bool in_brackets)
{
    for (size_t i = 0; i < COUNT_OF(escapes); i++) {
        if (escapes[i].letter == letter) {
            return in_brackets ? escapes[i].in_brackets : escapes[i].outside;
        }
    }
    return NULL;
}

/* Returns the length of the next item, and updates *in_brackets. A ']' in a set's first place or in [:name:] does not end the set. */
static size_t item_len(const char *at, bool *in_brackets)
{
    if (!*in_brackets && at[0] == '[') {
        const size_t len = at[1] == '^' ? 2 : 1;

        *in_brackets = true;
        return at[len] == ']' ? len + 1 : len;
    }
    if (!*in_brackets) {
        return at[0] == '\\' && at[1] != 0 ? 2 : 1;
    }
    if (at[0] == '[' && at[1] != 0 && strchr(":.=", at[1]) != NULL) {
        const char *end = strstr(at + 2, (const char[]){at[1], ']', 0});

        return end == NULL ? 1 : (size_t)(end - at) + 2;
    }
    *in_brackets = at[0] != ']';
    return 1;
}

/* Writes the POSIX form to `to`. Returns NULL, or the position of an escape that is not supported. */
static const char *rewrite(const char *at, char *to)
{
    bool in_brackets = false;

    while (*at != 0) {
        const char *replacement = at[0] == '\\' ? replacement_of(at[1], in_brackets) : NULL;

        if (replacement != NULL) {
            to = stpcpy(to, replacement);
            at += 2;
            continue;
        }
        if (at[0] == '\\' && in_brackets && ispunct((unsigned char)at[1])) {
            to = stpcpy(to, (const char[]){'[', '.', at[1], '.', ']', 0});
            at += 2;
            continue;
        }
        if (at[0] == '\\' && (isalpha((unsigned char)at[1]) || at[1] == '0')) {
            return at;
        }
        const bool is_repetition = !in_brackets && strchr("*+?}", at[0]) != NULL;
        const size_t len = item_len(at, &in_brackets);

        to = mempcpy(to, at, len);
        at += len;
        /* A lazy repetition matches the same texts as a greedy one. POSIX would make it optional instead. */
        at += is_repetition && at[0] == '?';
    }
    *to = 0;
    return NULL;
}

int cli_pattern_add(const struct cli *c, const char *option, struct bytes text,
                    struct cli_pattern *pattern)
{
    const char *given = cli_cstr(c->arena, text);
    char *posix = arena_alloc(c->arena, text.len * GROWTH_MAX + 1);
    struct cli_regex *regex = ARENA_NEW(c->arena, struct cli_regex);

    if (posix == NULL || regex == NULL || c->arena->exhausted) {
        return cli_fail(c, CLI_REFUSED, "%s: out of memory", option);
    }
    const char *escape = rewrite(given, posix);

    if (escape != NULL) {
        return cli_fail(c, CLI_USAGE,
                        "%s %s: %.2s is not supported there; use POSIX extended syntax, such as "
                        "^, $, [^0-9] or [[:alpha:]]",
                        option, given, escape);
    }
    if (regcomp(&regex->compiled, posix, REG_EXTENDED | REG_NOSUB) != 0) {
        return cli_fail(c, CLI_USAGE, "%s %s: not a regular expression", option, given);
    }
    regex->next = pattern->first;
    pattern->first = regex;
    return CLI_OK;
}

int cli_pattern_add_options(const struct cli *c, struct cli_pattern *pattern)
{
    struct bytes text;

    for (int i = 0; cli_value_at(c, CLI_OPT_REGEX, i, &text); i++) {
        CLI_TRY(cli_pattern_add(c, "-r", text, pattern));
    }
    return CLI_OK;
}

bool cli_pattern_matches(const struct cli_pattern *pattern, struct arena *scratch,
                         struct bytes text)
{
    if (pattern->first == NULL || text.at == NULL) {
        return false;
    }
    /* REG_STARTEND searches past zero bytes. The copy adds the terminator that sanitizers still expect. */
    char *copy = arena_alloc(scratch, text.len + 1);

    if (copy == NULL) {
        return false;
    }
    memcpy(copy, text.at, text.len);
    for (const struct cli_regex *regex = pattern->first; regex != NULL; regex = regex->next) {
        regmatch_t range = {.rm_so = 0, .rm_eo = (regoff_t)text.len};

        if (regexec(&regex->compiled, copy, 1, &range, REG_STARTEND) == 0) {
            return true;
        }
    }
    return false;
}

void cli_pattern_deinit(struct cli_pattern *pattern)
{
    for (; pattern->first != NULL; pattern->first = pattern->first->next) {
        regfree(&pattern->first->compiled);
    }
}

bool cli_glob_matches(struct arena *scratch, struct bytes glob, struct bytes name)
{
    return fnmatch(cli_cstr(scratch, glob), cli_cstr(scratch, name), 0) == 0 && !scratch->exhausted;
}

bool cli_arguments_match(const struct cli *c, struct bytes name)
{
    for (int i = 0; i < c->argument_count; i++) {
        if (cli_glob_matches(c->arena, c->arguments[i], name)) {
            return true;
        }
    }
    return c->argument_count == 0;
}

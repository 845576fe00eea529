/* tools/cli/cli_regex.c: rewrites escapes into POSIX syntax before regcomp() sees them.
 *
 * regcomp() reads an unknown escape as the plain letter, and a backslash inside brackets as a member of the set. A command that
 * deletes its matches would then delete the wrong things.
 */
#include "tools/cli/cli_regex.h"

#include <ctype.h>

enum { GROWTH_MAX = 5 }; /* output bytes per input byte */

static const struct {
    char letter;
    const char *outside, *in_brackets; /* NULL: not supported there */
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

int cli_regex_compile(const struct cli *c, const char *option, struct bytes text, regex_t *out)
{
    const char *given = cli_cstr(c->arena, text);
    char *posix = arena_alloc(c->arena, text.len * GROWTH_MAX + 1);

    if (posix == NULL || c->arena->exhausted) {
        return cli_fail(c, CLI_REFUSED, "%s: out of memory", option);
    }
    const char *escape = rewrite(given, posix);

    if (escape != NULL) {
        return cli_fail(c, CLI_USAGE,
                        "%s %s: %.2s is not supported there; use POSIX extended syntax, such as "
                        "^, $, [^0-9] or [[:alpha:]]",
                        option, given, escape);
    }
    return regcomp(out, posix, REG_EXTENDED | REG_NOSUB) == 0
               ? CLI_OK
               : cli_fail(c, CLI_USAGE, "%s %s: not a regular expression", option, given);
}

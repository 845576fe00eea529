/* tools/cli/cli_pattern.h: the globs and regular expressions that the command line matches itself.
 *
 * Regular expressions use POSIX extended syntax. Users also know the syntax of subscriptions and links, so \d, \D, \t, \n and \r mean
 * the same here, and so do \d, \w, \s and escaped punctuation inside brackets. Other syntax that POSIX would silently misread is refused.
 *
 * Matching copies the text into `scratch`. Nothing matches once that arena is exhausted.
 */
#pragma once

#include "tools/cli/cli.h"

/* Whether the shell glob matches the whole name. */
bool cli_glob_matches(struct arena *scratch, struct bytes glob, struct bytes name);
/* Whether the command has no arguments, or one of its arguments is a glob that matches the name. */
bool cli_arguments_match(const struct cli *c, struct bytes name);

/* A list of alternative regular expressions. A zeroed pattern is empty, and matches nothing. */
struct cli_pattern {
    struct cli_regex *first;
};

/* Adds one expression. On failure, prints an error that names `option` and returns the exit status. */
int cli_pattern_add(const struct cli *c, const char *option, struct bytes text,
                    struct cli_pattern *pattern);
/* Adds the value of each -r option. The pattern needs cli_pattern_deinit() even after a failure. */
int cli_pattern_add_options(const struct cli *c, struct cli_pattern *pattern);
/* Whether any expression matches a part of `text`, which may contain zero bytes. A null text never matches. */
bool cli_pattern_matches(const struct cli_pattern *pattern, struct arena *scratch,
                         struct bytes text);
/* Frees the expressions. Must be called before the command's arena is reset. */
void cli_pattern_deinit(struct cli_pattern *pattern);

/* tools/cli/cli_regex.h: the regular expressions that the command line matches itself.
 *
 * They are POSIX extended expressions. Users also know the syntax of subscriptions and links, so \d, \D, \t, \n and \r mean the same
 * here, and so do \d, \w, \s and escaped punctuation inside brackets. Other syntax that POSIX would silently misread is refused.
 */
#pragma once

#include "tools/cli/cli.h"

#include <regex.h>

/* Compiles the value of `option`, for regexec() without submatches. On CLI_OK the caller calls regfree(). Otherwise it has printed what
 * is wrong, and returns the exit status. */
int cli_regex_compile(const struct cli *c, const char *option, struct bytes text, regex_t *out);

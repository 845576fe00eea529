/* protocol/record_filter.h: selects records by key and headers. The value is never read.
 *
 *     filter     = term { "or" term }
 *     term       = factor { "and" factor }
 *     factor     = "not" factor | "(" filter ")" | comparison
 *     comparison = field ( "=" text | "!=" text | "matches" text | "exists" )
 *     field      = "key" | "header." name | "header." quoted
 *     text       = 'quoted', with '' for a quote | a word of letters, digits and _ - . : / * #
 *
 *     header.region = eu and not (key matches 'test.#' or header.debug exists)
 *
 * Keywords may be in any case; texts are compared byte by byte. `matches` takes an AMQP topic pattern: words are separated by
 * dots, `*` is one word and `#` any number of words. If a header occurs more than once, the last one counts. A missing field
 * or a null value equals and matches nothing, so `!=` is true for it.
 *
 * Any thread. A parsed filter is immutable.
 */
#pragma once

#include "protocol/record.h"

enum {
    RECORD_FILTER_BYTES_MAX = 4096,
    RECORD_FILTER_COMPARISONS_MAX = 64,
    RECORD_FILTER_WORDS_MAX = 256, /* words in all patterns; bounds the matching cost */
    RECORD_FILTER_DEPTH_MAX = 16,  /* nesting of parentheses and `not` */
};

struct record_filter;

/* Parses a filter, and copies `text`. Fails with ERR_NOMEM, or with ERR_USAGE; err_reason() then says what is wrong and where. */
enum err record_filter_parse(struct bytes text, struct record_filter **out);
/* `f` may be NULL. */
void record_filter_free(struct record_filter *f);
bool record_filter_matches(const struct record_filter *f, const struct record *r);

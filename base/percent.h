/* base/percent.h: percent-encoding, as in URLs and HTML forms (RFC 3986).
 *
 * Functions that take an arena return BYTES_NULL if the arena is exhausted.
 */
#pragma once

#include "base/arena.h"

enum percent_plus {
    PERCENT_PLUS_IS_LITERAL, /* in a path */
    PERCENT_PLUS_IS_SPACE,   /* in a query or a form */
};

/* Returns true if two hexadecimal digits follow every percent sign. Strict callers check this before they decode. */
bool percent_is_valid(struct bytes text);

/* Replaces each %XX with its byte, which may be zero. A malformed escape is kept unchanged. If there is nothing to replace, the
 * result is `text` itself and not a copy. A null text gives an empty result. */
struct bytes percent_decode(struct arena *arena, struct bytes text, enum percent_plus plus);

/* The punctuation that never needs an escape in a URL. */
#define PERCENT_UNRESERVED "-._~"

/* Replaces each byte with %XX in upper case, except ASCII letters, digits and the characters of `kept`. A NUL follows the result. */
struct bytes percent_encode(struct arena *arena, struct bytes text, const char *kept);

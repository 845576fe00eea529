/* base/hex.h: reads and writes hexadecimal digits. Readers accept both letter cases. */
#pragma once

#include "base/bytes.h"

/* Returns the value of a digit, from 0 to 15, or -1 if `c` is not a hexadecimal digit. */
static inline int hex_value(int c)
{
    int letter = c | ('a' - 'A');

    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

/* Returns the number that the `digits` characters at position `at` spell, or -1 if one is missing or is not a hexadecimal digit.
 * `digits` is at most 15. */
int64_t hex_number(struct bytes text, size_t at, size_t digits);

/* Write two digits for each byte, in lower or upper case, and no NUL. The result is a view of `out`. */
struct bytes hex_encode(struct bytes data, char *out);
struct bytes hex_encode_upper(struct bytes data, char *out);

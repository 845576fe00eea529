/* base/hex.c: hexadecimal numbers and byte strings.
 *
 * This file has the only tables of hexadecimal digits.
 */
#include "base/hex.h"

int64_t hex_number(struct bytes text, size_t at, size_t digits)
{
    int64_t number = 0;

    ASSERT(digits < 2 * sizeof(number));
    for (size_t i = at; i < at + digits; i++) {
        int digit = i < text.len ? hex_value(text.at[i]) : -1;

        if (digit < 0) {
            return -1;
        }
        number = number * 16 + digit;
    }
    return number;
}

static struct bytes encode(struct bytes data, const char *digits, char *out)
{
    for (size_t i = 0; i < data.len; i++) {
        out[2 * i] = digits[data.at[i] / 16];
        out[2 * i + 1] = digits[data.at[i] % 16];
    }
    return (struct bytes){(const uint8_t *)out, 2 * data.len};
}

struct bytes hex_encode(struct bytes data, char *out)
{
    return encode(data, "0123456789abcdef", out);
}

struct bytes hex_encode_upper(struct bytes data, char *out)
{
    return encode(data, "0123456789ABCDEF", out);
}

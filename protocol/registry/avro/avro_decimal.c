/* protocol/registry/avro/avro_decimal.c: converts decimals between two's complement and text, exactly.
 *
 * The conversion takes quadratic time, so it is limited to AVRO_DECIMAL_DIGITS_MAX digits.
 */
#include "protocol/registry/avro/avro_logical.h"

static void negate(uint8_t *value, size_t len)
{
    unsigned carry = 1;

    for (size_t i = len; i > 0; i--) {
        carry += (uint8_t)~value[i - 1];
        value[i - 1] = (uint8_t)carry;
        carry >>= 8;
    }
}

/* Removes leading bytes that only repeat the sign. */
static struct bytes shortest(struct bytes value)
{
    while (value.len > 1 && value.at[0] == (value.at[1] >= 0x80 ? 0xff : 0)) {
        value = (struct bytes){value.at + 1, value.len - 1};
    }
    return value;
}

/* Divides the number by ten in place, and returns the remainder. */
static unsigned divide_by_ten(uint8_t *value, size_t len)
{
    unsigned rest = 0;

    for (size_t i = 0; i < len; i++) {
        rest = rest << 8 | value[i];
        value[i] = (uint8_t)(rest / 10);
        rest %= 10;
    }
    return rest;
}

struct bytes avro_decimal_format(const struct avro_type *t, struct bytes value,
                                 struct avro_logical_text *out)
{
    uint8_t magnitude[AVRO_DECIMAL_BYTES_MAX];
    size_t start = sizeof(out->text), zeros = 0;

    value = shortest(value);
    if (value.len == 0 || value.len > sizeof(magnitude) || t->scale > AVRO_DECIMAL_DIGITS_MAX) {
        return BYTES_NULL;
    }
    bool is_negative = value.at[0] >= 0x80;

    memcpy(magnitude, value.at, value.len);
    if (is_negative) {
        negate(magnitude, value.len);
    }
    for (int32_t digits = 0;; digits++) {
        while (zeros < value.len && magnitude[zeros] == 0) {
            zeros++;
        }
        if (zeros == value.len && digits > t->scale) {
            break;
        }
        if (zeros < value.len && digits >= MIN(t->precision, AVRO_DECIMAL_DIGITS_MAX)) {
            return BYTES_NULL;
        }
        if (digits == t->scale && digits > 0) {
            out->text[--start] = '.';
        }
        out->text[--start] = (char)('0' + divide_by_ten(magnitude + zeros, value.len - zeros));
    }
    if (is_negative) {
        out->text[--start] = '-';
    }
    return (struct bytes){(const uint8_t *)out->text + start, sizeof(out->text) - start};
}

static void append_digit(uint8_t value[AVRO_DECIMAL_BYTES_MAX], unsigned digit)
{
    unsigned carry = digit;

    for (size_t i = AVRO_DECIMAL_BYTES_MAX; i > 0; i--) {
        carry += 10U * value[i - 1];
        value[i - 1] = (uint8_t)carry;
        carry >>= 8;
    }
}

struct bytes avro_decimal_parse(const struct avro_type *t, struct bytes number,
                                uint8_t out[AVRO_DECIMAL_BYTES_MAX])
{
    bool is_negative = number.at[0] == '-';
    ptrdiff_t e = MAX(bytes_find(number, 'e'), bytes_find(number, 'E'));
    struct bytes digits = bytes_slice(bytes_slice(number, 0, e < 0 ? number.len : (size_t)e),
                                      is_negative, number.len);
    ptrdiff_t point = bytes_find(digits, '.');
    int64_t exponent = 0, significant = 0;

    if (e >= 0) { /* json_tree.h accepts only short exponents */
        ASSERT(bytes_to_i64(bytes_slice(number, (size_t)e + 1, number.len), &exponent) == OK);
    }
    /* How many of the digits, padded with zeros, belong to the unscaled value. The others must be zeros. */
    int64_t wanted = (point < 0 ? (int64_t)digits.len : point) + exponent + t->scale;

    memset(out, 0, AVRO_DECIMAL_BYTES_MAX);
    for (size_t i = 0; i < digits.len || (wanted > 0 && significant > 0); i++) {
        if ((ptrdiff_t)i == point) {
            continue;
        }
        unsigned digit = i < digits.len ? (unsigned)(digits.at[i] - '0') : 0;
        bool is_wanted = wanted-- > 0;

        if (digit == 0 && (!is_wanted || significant == 0)) {
            continue;
        }
        if (!is_wanted || ++significant > MIN(t->precision, AVRO_DECIMAL_DIGITS_MAX)) {
            return BYTES_NULL;
        }
        append_digit(out, digit);
    }
    if (is_negative) {
        negate(out, AVRO_DECIMAL_BYTES_MAX);
    }
    return shortest((struct bytes){out, AVRO_DECIMAL_BYTES_MAX});
}

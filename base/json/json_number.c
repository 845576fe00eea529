/* base/json/json_number.c: reads a number as a sequence of digits and a power of ten.
 *
 * The digits stay in the source text. A power of ten is never expanded, so 1e999999999 costs no more than 1.
 */
#include "base/json/json_number.h"

#include "base/json/json_text.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    DIVISOR_DIGITS_MAX = 18,   /* ten times a remainder fits in 64 bits */
    DIVISOR_FACTORS_MAX = 64,  /* a divisor has fewer than this many factors of 2 or of 5 */
    ROUNDING_DIGITS_MAX = 770, /* later digits affect a double only by being zero or nonzero */
    DOUBLE_TEXT_BYTES = 32,
};

/* The value is 0.DIGITS times ten to the power of `magnitude`. */
struct decimal {
    const uint8_t *first;  /* the first digit that is not zero */
    int64_t before_point;  /* number of digits between `first` and the decimal point */
    int64_t count;         /* number of digits without trailing zeros; 0 if the value is zero */
    int64_t written_count; /* number of digits including trailing zeros */
    int64_t magnitude;
    bool is_negative;
};

static struct decimal decimal_of(struct bytes text)
{
    struct decimal d = {.is_negative = text.at[0] == '-', .before_point = INT64_MAX};
    bool in_fraction = false;
    size_t i = d.is_negative;

    for (; i < text.len && text.at[i] != 'e' && text.at[i] != 'E'; i++) {
        if (text.at[i] == '.') {
            in_fraction = true;
            d.before_point = d.first == NULL ? INT64_MAX : d.written_count;
        } else if (d.first == NULL && text.at[i] == '0') {
            d.magnitude -= in_fraction;
        } else {
            d.first = d.first == NULL ? text.at + i : d.first;
            d.written_count++;
            d.count = text.at[i] == '0' ? d.count : d.written_count;
            d.magnitude += !in_fraction;
        }
    }
    int64_t exponent = 0;
    for (size_t k = i + 1; k < text.len; k++) {
        exponent = text.at[k] >= '0' ? exponent * 10 + (text.at[k] - '0') : 0;
    }
    d.magnitude += i < text.len && text.at[i + 1] == '-' ? -exponent : exponent;
    return d;
}

/* Returns 0 for a position outside the significant digits. */
static uint8_t digit(const struct decimal *d, int64_t i)
{
    return i >= 0 && i < d->count ? (uint8_t)(d->first[i + (i >= d->before_point)] - '0') : 0;
}

static int sign(const struct decimal *d)
{
    if (d->count == 0) {
        return 0;
    }
    return d->is_negative ? -1 : 1;
}

int json_number_compare(struct bytes a, struct bytes b)
{
    struct decimal x = decimal_of(a), y = decimal_of(b);

    if (sign(&x) != sign(&y) || sign(&x) == 0) {
        return sign(&x) - sign(&y);
    }
    if (x.magnitude != y.magnitude) {
        return x.magnitude > y.magnitude ? sign(&x) : -sign(&x);
    }
    for (int64_t i = 0; i < MAX(x.count, y.count); i++) {
        if (digit(&x, i) != digit(&y, i)) {
            return (digit(&x, i) - digit(&y, i)) * sign(&x);
        }
    }
    return 0;
}

static bool is_whole(const struct decimal *d)
{
    return d->count == 0 || d->magnitude >= d->count;
}

bool json_number_is_whole(struct bytes text)
{
    struct decimal d = decimal_of(text);

    return is_whole(&d);
}

bool json_number_to_magnitude(struct bytes text, uint64_t *magnitude, bool *is_negative)
{
    struct decimal d = decimal_of(text);

    *magnitude = 0;
    *is_negative = sign(&d) < 0;
    for (int64_t i = 0; d.count > 0 && i < d.magnitude; i++) {
        if (*magnitude > (UINT64_MAX - digit(&d, i)) / 10) {
            return false;
        }
        *magnitude = *magnitude * 10 + digit(&d, i);
    }
    return is_whole(&d);
}

double json_number_to_double(struct bytes text)
{
    struct decimal d = decimal_of(text);
    char copy[ROUNDING_DIGITS_MAX + DOUBLE_TEXT_BYTES] = "-0.";
    size_t len = strlen(copy);

    for (int64_t i = 0; i < MIN(d.count, ROUNDING_DIGITS_MAX); i++) {
        copy[len++] = (char)('0' + digit(&d, i));
    }
    (void)snprintf(copy + len, sizeof(copy) - len, "%de%" PRId64, d.count > ROUNDING_DIGITS_MAX,
                   d.magnitude);
    return strtod(copy + !d.is_negative, NULL);
}

bool json_number_can_divide(struct bytes divisor)
{
    struct decimal d = decimal_of(divisor);

    return d.count > 0 && d.count <= DIVISOR_DIGITS_MAX;
}

bool json_number_is_multiple(struct bytes text, struct bytes divisor)
{
    struct decimal x = decimal_of(text), y = decimal_of(divisor);
    /* The quotient is X / Y times ten to the power of `zeros`, where X and Y are the digits as integers. */
    int64_t zeros = (x.magnitude - x.count) - (y.magnitude - y.count);
    uint64_t modulus = 0, remainder = 0;

    if (x.count == 0 || zeros < 0) { /* X does not end in zero */
        return x.count == 0;
    }
    for (int64_t i = 0; i < y.count; i++) {
        modulus = modulus * 10 + digit(&y, i);
    }
    ASSERT(modulus > 0 && y.count <= DIVISOR_DIGITS_MAX);
    for (int64_t i = 0; i < x.count + MIN(zeros, DIVISOR_FACTORS_MAX); i++) {
        remainder = (remainder * 10 + digit(&x, i)) % modulus;
    }
    return remainder == 0;
}

/* Appends `count` digits with a decimal point after the first `point` of them, which may be zero or negative. */
static enum err add_digits(struct buf *out, const struct decimal *d, int64_t count, int64_t point)
{
    for (int64_t i = MIN(point - 1, 0); i < count; i++) {
        if (i == point) {
            TRY(buf_add_u8(out, '.'));
        }
        TRY(buf_add_u8(out, (uint8_t)('0' + digit(d, i))));
    }
    return OK;
}

enum err json_number_add_java_double(struct buf *out, struct bytes text)
{
    enum { PLAIN_MAGNITUDE_MIN = -2, PLAIN_MAGNITUDE_MAX = 7 };
    double value = json_number_to_double(text);
    char shortest[DOUBLE_TEXT_BYTES];

    if (isinf(value)) {
        return json_text_add_double(out, value);
    }
    /* Java prints at least two digits, which shows in the smallest values: 4.9E-324. */
    int digits = json_text_double_digits(value);
    int len = snprintf(shortest, sizeof(shortest), "%.*e", MAX(digits - 1, 1), value);
    ASSERT(len < DOUBLE_TEXT_BYTES);
    struct decimal d = decimal_of(bytes_of(shortest));

    TRY(buf_add(out, d.is_negative ? BYTES("-") : BYTES("")));
    if (d.count == 0) {
        return buf_add(out, BYTES("0.0"));
    }
    if (d.magnitude >= PLAIN_MAGNITUDE_MIN && d.magnitude <= PLAIN_MAGNITUDE_MAX) {
        return add_digits(out, &d, MAX(d.count, d.magnitude + 1), d.magnitude);
    }
    TRY(add_digits(out, &d, MAX(d.count, 2), 1));
    return buf_add_format(out, "E%" PRId64, d.magnitude - 1);
}

enum err json_number_add_java_decimal(struct buf *out, struct bytes text)
{
    enum { PLAIN_MAGNITUDE_MIN = -5 };
    struct decimal d = decimal_of(text);
    int64_t count = MAX(d.written_count, 1), magnitude = d.magnitude + (d.count == 0);

    TRY(buf_add(out, sign(&d) < 0 ? BYTES("-") : BYTES("")));
    if (magnitude <= count && magnitude >= PLAIN_MAGNITUDE_MIN) {
        return add_digits(out, &d, count, magnitude);
    }
    TRY(add_digits(out, &d, count, 1));
    return buf_add_format(out, "E%+" PRId64, magnitude - 1);
}

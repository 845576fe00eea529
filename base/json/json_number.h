/* base/json/json_number.h: exact arithmetic on the source text of JSON numbers.
 *
 * Every text must be that of a number in a json_tree. Nothing allocates, and the time is linear in the length of the text.
 */
#pragma once

#include "base/bytes.h"

enum { JSON_NUMBER_BYTES_MAX = 1000, JSON_NUMBER_EXPONENT_DIGITS_MAX = 9 };

/* Negative, zero or positive as a is less than, equal to or greater than b. */
int json_number_compare(struct bytes a, struct bytes b);
/* True if the value has no fractional part. */
bool json_number_is_whole(struct bytes text);
/* Returns false if the value is not whole, or its magnitude does not fit. */
bool json_number_to_magnitude(struct bytes text, uint64_t *magnitude, bool *is_negative);
double json_number_to_double(struct bytes text);

/* True if the number is not zero and has at most 18 significant digits. */
bool json_number_can_divide(struct bytes divisor);
/* True if text / divisor is whole. The divisor must pass json_number_can_divide(). */
bool json_number_is_multiple(struct bytes text, struct bytes divisor);

/* Append the number as Java's Double.toString() and BigDecimal.toString() print it. */
enum err json_number_add_java_double(struct buf *out, struct bytes text);
enum err json_number_add_java_decimal(struct buf *out, struct bytes text);

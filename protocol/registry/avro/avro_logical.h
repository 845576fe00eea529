/* protocol/registry/avro/avro_logical.h: logical types, and the notations in which people read them. */
#pragma once

#include "protocol/registry/avro/avro_schema.h"

enum {
    AVRO_DECIMAL_DIGITS_MAX =
        150, /* the limit on the digits, and on the scale, of a decimal that is shown as a number */
    AVRO_DECIMAL_BYTES_MAX = 64, /* enough for a decimal's maximum number of digits and its sign */
};

struct avro_logical_text {
    char text[AVRO_DECIMAL_DIGITS_MAX + sizeof("-0.")];
};

/* Sets `logical`, `precision` and `scale` from the type's properties. An invalid logical type is ignored, as Avro specifies. */
void avro_logical_recognize(struct avro_type *t);

/* Formats a date, time or timestamp as in RFC 3339. Null if it is outside of a day, or of the years 0 to 9999. */
struct bytes avro_time_format(const struct avro_type *t, int64_t value,
                              struct avro_logical_text *out);
/* Returns false if the text is invalid, is out of range, or has more precision than the type. */
bool avro_time_parse(const struct avro_type *t, struct bytes text, int64_t *out);
/* Returns an example of a valid value, for error messages. */
const char *avro_time_example(const struct avro_type *t);

/* avro_decimal.c: formats a big-endian two's complement value as a JSON number. Null if it is empty or has too many digits. */
struct bytes avro_decimal_format(const struct avro_type *t, struct bytes value,
                                 struct avro_logical_text *out);
/* Converts a JSON number's text to the shortest big-endian two's complement value, in `out`. Null if the type
 * cannot hold the number exactly. */
struct bytes avro_decimal_parse(const struct avro_type *t, struct bytes number,
                                uint8_t out[AVRO_DECIMAL_BYTES_MAX]);

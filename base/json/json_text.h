/* base/json/json_text.h: writes JSON strings and numbers (RFC 8259).
 *
 * The output is valid JSON and valid UTF-8 whatever the input is: bytes that are not UTF-8 become U+FFFD. The functions that
 * append fail only as buf_add() does, and may then have written a part.
 */
#pragma once

#include "base/bytes.h"

/* How control characters are escaped. The styles differ only in notation. */
enum json_text_style {
    JSON_TEXT_USUAL,   /* \n and \t; other control characters and DEL in the form \u001f */
    JSON_TEXT_NUMERIC, /* all control characters and DEL in the form \u001f */
    JSON_TEXT_JACKSON, /* as Java's Jackson: \b \f \n \r \t; the others as \u001F; DEL unescaped */
};

/* Appends a quoted string in the usual style. */
enum err json_text_add_string(struct buf *out, struct bytes text);
enum err json_text_add_styled(struct buf *out, struct bytes text, enum json_text_style style);

/* Append the shortest decimal that reads back as the same value: 0.1, 3, 1e+30. JSON has no numbers that are not finite, so those
 * become the strings "NaN", "Infinity" and "-Infinity". */
enum err json_text_add_double(struct buf *out, double value);
enum err json_text_add_float(struct buf *out, float value);
/* Returns the number of significant digits that json_text_add_double() would write. The value must be finite. */
int json_text_double_digits(double value);

/* Escapes a string piece by piece, for callers that truncate it or write it to a stream. They add the quotes. */
struct json_text_escaper {
    struct bytes rest; /* not yet escaped; borrowed */
    enum json_text_style style;
    char escape[sizeof("\\u0000")];
};

/* Returns the next piece: one escape sequence, or a run of characters that need no escaping. A run ends at the latest at the first
 * character boundary at or after `run_bytes`. e->rest must not be empty, and `run_bytes` must not be 0. The result is valid until
 * the next call. */
struct bytes json_text_next(struct json_text_escaper *e, size_t run_bytes);

/* Returns how many leading bytes are printable ASCII other than a quote or a backslash. They stand for themselves in a string. */
size_t json_text_plain_prefix(struct bytes text);

/* base/json/json_out.h: writes a JSON document, and keeps the first error for one check at the end.
 *
 *     struct json_out o = {.buf = &body};
 *
 *     json_out_open(&o, NULL, '{');
 *     json_out_string_member(&o, "topic", topic);
 *     json_out_open(&o, "partitions", '[');
 *     json_out_int_member(&o, NULL, 0);
 *     json_out_close(&o, ']');
 *     json_out_close(&o, '}');
 *     return o.err;
 *
 * The last byte of the output decides whether a comma is needed. So nesting has no limit, and a new writer can continue a buffer
 * that other code has begun. Nothing is written after an error.
 */
#pragma once

#include "base/json/json_text.h"

struct json_out {
    struct buf *buf; /* the output; if NULL, the output goes to write(stream, text) */
    enum err err;
    enum json_text_style style;
    bool omits_empty; /* named string and raw members with an empty value are left out */
    bool is_spaced;   /* a space follows each comma and colon */
    enum err (*write)(void *stream, struct bytes text);
    void *stream;
    uint8_t last; /* private: the last byte that went to the stream */
};

/* Returns a writer that imitates Java's Jackson as a schema registry configures it: Jackson's escapes, and no empty members. */
struct json_out json_out_jackson(struct buf *buf);

/* ---- Members. Each function writes a comma if one is needed, the name, and the value. ----
 *
 * `name` is not escaped. Pass NULL for an item of an array, for the top-level value, and after json_out_escaped_key(). */

/* Begins an object with '{' or an array with '['. */
void json_out_open(struct json_out *o, const char *name, char bracket);
void json_out_close(struct json_out *o, char bracket);
/* Writes a null text as "". */
void json_out_string_member(struct json_out *o, const char *name, struct bytes text);
/* Writes a null text as null. */
void json_out_nullable_member(struct json_out *o, const char *name, struct bytes text);
void json_out_int_member(struct json_out *o, const char *name, int64_t value);
void json_out_bool_member(struct json_out *o, const char *name, bool value);
void json_out_null_member(struct json_out *o, const char *name);
/* `text` is JSON already. */
void json_out_raw_member(struct json_out *o, const char *name, struct bytes text);
/* Writes a number in a chosen notation, such as "%.3f". The result is not escaped. ERR_LIMIT if it has 512 bytes or more. */
void json_out_format_member(struct json_out *o, const char *name, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* ---- Parts of a member ---- */

/* Writes a comma, unless the output is empty or ends with an opening bracket, a separator or white space. */
void json_out_next(struct json_out *o);
/* Writes the comma and the name. The caller then writes the value. */
void json_out_key(struct json_out *o, const char *name);
/* Like json_out_key(), for a name that may need escapes. */
void json_out_escaped_key(struct json_out *o, struct bytes name);

/* These functions write a value without a comma. */
void json_out_string(struct json_out *o, struct bytes text);
void json_out_int(struct json_out *o, int64_t value);
/* Ends the string at the first character boundary after `bytes_max` bytes of output, which include the opening quote. Returns
 * true if a part of the text was left out. */
bool json_out_truncated_string(struct json_out *o, struct bytes text, size_t bytes_max);

/* These functions write their argument unchanged. */
void json_out_raw(struct json_out *o, struct bytes text);
void json_out_text(struct json_out *o, const char *text);
/* Records the result of other code that appended to o->buf, such as json_tree_print(). */
void json_out_check(struct json_out *o, enum err e);

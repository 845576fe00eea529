/* base/json/json_out.c: JSON output to a buffer or a stream.
 *
 * The last byte of the output tells whether a comma is needed, so no state is kept per level.
 */
#include "base/json/json_out.h"

#include <stdarg.h>
#include <stdio.h>

enum { FORMAT_BYTES = 512 };

struct json_out json_out_jackson(struct buf *buf)
{
    return (struct json_out){.buf = buf, .style = JSON_TEXT_JACKSON, .omits_empty = true};
}

void json_out_check(struct json_out *o, enum err e)
{
    o->err = o->err == OK ? e : o->err;
}

void json_out_raw(struct json_out *o, struct bytes text)
{
    if (o->err == OK && text.len > 0) {
        o->last = text.at[text.len - 1];
        o->err = o->buf != NULL ? buf_add(o->buf, text) : o->write(o->stream, text);
    }
}

void json_out_text(struct json_out *o, const char *text)
{
    json_out_raw(o, bytes_of(text));
}

bool json_out_truncated_string(struct json_out *o, struct bytes text, size_t bytes_max)
{
    struct json_text_escaper e = {.rest = text, .style = o->style};

    json_out_raw(o, BYTES("\""));
    for (size_t written = 1; e.rest.len > 0 && written < bytes_max && o->err == OK;) {
        struct bytes piece = json_text_next(&e, bytes_max - written);

        json_out_raw(o, piece);
        written += piece.len;
    }
    json_out_raw(o, BYTES("\""));
    return e.rest.len > 0;
}

void json_out_string(struct json_out *o, struct bytes text)
{
    if (o->buf == NULL) {
        (void)json_out_truncated_string(o, text, SIZE_MAX);
    } else if (o->err == OK) {
        o->err = json_text_add_styled(o->buf, text, o->style);
    }
}

void json_out_int(struct json_out *o, int64_t value)
{
    char text[sizeof("-9223372036854775808")];
    size_t start = sizeof(text);
    uint64_t rest = value < 0 ? -(uint64_t)value : (uint64_t)value;

    /* snprintf() would take a third of the time that printing a small record needs. */
    do {
        text[--start] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (value < 0) {
        text[--start] = '-';
    }
    json_out_raw(o, (struct bytes){(const uint8_t *)text + start, sizeof(text) - start});
}

void json_out_next(struct json_out *o)
{
    uint8_t last = o->last;

    if (o->buf != NULL) {
        last = o->buf->len > 0 ? o->buf->at[o->buf->len - 1] : 0;
    }
    if (last > ' ' && last != '[' && last != '{' && last != ':' && last != ',') {
        json_out_raw(o, o->is_spaced ? BYTES(", ") : BYTES(","));
    }
}

void json_out_key(struct json_out *o, const char *name)
{
    json_out_next(o);
    if (name != NULL) {
        json_out_raw(o, BYTES("\""));
        json_out_text(o, name);
        json_out_raw(o, o->is_spaced ? BYTES("\": ") : BYTES("\":"));
    }
}

void json_out_escaped_key(struct json_out *o, struct bytes name)
{
    json_out_next(o);
    json_out_string(o, name);
    json_out_raw(o, o->is_spaced ? BYTES(": ") : BYTES(":"));
}

void json_out_open(struct json_out *o, const char *name, char bracket)
{
    ASSERT(bracket == '{' || bracket == '[');
    json_out_raw_member(o, name, bracket == '{' ? BYTES("{") : BYTES("["));
}

void json_out_close(struct json_out *o, char bracket)
{
    ASSERT(bracket == '}' || bracket == ']');
    json_out_raw(o, bracket == '}' ? BYTES("}") : BYTES("]"));
}

static bool is_omitted(const struct json_out *o, const char *name, struct bytes value)
{
    return o->omits_empty && name != NULL && value.len == 0;
}

void json_out_string_member(struct json_out *o, const char *name, struct bytes text)
{
    if (!is_omitted(o, name, text)) {
        json_out_key(o, name);
        json_out_string(o, text);
    }
}

void json_out_raw_member(struct json_out *o, const char *name, struct bytes text)
{
    if (!is_omitted(o, name, text)) {
        json_out_key(o, name);
        json_out_raw(o, text);
    }
}

void json_out_nullable_member(struct json_out *o, const char *name, struct bytes text)
{
    if (text.at == NULL) {
        json_out_null_member(o, name);
    } else {
        json_out_string_member(o, name, text);
    }
}

void json_out_int_member(struct json_out *o, const char *name, int64_t value)
{
    json_out_key(o, name);
    json_out_int(o, value);
}

void json_out_bool_member(struct json_out *o, const char *name, bool value)
{
    json_out_raw_member(o, name, value ? BYTES("true") : BYTES("false"));
}

void json_out_null_member(struct json_out *o, const char *name)
{
    json_out_raw_member(o, name, BYTES("null"));
}

void json_out_format_member(struct json_out *o, const char *name, const char *format, ...)
{
    char text[FORMAT_BYTES];
    va_list args;

    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (len >= FORMAT_BYTES) {
        json_out_check(o, fail(ERR_LIMIT, "a formatted JSON value of %d bytes is too long", len));
    }
    json_out_raw_member(o, name, bytes_of(text));
}

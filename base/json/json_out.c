/* base/json/json_out.c: JSON output with a sticky error.
 *
 * The last byte of the buffer tells whether a comma is needed, so no state is kept per level.
 */
#include "base/json/json_out.h"

#include "base/json/json_text.h"

void json_out_raw(struct json_out *o, struct bytes text)
{
    if (o->err == OK) {
        o->err = buf_add(o->buf, text);
    }
}

void json_out_text(struct json_out *o, const char *text)
{
    json_out_raw(o, bytes_of(text));
}

void json_out_string(struct json_out *o, struct bytes text)
{
    if (o->err == OK) {
        o->err = json_text_add_styled(o->buf, text, JSON_TEXT_JACKSON);
    }
}

void json_out_int(struct json_out *o, int64_t value)
{
    if (o->err == OK) {
        o->err = buf_add_format(o->buf, "%" PRId64, value);
    }
}

void json_out_next(struct json_out *o)
{
    uint8_t last = o->buf->len > 0 ? o->buf->at[o->buf->len - 1] : '[';

    if (last != '[' && last != '{') {
        json_out_text(o, ",");
    }
}

void json_out_key(struct json_out *o, const char *name)
{
    json_out_next(o);
    json_out_text(o, "\"");
    json_out_text(o, name);
    json_out_text(o, "\":");
}

void json_out_string_member(struct json_out *o, const char *name, struct bytes text)
{
    if (text.len > 0) {
        json_out_key(o, name);
        json_out_string(o, text);
    }
}

void json_out_raw_member(struct json_out *o, const char *name, struct bytes text)
{
    if (text.len > 0) {
        json_out_key(o, name);
        json_out_raw(o, text);
    }
}

void json_out_int_member(struct json_out *o, const char *name, int64_t value)
{
    json_out_key(o, name);
    json_out_int(o, value);
}

/* base/json/json_out.h: appends JSON to a buffer, and keeps the first error for one check at the end. */
#pragma once

#include "base/bytes.h"

struct json_out {
    struct buf *buf;
    enum err err;
};

void json_out_raw(struct json_out *o, struct bytes text);
void json_out_text(struct json_out *o, const char *text);
void json_out_string(struct json_out *o, struct bytes text);
void json_out_int(struct json_out *o, int64_t value);

/* Appends a comma, unless this is the first item or member. */
void json_out_next(struct json_out *o);
/* Begins a member. `name` needs no escaping. */
void json_out_key(struct json_out *o, const char *name);
/* These append a whole member, or nothing if `text` is empty. Old clients fail on empty and null fields. */
void json_out_string_member(struct json_out *o, const char *name, struct bytes text);
void json_out_raw_member(struct json_out *o, const char *name, struct bytes text);
void json_out_int_member(struct json_out *o, const char *name, int64_t value);

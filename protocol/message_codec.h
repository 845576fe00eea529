/* protocol/message_codec.h: what the table-driven reader and writer share with the generated ones (generate/emit_codecs.py).
 *
 * A generated function handles the numbers of one struct in straight-line code, and passes its other fields to the functions below.
 */
#pragma once

#include "protocol/message_internal.h"

struct reading {
    struct wire_reader *r;
    struct arena *arena;
    size_t budget; /* bytes of arena that this message may still take */
    int16_t version;
    bool flexible;
    bool keep_unknown;
};

struct writing {
    struct wire_writer *w;     /* NULL: only count */
    struct message_gaps *gaps; /* NULL: records are copied */
    size_t position;           /* bytes written or counted so far, without gaps */
    int32_t gap_count;
    int16_t version;
    bool flexible;
    bool leave_gaps;
};

/* `at` points to the field. */
void message_read_field(struct reading *c, const struct field_info *f, void *at);
void message_write_field(struct writing *c, const struct field_info *f, const void *at);
/* `at` points to the struct. */
void message_read_tags(struct reading *c, const struct struct_info *s, uint8_t *at);
void message_write_tags(struct writing *c, const struct struct_info *s, const uint8_t *at);

/* Takes an empty list of tagged fields. Returns false if anything else follows. */
static inline bool reading_skip_no_tags(struct reading *c)
{
    bool is_empty = c->r->err == OK && c->r->at < c->r->end && *c->r->at == 0;

    if (is_empty) {
        c->r->at++;
    }
    return is_empty;
}

/* Counts `bytes`, and returns where to store them. Returns NULL if the writer only counts. */
static inline uint8_t *writing_room(struct writing *c, size_t bytes)
{
    c->position += bytes;
    return c->w == NULL ? NULL : wire_room(c->w, bytes);
}

/* Writes an array or a field of bytes that is empty or null. */
static inline void writing_put_empty(struct writing *c, bool is_null)
{
    uint8_t *to = writing_room(c, c->flexible ? 1 : sizeof(uint32_t));

    if (to != NULL && c->flexible) {
        *to = is_null ? 0 : 1;
    } else if (to != NULL) {
        wire_store_u32(to, is_null ? UINT32_MAX : 0);
    }
}

static inline void writing_note_error(const struct writing *c, int16_t code)
{
    if (code != 0 && c->gaps != NULL && c->gaps->on_error != NULL) {
        c->gaps->on_error(c->gaps->context, code);
    }
}

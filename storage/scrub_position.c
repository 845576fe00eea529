/* storage/scrub_position.c: reads and writes the scrubber's position.
 *
 * BYTES    u8 version, 16 bytes topic id, i32 partition; the segment's i64 base, i64 end and u32 generation; u64 file position,
 *          i64 offset; u32 CRC of all that.
 */
#include "storage/scrub_position.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { VERSION = 1, BODY_BYTES = 57, FILE_BYTES = BODY_BYTES + 4, NAME_BYTES = 24 };

static const char *name_of(const struct store *s, char out[NAME_BYTES])
{
    (void)snprintf(out, NAME_BYTES, "scrub-%d", s->config.core);
    return out;
}

void scrub_position_save(const struct store *s, const struct scrub_cursor *at)
{
    uint8_t memory[FILE_BYTES];
    char name[NAME_BYTES];
    struct wire_writer w = wire_writer_of(memory, sizeof(memory));

    wire_put_u8(&w, VERSION);
    wire_put_uuid(&w, at->key.topic_id);
    wire_put_i32(&w, at->key.partition);
    wire_put_u64(&w, (uint64_t)at->segment.base);
    wire_put_u64(&w, (uint64_t)at->segment.end);
    wire_put_u32(&w, at->segment.generation);
    wire_put_u64(&w, at->position);
    wire_put_u64(&w, (uint64_t)at->offset);
    wire_put_u32(&w, crc32c(0, (struct bytes){memory, BODY_BYTES}));
    (void)small_file_write(s->env, s->data_dir, name_of(s, name),
                           (struct bytes){memory, sizeof(memory)});
}

bool scrub_position_load(const struct store *s, struct scrub_cursor *out)
{
    uint8_t memory[FILE_BYTES];
    char name[NAME_BYTES];
    struct scrub_cursor at = {.is_resumed = true};
    size_t len = 0;

    if (small_file_read(s->env, s->data_dir, name_of(s, name), memory, sizeof(memory), &len) !=
            OK ||
        len != sizeof(memory)) {
        return false;
    }
    struct wire_reader r = wire_reader_of((struct bytes){memory, len});
    uint8_t version = wire_u8(&r);

    at.key.topic_id = wire_uuid(&r);
    at.key.partition = wire_i32(&r);
    at.segment.base = wire_i64(&r);
    at.segment.end = wire_i64(&r);
    at.segment.generation = wire_u32(&r);
    at.position = wire_u64(&r);
    at.offset = wire_i64(&r);
    if (version != VERSION || wire_u32(&r) != crc32c(0, (struct bytes){memory, BODY_BYTES})) {
        return false;
    }
    *out = at;
    return true;
}

/* tools/records/share_state_text.c: decodes the format of broker/maps/durable_map_table.h.
 *
 * An entry's key encodes its kind (broker/queues/share_format.c). Its value is shown as bytes.
 */
#include "tools/records/share_state_text.h"

#include "protocol/wire.h"

enum { TYPE_PARTITION = 0x5700, TYPE_GROUP = 0x5701, TYPE_ENTRY = 0x5702, ENTRY_KIND_SHIFT = 62 };

static struct bytes partition_text(struct arena *arena, struct wire_reader *key)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(wire_uuid(key), id);
    return arena_format(arena, "topic id %s, partition %d", id, wire_i32(key));
}

static struct bytes session_text(struct arena *arena, struct wire_reader *value)
{
    uint64_t id = wire_u64(value), sequence = wire_u64(value);
    int32_t leader_epoch = wire_i32(value);
    int64_t image_version = wire_i64(value);
    int32_t log_epoch = wire_i32(value);

    return arena_format(arena,
                        "session %016" PRIx64 ", write %" PRIu64
                        ", leader epoch %d, metadata version %" PRId64
                        ", log epoch %d, log end %" PRId64,
                        id, sequence, leader_epoch, image_version, log_epoch, wire_i64(value));
}

static struct bytes entry_text(struct arena *arena, struct wire_reader *key)
{
    enum { KIND_KEY = 2, KIND_HEAD = 3 };
    uint64_t group = wire_u64(key), entry = wire_u64(key);
    uint64_t kind = entry >> ENTRY_KIND_SHIFT, number = entry - (kind << ENTRY_KIND_SHIFT);

    if (kind == KIND_HEAD) {
        return arena_format(arena, "group id %016" PRIx64 ", head", group);
    }
    return arena_format(arena, "group id %016" PRIx64 ", %s %" PRIu64, group,
                        kind == KIND_KEY ? "key hash" : "offset", number);
}

enum err share_state_text(struct arena *arena, const struct record *r, struct record_text *out)
{
    struct wire_reader key = wire_reader_of(r->key.at == NULL ? BYTES("") : r->key);
    struct wire_reader value = wire_reader_of(r->value.at == NULL ? BYTES("") : r->value);
    struct record_text text = {0};
    uint16_t type = wire_u16(&key);
    bool is_known = type == TYPE_ENTRY || wire_u16(&value) == 0; /* the value's version */

    if (type == TYPE_PARTITION) {
        text = (struct record_text){BYTES("share partition"), partition_text(arena, &key),
                                    session_text(arena, &value)};
    } else if (type == TYPE_GROUP) {
        struct bytes partition = partition_text(arena, &key), name;

        TRY(record_text_escape(arena, wire_bytes(&key, wire_left(&key)), &name));
        text = (struct record_text){
            BYTES("share group"),
            arena_format(arena, "%.*s, group %.*s", BYTES_ARG(partition), BYTES_ARG(name)),
            arena_format(arena, "group id %016" PRIx64, wire_u64(&value))};
    } else if (type == TYPE_ENTRY) {
        text = (struct record_text){.type = BYTES("share entry"), .key = entry_text(arena, &key)};
        TRY(record_text_escape(arena, r->value, &text.value));
    }
    if (arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory for the text of a record");
    }
    if (text.type.at == NULL || key.err != OK || wire_left(&key) > 0 ||
        (r->value.at != NULL && (!is_known || value.err != OK))) {
        return ERR_MALFORMED;
    }
    text.value = r->value.at == NULL ? BYTES_NULL : text.value;
    *out = text;
    return OK;
}

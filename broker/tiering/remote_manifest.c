/* broker/tiering/remote_manifest.c: the manifest's format. Numbers are big-endian, and a string has a u32 length.
 *
 *     "WMAN", version u32, topic id, partition i32, revision i64, struct remote_range, folder id i32, partition count i32,
 *     replica count i32, cluster id, topic name, a key and a value for each setting, CRC-32C of all that u32
 *
 * Version 2 has closed_end i64 after the replica count. It is written only if that is known.
 * Version 3 always has closed_end, and then a string with these fields for each producer's last batches:
 *
 *     producer id i64, base offset i64, base sequence i32, last offset delta i32, epoch i16
 *
 * If producers are left out, a last entry has their bounds (storage/producers/forgotten.h): id_max, timestamp_max, has_copies, 0, -1.
 */
#include "broker/tiering/remote_manifest.h"

#include "base/crc32c.h"
#include "protocol/wire.h"

enum {
    MAGIC = 0x574d414e,
    VERSION = 1,
    CLOSED_END_VERSION = 2,
    PRODUCERS_VERSION = 3,
    BATCH_BYTES = 26,
    HEAD_BYTES = 48 + REMOTE_RANGE_BYTES,
    CRC_BYTES = 4,
    CONFIGS_MAX = 256,
};

void remote_range_put(struct wire_writer *w, const struct remote_range *range)
{
    wire_put_u64(w, (uint64_t)range->start);
    wire_put_u64(w, (uint64_t)range->end);
    wire_put_u64(w, (uint64_t)range->enabled_end);
    wire_put_u64(w, (uint64_t)range->producer_id_max);
    wire_put_u32(w, range->last_id);
    wire_put_u32(w, range->history);
}

bool remote_range_read(struct wire_reader *r, struct remote_range *out)
{
    out->start = wire_i64(r);
    out->end = wire_i64(r);
    out->enabled_end = wire_i64(r);
    out->producer_id_max = wire_i64(r);
    out->last_id = wire_u32(r);
    out->history = wire_u32(r);
    out->closed_end = 0;
    return r->err == OK && out->start >= 0 && out->start <= out->end;
}

/* The throttles name brokers of this cluster, and can be long. */
static bool is_kept(const struct image_config *c)
{
    return !bytes_equal(c->key, BYTES("leader.replication.throttled.replicas")) &&
           !bytes_equal(c->key, BYTES("follower.replication.throttled.replicas"));
}

uint32_t remote_manifest_topic_crc(const struct image_topic *topic)
{
    uint32_t crc = (uint32_t)topic->partition_count;

    for (int32_t i = 0; i < topic->config_count; i++) {
        if (is_kept(&topic->configs[i])) {
            crc = crc32c(crc32c(crc, topic->configs[i].key), topic->configs[i].value);
        }
    }
    return crc == 0 ? 1 : crc;
}

static enum err add_u32(struct buf *out, uint32_t value)
{
    uint8_t at[sizeof(value)];

    wire_store_u32(at, value);
    return buf_add(out, (struct bytes){at, sizeof(at)});
}

static enum err add_string(struct buf *out, struct bytes text)
{
    TRY(add_u32(out, (uint32_t)text.len));
    return buf_add(out, text);
}

enum err remote_manifest_write(const struct remote_manifest *m, struct buf *out)
{
    uint8_t head[HEAD_BYTES + sizeof(int64_t)];
    struct wire_writer w = wire_writer_of(head, sizeof(head));
    size_t from = out->len;
    uint32_t version = m->producers.at != NULL    ? PRODUCERS_VERSION
                       : m->range.closed_end != 0 ? CLOSED_END_VERSION
                                                  : VERSION;

    wire_put_u32(&w, MAGIC);
    wire_put_u32(&w, version);
    wire_put_uuid(&w, m->topic_id);
    wire_put_i32(&w, m->partition);
    wire_put_u64(&w, (uint64_t)m->revision);
    remote_range_put(&w, &m->range);
    wire_put_i32(&w, m->folder_id);
    wire_put_i32(&w, m->partition_count);
    wire_put_i32(&w, m->replica_count);
    if (version >= CLOSED_END_VERSION) {
        wire_put_u64(&w, (uint64_t)m->range.closed_end);
    }
    TRY(buf_add(out, (struct bytes){head, (size_t)(w.at - head)}));
    TRY(version >= PRODUCERS_VERSION ? add_string(out, m->producers) : OK);
    TRY(add_string(out, m->cluster_id));
    TRY(add_string(out, m->topic_name));
    for (int32_t i = 0; i < m->config_count; i++) {
        if (is_kept(&m->configs[i])) {
            TRY(add_string(out, m->configs[i].key));
            TRY(add_string(out, m->configs[i].value));
        }
    }
    return add_u32(out, crc32c(0, (struct bytes){out->at + from, out->len - from}));
}

static struct bytes read_string(struct wire_reader *r)
{
    return wire_bytes(r, wire_u32(r));
}

enum err remote_manifest_parse(struct bytes in, struct arena *arena, struct remote_manifest *out)
{
    if (in.len < HEAD_BYTES + CRC_BYTES || wire_load_u32(in.at) != MAGIC ||
        crc32c(0, bytes_slice(in, 0, in.len - CRC_BYTES)) !=
            wire_load_u32(in.at + in.len - CRC_BYTES)) {
        return fail(ERR_CORRUPT, "the manifest has a wrong checksum");
    }
    struct wire_reader r = wire_reader_of(bytes_slice(in, 0, in.len - CRC_BYTES));

    (void)wire_u32(&r);
    uint32_t version = wire_u32(&r);

    if (version < VERSION || version > PRODUCERS_VERSION) {
        return fail(ERR_UNSUPPORTED, "the manifest was written by a newer version of Weir");
    }
    struct image_config *configs = ARENA_ARRAY(arena, struct image_config, CONFIGS_MAX);

    if (configs == NULL) {
        return fail(ERR_NOMEM, "out of memory for a manifest");
    }
    *out = (struct remote_manifest){.topic_id = wire_uuid(&r), .configs = configs};
    out->partition = wire_i32(&r);
    out->revision = wire_i64(&r);
    bool is_valid = remote_range_read(&r, &out->range);

    out->folder_id = wire_i32(&r);
    out->partition_count = wire_i32(&r);
    out->replica_count = wire_i32(&r);
    if (version >= CLOSED_END_VERSION) {
        out->range.closed_end = wire_i64(&r);
        is_valid =
            is_valid && out->range.closed_end >= 0 && out->range.closed_end <= out->range.end;
    }
    out->producers = version >= PRODUCERS_VERSION ? read_string(&r) : BYTES_NULL;
    out->cluster_id = read_string(&r);
    out->topic_name = read_string(&r);
    for (; r.err == OK && wire_left(&r) > 0 && out->config_count < CONFIGS_MAX;
         out->config_count++) {
        configs[out->config_count].key = read_string(&r);
        configs[out->config_count].value = read_string(&r);
    }
    if (!is_valid || r.err != OK || wire_left(&r) > 0 || out->partition < 0 ||
        out->partition >= out->partition_count || out->replica_count < 1) {
        return fail(ERR_CORRUPT, "the manifest is malformed");
    }
    return OK;
}

enum err remote_manifest_encode_producers(const struct producers *p, int64_t end, struct buf *out)
{
    _Static_assert(BATCH_BYTES <= sizeof(struct producer_batch), "batches are encoded in place");
    struct forgotten omitted;

    buf_reset(out);
    TRY(producers_last_batches(p, end, REMOTE_MANIFEST_BATCHES_MAX, out, &omitted));
    if (omitted.end > 0) {
        const struct producer_batch bounds = {omitted.id_max, omitted.timestamp_max,
                                              omitted.has_copies, 0, -1};

        TRY(buf_add(out, (struct bytes){(const uint8_t *)&bounds, sizeof(bounds)}));
    }
    size_t count = out->len / sizeof(struct producer_batch);

    for (size_t i = 0; i < count; i++) {
        struct wire_writer w = wire_writer_of(out->at + i * BATCH_BYTES, BATCH_BYTES);
        struct producer_batch b;

        memcpy(&b, out->at + i * sizeof(b), sizeof(b));
        wire_put_u64(&w, (uint64_t)b.producer_id);
        wire_put_u64(&w, (uint64_t)b.base_offset);
        wire_put_i32(&w, b.base_sequence);
        wire_put_i32(&w, b.last_offset_delta);
        wire_put_u16(&w, (uint16_t)b.epoch);
    }
    out->len = count * BATCH_BYTES;
    return OK;
}

bool remote_manifest_next_batch(struct bytes *rest, struct producer_batch *out)
{
    if (rest->len < BATCH_BYTES) {
        return false;
    }
    struct wire_reader r = wire_reader_of(*rest);

    out->producer_id = wire_i64(&r);
    out->base_offset = wire_i64(&r);
    out->base_sequence = wire_i32(&r);
    out->last_offset_delta = wire_i32(&r);
    out->epoch = wire_i16(&r);
    *rest = bytes_slice(*rest, BATCH_BYTES, rest->len);
    return true;
}

struct forgotten remote_manifest_omitted(const struct remote_manifest *m)
{
    struct producer_batch b;

    for (struct bytes rest = m->producers; remote_manifest_next_batch(&rest, &b);) {
        if (b.epoch < 0) {
            return (struct forgotten){.end = m->range.end,
                                      .id_max = b.producer_id,
                                      .timestamp_max = b.base_offset,
                                      .has_copies = b.base_sequence != 0};
        }
    }
    return (struct forgotten){0};
}

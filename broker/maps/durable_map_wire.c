/* broker/maps/durable_map_wire.c: encodes and decodes the messages of a durable map. The layout is in the header.
 *
 * The whole message is validated when it is parsed, so that a write is never applied in part.
 */
#include "broker/maps/durable_map_wire.h"

#include "protocol/wire.h"

static bool has_key(enum durable_map_change_kind kind)
{
    return kind == DURABLE_MAP_PUT || kind == DURABLE_MAP_REMOVE;
}

static bool has_bytes(enum durable_map_change_kind kind)
{
    return kind == DURABLE_MAP_PUT || kind == DURABLE_MAP_GROUP;
}

enum err durable_map_change_add(struct buf *out, const struct durable_map_change *change)
{
    size_t len = 1 + (has_key(change->kind) ? sizeof(uint64_t) : 0) +
                 (has_bytes(change->kind) ? sizeof(uint16_t) + change->bytes.len : 0);

    ASSERT(change->bytes.len <= UINT16_MAX);
    TRY(buf_reserve(out, len));
    struct wire_writer w = wire_writer_of(out->at + out->len, len);
    wire_put_u8(&w, (uint8_t)change->kind);
    if (has_key(change->kind)) {
        wire_put_u64(&w, change->key);
    }
    if (has_bytes(change->kind)) {
        wire_put_u16(&w, (uint16_t)change->bytes.len);
        wire_put_bytes(&w, change->bytes);
    }
    out->len += len;
    return OK;
}

enum err durable_map_change_next(struct bytes *rest, struct durable_map_change *out)
{
    if (rest->len == 0) {
        return ERR_NOT_FOUND;
    }
    struct wire_reader r = wire_reader_of(*rest);
    uint8_t kind = wire_u8(&r);

    if (kind < DURABLE_MAP_GROUP || kind > DURABLE_MAP_DROP) {
        return fail(ERR_MALFORMED, "unknown change %d of queue state", kind);
    }
    out->kind = kind;
    out->key = has_key(out->kind) ? wire_u64(&r) : 0;
    out->bytes = has_bytes(out->kind) ? wire_bytes(&r, wire_u16(&r)) : BYTES_NULL;
    if (r.err != OK) {
        return fail(ERR_MALFORMED, "a change of queue state is truncated");
    }
    *rest = (struct bytes){r.at, wire_left(&r)};
    return OK;
}

static enum err take_changes(struct wire_reader *r, struct bytes *out)
{
    struct durable_map_change change;
    enum err e;

    *out = wire_bytes(r, wire_left(r));
    if (r->err != OK || (out->len > 0 && out->at[0] != DURABLE_MAP_GROUP)) {
        return fail(ERR_MALFORMED, "a message about queue state is truncated or names no group");
    }
    for (struct bytes rest = *out; (e = durable_map_change_next(&rest, &change)) == OK;) {
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

static void put_log(struct wire_writer *w, struct durable_map_log_mark m)
{
    wire_put_i32(w, m.epoch);
    wire_put_u64(w, (uint64_t)m.end);
}

static void take_log(struct wire_reader *r, struct durable_map_log_mark *out)
{
    out->epoch = wire_i32(r);
    out->end = wire_i64(r);
}

static void put_page(struct wire_writer *w, struct durable_map_page_mark m)
{
    wire_put_u64(w, m.group_id);
    wire_put_u64(w, m.key);
}

static void take_page(struct wire_reader *r, struct durable_map_page_mark *out)
{
    out->group_id = wire_u64(r);
    out->key = wire_u64(r);
}

void durable_map_request_put(const struct durable_map_request *in,
                             uint8_t head[DURABLE_MAP_REQUEST_HEAD_BYTES])
{
    struct wire_writer w = wire_writer_of(head, DURABLE_MAP_REQUEST_HEAD_BYTES);

    wire_put_u8(&w, (uint8_t)in->kind);
    wire_put_uuid(&w, in->topic_id);
    wire_put_i32(&w, in->partition);
    wire_put_u64(&w, in->session);
    wire_put_i32(&w, in->leader_epoch);
    wire_put_i32(&w, in->replaces_epoch);
    wire_put_u64(&w, (uint64_t)in->image_version);
    put_page(&w, in->after);
    wire_put_u64(&w, in->sequence);
    put_log(&w, in->log);
    ASSERT(w.at == w.end);
}

enum err durable_map_request_parse(struct bytes in, struct durable_map_request *out)
{
    struct wire_reader r = wire_reader_of(in);
    uint8_t kind = wire_u8(&r);

    if (kind < DURABLE_MAP_OPEN || kind > DURABLE_MAP_WRITE) {
        return fail(ERR_MALFORMED, "unknown request %d about queue state", kind);
    }
    out->kind = kind;
    out->topic_id = wire_uuid(&r);
    out->partition = wire_i32(&r);
    out->session = wire_u64(&r);
    out->leader_epoch = wire_i32(&r);
    out->replaces_epoch = wire_i32(&r);
    out->image_version = wire_i64(&r);
    take_page(&r, &out->after);
    out->sequence = wire_u64(&r);
    take_log(&r, &out->log);
    return take_changes(&r, &out->changes);
}

void durable_map_response_put(const struct durable_map_response *in,
                              uint8_t head[DURABLE_MAP_RESPONSE_HEAD_BYTES])
{
    struct wire_writer w = wire_writer_of(head, DURABLE_MAP_RESPONSE_HEAD_BYTES);

    wire_put_u8(&w, (uint8_t)in->status);
    wire_put_u64(&w, in->session);
    wire_put_i32(&w, in->leader_epoch);
    put_log(&w, in->log);
    put_page(&w, in->next);
    ASSERT(w.at == w.end);
}

enum err durable_map_response_parse(struct bytes in, struct durable_map_response *out)
{
    struct wire_reader r = wire_reader_of(in);
    uint8_t status = wire_u8(&r);

    if (status > DURABLE_MAP_STALE) {
        return fail(ERR_MALFORMED, "unknown answer %d about queue state", status);
    }
    out->status = status;
    out->session = wire_u64(&r);
    out->leader_epoch = wire_i32(&r);
    take_log(&r, &out->log);
    take_page(&r, &out->next);
    return take_changes(&r, &out->changes);
}

/* This mapping must never change, because stored state is located by it. Topic ids are random, so they spread the state evenly. */
int32_t durable_map_store_of(struct uuid topic_id, int32_t partition, int32_t count)
{
    uint32_t sum = (uint32_t)partition;

    for (size_t i = 0; i < sizeof(topic_id.at); i++) {
        sum += topic_id.at[i] * (uint32_t)(2 * i + 1);
    }
    return (int32_t)(sum % (uint32_t)count);
}

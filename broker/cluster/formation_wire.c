/* broker/cluster/formation_wire.c: the wire format of formation messages.
 *
 *     u8 version, u8 kind, i32 node, uuid directory, u64 replica, u8 count, i32 voters..., u8 count, u64 members...,
 *     text cluster_id, u8 count, (text host, u16 port)...          text: u8 length, bytes
 *
 * TRUST    Counts and lengths come from another node, so they are checked against the limits.
 */
#include "broker/cluster/formation_wire.h"

#include "protocol/wire.h"

enum { VERSION = 1 };

static void put_text(struct wire_writer *w, struct bytes text)
{
    struct bytes cut = bytes_slice(text, 0, UINT8_MAX);

    wire_put_u8(w, (uint8_t)cut.len);
    wire_put_bytes(w, cut);
}

static struct bytes read_text(struct wire_reader *r)
{
    size_t len = wire_u8(r);

    return wire_bytes(r, len);
}

size_t formation_write(const struct formation_message *m, uint8_t *at)
{
    struct wire_writer w = wire_writer_of(at, FORMATION_BYTES_MAX);

    wire_put_u8(&w, VERSION);
    wire_put_u8(&w, (uint8_t)m->kind);
    wire_put_i32(&w, m->node);
    wire_put_uuid(&w, m->directory);
    wire_put_u64(&w, m->replica);
    wire_put_u8(&w, (uint8_t)m->voter_count);
    for (int i = 0; i < m->voter_count; i++) {
        wire_put_i32(&w, m->voters[i]);
    }
    wire_put_u8(&w, (uint8_t)m->member_count);
    for (int i = 0; i < m->member_count; i++) {
        wire_put_u64(&w, m->members[i]);
    }
    put_text(&w, m->cluster_id);
    wire_put_u8(&w, (uint8_t)m->address_count);
    for (int i = 0; i < m->address_count; i++) {
        put_text(&w, m->addresses[i].host);
        wire_put_u16(&w, m->addresses[i].port);
    }
    return (size_t)(w.at - at);
}

/* Reads a count, and fails the reader if it exceeds `most`. */
static int read_count(struct wire_reader *r, int most)
{
    int count = wire_u8(r);

    if (count > most) {
        wire_fail(r, ERR_MALFORMED);
        return 0;
    }
    return count;
}

enum err formation_read(struct bytes from, struct formation_message *out)
{
    struct wire_reader r = wire_reader_of(from);

    *out = (struct formation_message){0};
    (void)wire_u8(&r);
    out->kind = wire_u8(&r);
    out->node = wire_i32(&r);
    out->directory = wire_uuid(&r);
    out->replica = wire_u64(&r);
    out->voter_count = read_count(&r, VOTER_COUNT_MAX);
    for (int i = 0; i < out->voter_count; i++) {
        out->voters[i] = wire_i32(&r);
    }
    out->member_count = read_count(&r, REPLICA_COUNT_MAX);
    for (int i = 0; i < out->member_count; i++) {
        out->members[i] = wire_u64(&r);
    }
    out->cluster_id = read_text(&r);
    out->address_count = read_count(&r, FORMATION_ADDRESSES_MAX);
    for (int i = 0; i < out->address_count; i++) {
        struct bytes host = read_text(&r);
        out->addresses[i] = (struct image_endpoint){BYTES("NODES"), host, wire_u16(&r)};
    }
    return r.err == OK ? OK : ERR_MALFORMED;
}

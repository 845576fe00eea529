/* broker/replica/raft_wire.c: the wire format of Raft messages.
 *
 * FORMAT   Numbers are big-endian. Version, kind, term, from, to; then the fields of that kind in the order of raft/raft.h. An
 *          unknown version or kind is ERR_MALFORMED: nodes agree on a feature level before they send anything new.
 *          Version 2 has a struct raft_truncation after `to`.
 * FAILURE  Decoding stops at the first invalid byte. The Raft core validates that indexes and terms are consistent.
 */
#include "broker/replica/raft_wire.h"

#include "protocol/wire.h"

enum { VERSION = 1, VERSION_TRUNCATED = 2, CONFIGURATION_VERSION = 1 };

/* ---- writing ---- */

static void put_bound(struct wire_writer *w, struct raft_bound b)
{
    wire_put_u64(w, b.index);
    wire_put_u32(w, b.term);
}

static void put_configuration(struct wire_writer *w, const struct raft_configuration *c)
{
    wire_put_u8(w, CONFIGURATION_VERSION);
    wire_put_u8(w, (uint8_t)c->count);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct raft_member *m = &c->members[i];

        wire_put_u64(w, m->replica_id);
        wire_put_u8(w, m->roles);
        wire_put_u8(w, m->priority);
        wire_put_u8(w, m->start_anew);
    }
}

static void put_append(struct wire_writer *w, const struct raft_message_append *a, int64_t delta)
{
    put_bound(w, a->prev);
    wire_put_u32(w, a->span.bytes);
    wire_put_u8(w, (uint8_t)a->span.run_count);
    for (uint32_t i = 0; i < a->span.run_count; i++) {
        put_bound(w, a->span.runs[i]);
    }
    wire_put_u64(w, a->commit);
    wire_put_u64(w, a->round);
    wire_put_u64(w, a->sent_bytes);
    wire_put_u32(w, a->sequence);
    wire_put_u32(w, a->boot);
    wire_put_u64(w, (uint64_t)delta);
}

static void put_reply(struct wire_writer *w, const struct raft_message_append_reply *r)
{
    wire_put_u8(w, (uint8_t)r->status);
    wire_put_u32(w, r->sequence);
    wire_put_u32(w, r->boot);
    wire_put_u64(w, r->round);
    wire_put_u64(w, r->sent_bytes);
    put_bound(w, r->prev);
    wire_put_u64(w, r->match);
    wire_put_u64(w, r->durable);
    wire_put_u64(w, r->last);
    put_bound(w, r->hint);
}

static void put_snapshot(struct wire_writer *w, const struct raft_snapshot *s, uint32_t sequence)
{
    wire_put_u32(w, sequence);
    put_bound(w, s->bound);
    wire_put_u64(w, s->delta);
    wire_put_u64(w, s->log_start);
    wire_put_u64(w, s->configuration_index);
    put_configuration(w, &s->configuration);
}

size_t raft_wire_write(const struct raft_message *m, const struct raft_wire_note *note, uint8_t *at)
{
    struct wire_writer w = wire_writer_of(at, RAFT_WIRE_BYTES_MAX);

    wire_put_u8(&w, note->truncation.term == 0 ? VERSION : VERSION_TRUNCATED);
    wire_put_u8(&w, (uint8_t)m->kind);
    wire_put_u32(&w, m->term);
    wire_put_u64(&w, m->from);
    wire_put_u64(&w, m->to);
    if (note->truncation.term != 0) {
        wire_put_u32(&w, note->truncation.term);
        wire_put_u32(&w, note->truncation.previous_term);
        wire_put_u64(&w, (uint64_t)note->truncation.offset);
    }
    switch (m->kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        put_bound(&w, m->vote.last);
        wire_put_u8(&w, m->vote.transfer);
        break;
    case RAFT_PRE_VOTE_REPLY:
    case RAFT_VOTE_REPLY:
        wire_put_u8(&w, m->vote_reply.granted);
        break;
    case RAFT_APPEND:
        put_append(&w, &m->append, note->delta);
        if (note->append_ms != 0) {
            wire_put_u64(&w, (uint64_t)note->append_ms);
        }
        if (note->slowdown > 1) {
            wire_put_u8(&w, note->slowdown);
        }
        break;
    case RAFT_APPEND_REPLY:
        put_reply(&w, &m->reply);
        break;
    case RAFT_SNAPSHOT:
        put_snapshot(&w, m->install.snapshot, m->install.sequence);
        break;
    case RAFT_TIMEOUT_NOW:
        break;
    }
    return (size_t)(w.at - at);
}

size_t raft_wire_write_configuration(const struct raft_configuration *c, uint8_t *at)
{
    struct wire_writer w = wire_writer_of(at, RAFT_WIRE_BYTES_MAX);

    put_configuration(&w, c);
    return (size_t)(w.at - at);
}

void raft_wire_write_notice(const struct raft_wire_notice *n, uint8_t at[RAFT_WIRE_NOTICE_BYTES])
{
    struct wire_writer w = wire_writer_of(at, RAFT_WIRE_NOTICE_BYTES);

    wire_put_u8(&w, (uint8_t)n->kind);
    wire_put_u64(&w, n->replica_id);
}

/* ---- reading ---- */

static struct raft_bound take_bound(struct wire_reader *r)
{
    uint64_t index = wire_u64(r);

    return (struct raft_bound){index, wire_u32(r)};
}

/* Any byte other than 0 or 1 is malformed. */
static bool take_bool(struct wire_reader *r)
{
    uint8_t v = wire_u8(r);

    if (v > 1) {
        wire_fail(r, ERR_MALFORMED);
    }
    return v == 1;
}

static void take_configuration(struct wire_reader *r, struct raft_configuration *out)
{
    uint8_t version = wire_u8(r), count = wire_u8(r);

    if (version != CONFIGURATION_VERSION || count > RAFT_MEMBER_MAX) {
        wire_fail(r, ERR_MALFORMED);
        return;
    }
    out->count = count;
    for (uint32_t i = 0; i < count; i++) {
        struct raft_member *m = &out->members[i];

        m->replica_id = wire_u64(r);
        m->roles = wire_u8(r);
        m->priority = wire_u8(r);
        m->start_anew = take_bool(r);
    }
    if (r->err == OK && !raft_configuration_valid(out)) {
        wire_fail(r, ERR_MALFORMED);
    }
}

static void take_append(struct wire_reader *r, struct raft_message_append *a, int64_t *delta)
{
    a->prev = take_bound(r);
    a->span.bytes = wire_u32(r);
    a->span.run_count = wire_u8(r);
    if (a->span.run_count > RAFT_RUN_MAX) {
        wire_fail(r, ERR_MALFORMED);
        return;
    }
    for (uint32_t i = 0; i < a->span.run_count; i++) {
        a->span.runs[i] = take_bound(r);
    }
    a->commit = wire_u64(r);
    a->round = wire_u64(r);
    a->sent_bytes = wire_u64(r);
    a->sequence = wire_u32(r);
    a->boot = wire_u32(r);
    *delta = wire_i64(r);
}

/* Reads the optional fields at the end of an append. The number of remaining bytes tells which of the two fields are present. */
static void take_optional(struct wire_reader *r, struct raft_wire_note *note)
{
    if (wire_left(r) > 1 && (note->append_ms = wire_i64(r)) <= 0) {
        wire_fail(r, ERR_MALFORMED);
    }
    if (wire_left(r) > 0) {
        note->slowdown = wire_u8(r);
        if (note->slowdown <= 1 || note->slowdown > RAFT_WIRE_SLOWDOWN_MAX) {
            wire_fail(r, ERR_MALFORMED);
        }
    }
}

static void take_reply(struct wire_reader *r, struct raft_message_append_reply *a)
{
    uint8_t status = wire_u8(r);

    if (status > RAFT_BUSY) {
        wire_fail(r, ERR_MALFORMED);
    }
    a->status = (enum raft_append_status)status;
    a->sequence = wire_u32(r);
    a->boot = wire_u32(r);
    a->round = wire_u64(r);
    a->sent_bytes = wire_u64(r);
    a->prev = take_bound(r);
    a->match = wire_u64(r);
    a->durable = wire_u64(r);
    a->last = wire_u64(r);
    a->hint = take_bound(r);
}

static void take_snapshot(struct wire_reader *r, struct raft_message *out,
                          struct raft_snapshot *snapshot)
{
    *snapshot = (struct raft_snapshot){0};
    out->install.sequence = wire_u32(r);
    out->install.snapshot = snapshot;
    snapshot->bound = take_bound(r);
    snapshot->delta = wire_u64(r);
    snapshot->log_start = wire_u64(r);
    snapshot->configuration_index = wire_u64(r);
    take_configuration(r, &snapshot->configuration);
}

static void take_truncation(struct wire_reader *r, struct raft_truncation *t)
{
    t->term = wire_u32(r);
    t->previous_term = wire_u32(r);
    t->offset = wire_i64(r);
    if (t->term <= t->previous_term || t->term > RAFT_TERM_MAX || t->offset < 0) {
        wire_fail(r, ERR_MALFORMED);
    }
}

enum err raft_wire_read(struct bytes from, struct raft_message *out, struct raft_wire_note *note,
                        struct raft_snapshot *snapshot)
{
    struct wire_reader r = wire_reader_of(from);
    uint8_t version = wire_u8(&r), kind = wire_u8(&r);

    *out = (struct raft_message){.kind = (enum raft_message_kind)kind};
    *note = (struct raft_wire_note){0};
    out->term = wire_u32(&r);
    out->from = wire_u64(&r);
    out->to = wire_u64(&r);
    if (version == VERSION_TRUNCATED) {
        take_truncation(&r, &note->truncation);
    }
    switch ((int)kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        out->vote.last = take_bound(&r);
        out->vote.transfer = take_bool(&r);
        break;
    case RAFT_PRE_VOTE_REPLY:
    case RAFT_VOTE_REPLY:
        out->vote_reply.granted = take_bool(&r);
        break;
    case RAFT_APPEND:
        take_append(&r, &out->append, &note->delta);
        take_optional(&r, note);
        break;
    case RAFT_APPEND_REPLY:
        take_reply(&r, &out->reply);
        break;
    case RAFT_SNAPSHOT:
        take_snapshot(&r, out, snapshot);
        break;
    case RAFT_TIMEOUT_NOW:
        break;
    default:
        wire_fail(&r, ERR_MALFORMED);
    }
    if (r.err != OK || (version != VERSION && version != VERSION_TRUNCATED) || wire_left(&r) != 0) {
        return fail(ERR_MALFORMED, "a replication message is malformed");
    }
    return OK;
}

enum err raft_wire_read_notice(struct bytes from, struct raft_wire_notice *out)
{
    struct wire_reader r = wire_reader_of(from);
    uint8_t kind = wire_u8(&r);
    uint64_t replica_id = wire_u64(&r);

    if (r.err != OK || kind < RAFT_NOTICE_CORRUPT || kind > RAFT_NOTICE_INSIST) {
        return fail(ERR_MALFORMED, "a corruption notice is malformed");
    }
    *out = (struct raft_wire_notice){(enum raft_notice_kind)kind, replica_id};
    return OK;
}

enum err raft_wire_read_configuration(struct bytes from, struct raft_configuration *out)
{
    struct wire_reader r = wire_reader_of(from);

    *out = (struct raft_configuration){0};
    take_configuration(&r, out);
    return r.err != OK || wire_left(&r) != 0
               ? fail(ERR_MALFORMED, "a replica configuration is malformed")
               : OK;
}

/* broker/partition/marker_call.c: sends a transaction marker to the node that leads its partition.
 *
 * WHY      A response can be lost, and a request can arrive long after its sender timed out and retried. Before transaction version 2,
 *          a producer's next transaction has the same epoch, so a late marker would commit part of it early. Therefore a marker is
 *          valid for only one struct producer_fence. The first request carries a fence that never matches, and the response returns
 *          the current one for the second request.
 * FORMAT   Sizes are in bytes, numbers big-endian. Bytes after the last field come from a newer version and are ignored.
 *
 *              request:  1 commit, 8 producer id, 2 producer epoch, 4 coordinator epoch, 12 fence, 1 bumped, 4 abort_free_epoch,
 *                        12 last_abort
 *              response: 2 error, 12 fence, 1 next_is_open, 12 aborted_at
 *              fence:    4 leader epoch, 8 offset of the producer's last marker
 *
 *          Nodes of feature level 0 neither send nor read the two flags, and versions before 0.3.0 lack abort_free_epoch.
 *          The last field of each message is a struct marker_position. It is left out if unknown, and by those versions.
 * CORES    The calling core on the sender, and the partition's core on the leader.
 */
#include "broker/partition/marker_call.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "protocol/wire.h"

enum {
    REQUEST_BYTES = 32 + MARKER_POSITION_BYTES,
    RESPONSE_BYTES = 15 + MARKER_POSITION_BYTES,
    RESPONSE_US = 10 * 1000 * 1000
};

static void put_fence(struct wire_writer *w, struct producer_fence s)
{
    wire_put_i32(w, s.leader_epoch);
    wire_put_u64(w, (uint64_t)s.last_end);
}

static struct producer_fence take_fence(struct wire_reader *r)
{
    struct producer_fence s = {.leader_epoch = wire_i32(r)};

    s.last_end = wire_i64(r);
    return s;
}

static void put_position_if_known(struct wire_writer *w, struct marker_position at)
{
    if (marker_position_is_before(at, MARKER_POSITION_UNKNOWN)) {
        marker_position_write(w, at);
    }
}

/* Reads an optional flag, which is false if the message ends before it. */
static bool take_flag(struct wire_reader *r)
{
    return r->at < r->end && wire_u8(r) == 1;
}

static enum kafka_error error_for_coordinator(const struct marker *m)
{
    return m->unneeded ? KAFKA_NONE : m->error;
}

/* ---- the coordinator's node ---- */

static void send_request(struct marker_call *m);

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    struct marker_call *m = CONTAINER_OF(call, struct marker_call, call);
    struct wire_reader r = wire_reader_of(answer);

    (void)on;
    m->marker.error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    if (e == OK) {
        enum kafka_error error = wire_i16(&r);
        struct producer_fence stand = take_fence(&r);

        if (r.err == OK && error == KAFKA_CONCURRENT_TRANSACTIONS) {
            m->marker.stand = stand;
            send_request(m);
            return;
        }
        m->marker.error = r.err == OK ? error : m->marker.error;
        m->marker.next_is_open = r.err == OK && take_flag(&r) && m->marker.bumped;
        m->marker.aborted_at = marker_position_read(&r);
    }
    m->done(m);
}

static void send_request(struct marker_call *m)
{
    const struct batch_end_transaction *end = &m->marker.end;
    uint8_t head[REQUEST_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u8(&w, end->commit ? 1 : 0);
    wire_put_u64(&w, (uint64_t)end->producer_id);
    wire_put_i16(&w, end->producer_epoch);
    wire_put_i32(&w, end->coordinator_epoch);
    put_fence(&w, m->marker.stand);
    wire_put_u8(&w, m->marker.bumped ? 1 : 0);
    wire_put_i32(&w, m->marker.abort_free_epoch);
    put_position_if_known(&w, m->marker.last_abort);
    m->call = (struct peer_call){.done = answered};
    peers_call(m->core, &m->call,
               &(struct peer_message){.node = m->leader,
                                      .kind = PEER_MARKER,
                                      .group = m->marker.op.topic_id,
                                      .partition = m->marker.op.partition,
                                      .head = {head, (size_t)(w.at - head)}},
               RESPONSE_US);
}

static void written_here(struct marker *marker)
{
    struct marker_call *m = CONTAINER_OF(marker, struct marker_call, marker);

    marker->error = error_for_coordinator(marker);
    m->done(m);
}

void marker_call_start(struct core *c, int32_t leader, struct marker_call *m)
{
    m->core = c;
    m->leader = leader;
    if (c->peers == NULL || leader == c->node->broker_id) {
        m->marker.only_at = false;
        m->marker.done = written_here;
        marker_submit(c, &m->marker);
    } else if (leader < 0) {
        m->marker.error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        m->done(m);
    } else {
        m->marker.stand = (struct producer_fence){.leader_epoch = -1, .last_end = -1};
        send_request(m);
    }
}

/* ---- the leader's node ---- */

struct remote_marker {
    struct list_link link; /* in core->partitions.markers_asked */
    struct marker marker;
    struct core *core;
    struct peer_request *request;
};

static void answer(struct core *on, struct peer_request *q, const struct marker *m)
{
    uint8_t bytes[RESPONSE_BYTES];
    struct wire_writer w = wire_writer_of(bytes, sizeof(bytes));

    wire_put_i16(&w, (int16_t)error_for_coordinator(m));
    put_fence(&w, m->stand);
    wire_put_u8(&w, m->next_is_open ? 1 : 0);
    put_position_if_known(&w, m->aborted_at);
    peers_respond(on, q, (struct bytes){bytes, (size_t)(w.at - bytes)});
}

static void written(struct marker *marker)
{
    struct remote_marker *a = CONTAINER_OF(marker, struct remote_marker, marker);

    answer(a->core, a->request, &a->marker);
    list_remove(&a->core->partitions.markers_asked, &a->link);
    mem_free(a);
}

/* Returns false if the request is malformed. */
static bool read_request(const struct peer_message *from, struct marker *out)
{
    struct wire_reader r = wire_reader_of(from->head);

    *out = (struct marker){.op = {.topic_id = from->group, .partition = from->partition},
                           .only_at = true,
                           .done = written};
    out->end.commit = wire_u8(&r) == 1;
    out->end.producer_id = wire_i64(&r);
    out->end.producer_epoch = wire_i16(&r);
    out->end.coordinator_epoch = wire_i32(&r);
    out->stand = take_fence(&r);
    out->bumped = take_flag(&r);
    out->abort_free_epoch = r.at < r.end ? wire_i32(&r) : 0;
    out->last_abort = marker_position_read(&r);
    return r.err == OK && out->end.producer_id >= 0 && out->end.producer_epoch >= 0;
}

void marker_serve_peer(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    struct remote_marker *a = mem_zalloc(1, sizeof(*a));
    struct marker refused = {.error = KAFKA_NOT_LEADER_OR_FOLLOWER,
                             .aborted_at = MARKER_POSITION_UNKNOWN};

    if (a == NULL || !read_request(m, &a->marker)) {
        mem_free(a);
        answer(on, q, &refused);
        return;
    }
    a->core = on;
    a->request = q;
    list_add_last(&on->partitions.markers_asked, &a->link);
    marker_submit(on, &a->marker);
}

void remote_markers_free(struct core *c)
{
    while (!list_empty(&c->partitions.markers_asked)) {
        mem_free(CONTAINER_OF(list_take(&c->partitions.markers_asked), struct remote_marker, link));
    }
}

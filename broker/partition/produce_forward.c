/* broker/partition/produce_forward.c: builds a one-partition Produce request and sends it to the leader, on the request's core.
 *
 * The leader serves it like a client's request (broker/clients/forward_serve.c). Its version is too new to be forwarded again.
 * If no response arrives, the batch may be in the log. The error is then REQUEST_TIMED_OUT, which an idempotent producer retries safely.
 *
 * Transactional batches are not forwarded: the newer version would add the partition to the transaction, which older producers do
 * themselves. Nor are batches forwarded to a dead node: they would wait for a connection attempt while another replica takes over.
 */
#include "broker/partition/produce_forward.h"

#include "broker/controller/controller_call.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "schema/dispatch.h"

enum { PRODUCE_LEADER_HINTS = 10, TRIES_MAX = 3 };

static struct bytes frame_of(struct request *rq, const struct produce_forward *p)
{
    struct produce_request out;

    produce_request_init(&out);
    out.transactional_id = p->in->transactional_id;
    out.acks = p->in->acks == 0
                   ? 1
                   : p->in->acks; /* with acks=0 the leader would never respond to this node */
    out.timeout_ms = p->in->timeout_ms;
    out.topic_data = produce_request_topics_new(rq->arena, 1);
    if (out.topic_data.len > 0) {
        out.topic_data.at[0].topic_id = p->topic->id;
        out.topic_data.at[0].partition_data = produce_request_partitions_new(rq->arena, 1);
    }
    if (rq->arena->exhausted) {
        return BYTES_NULL;
    }
    out.topic_data.at[0].partition_data.at[0] = *p->part;
    return controller_frame(rq->arena, API_PRODUCE, &out);
}

static const struct produce_response_partition *read_response(struct request *rq,
                                                              struct bytes answer)
{
    struct produce_response *rs = ARENA_NEW(rq->arena, struct produce_response);

    if (rs == NULL || answer.len == 0 || answer.at[0] != CONTROLLER_ANSWERED ||
        !controller_answer(rq->arena, API_PRODUCE, bytes_slice(answer, 1, answer.len), rs) ||
        rs->responses.len != 1 || rs->responses.at[0].partition_responses.len != 1) {
        return NULL;
    }
    return &rs->responses.at[0].partition_responses.at[0];
}

/* Returns false for the leader's errors that must not be passed on to the client. One is an unknown topic id: the leader may not have
 * the topic yet, and old clients do not know that error code. Another is a sequence gap: it is fatal for the producer, and forwarding may
 * have caused it by reordering batches. */
static bool is_final(enum kafka_error error)
{
    return error != KAFKA_UNKNOWN_TOPIC_ID && error != KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER;
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes bytes);

static void send_request(struct produce_forward *p, int32_t leader)
{
    p->tries++;
    p->call = (struct peer_call){.done = answered};
    peers_call(p->rq->core, &p->call,
               &(struct peer_message){.node = leader,
                                      .kind = PEER_PRODUCE,
                                      .group = p->topic->id,
                                      .partition = p->part->index,
                                      .head = p->head,
                                      .body = &p->frame,
                                      .body_count = 1},
               (uint64_t)MAX(p->in->timeout_ms, 0) * US_PER_MS);
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes bytes)
{
    struct produce_forward *p = CONTAINER_OF(call, struct produce_forward, call);
    struct request *rq = p->rq;
    const struct produce_response_partition *answer = e == OK ? read_response(rq, bytes) : NULL;
    bool may_be_there = e == OK || e == ERR_CLOSED || e == ERR_AGAIN;

    if (answer != NULL && answer->error_code == KAFKA_NOT_LEADER_OR_FOLLOWER &&
        peers_is_alive(on, answer->current_leader.leader_id) && p->tries < TRIES_MAX) {
        send_request(
            p,
            answer->current_leader
                .leader_id); /* leadership has moved again, and the response names the new leader */
        return;
    }
    if (answer != NULL && !is_final(answer->error_code)) {
        answer = NULL;
        may_be_there = false;
    }
    on->partitions.produce_forwarded--;
    p->done(p, answer, may_be_there ? KAFKA_REQUEST_TIMED_OUT : KAFKA_NOT_LEADER_OR_FOLLOWER);
    request_release(rq);
}

bool produce_forward_start(struct request *rq, struct produce_forward *p)
{
    struct leader leader = leader_of(p->topic, p->part->index);

    if (rq->version >= PRODUCE_LEADER_HINTS || rq->core->peers == NULL || leader.broker < 0 ||
        leader.broker == rq->core->node->broker_id || !peers_is_alive(rq->core, leader.broker) ||
        p->topic->internal || p->in->transactional_id.at != NULL) {
        return false;
    }
    p->rq = rq;
    p->tries = 0;
    p->frame = frame_of(rq, p);
    p->head = controller_head(rq->arena, &rq->caller);
    if (p->frame.at == NULL || p->head.at == NULL) {
        return false;
    }
    request_hold(rq);
    rq->core->partitions.produce_forwarded++;
    send_request(p, leader.broker);
    return true;
}

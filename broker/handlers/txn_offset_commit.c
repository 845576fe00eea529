/* broker/handlers/txn_offset_commit.c: TxnOffsetCommit: passes offsets that are committed in a transaction to the group coordinator
 * (broker/coordinators/groups/offsets/offsets_txn.c).
 *
 * As for a produce request, the handler first verifies that the group's partition of __consumer_offsets is in the transaction
 * (broker/coordinators/transactions/transaction_check.h). Otherwise a late commit would wait for a marker that never comes.
 */
#include "schema/txn_offset_commit.h"
#include "broker/controller/topic_plan.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/transactions/transaction_check.h"
#include "broker/handlers/handler.h"
#include "broker/image/group_partition.h"

enum { KNOWS_ABORTABLE_FROM = 4, ADDS_PARTITION_FROM = 5 }; /* KIP-890 */
enum { IDS_FROM = 6 };

struct txn_offsets {
    struct transaction_checks checks;
    struct transaction_check check; /* for the group's partition of __consumer_offsets */
    const struct txn_offset_commit_request *in;
    struct txn_offset_commit_response *out;
};

static struct bytes group_of_txn_offset_commit(const struct coordinator_request *r)
{
    return ((const struct txn_offset_commit_request *)r->call.in)->group_id;
}

static void refuse_txn_offset_commit(struct coordinator_call *c, enum kafka_error error)
{
    const struct txn_offset_commit_request *in = c->in;
    struct txn_offset_commit_response *out = c->out;

    out->topics = txn_offset_commit_response_topics_new(c->arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct txn_offset_commit_request_topic *from = &in->topics.at[i];
        struct txn_offset_commit_response_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->topic_id = from->topic_id;
        to->partitions = txn_offset_commit_response_partitions_new(c->arena, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partitions.at[k].partition_index;
            to->partitions.at[k].error_code = coordinator_topic_error(c, i, error);
        }
    }
}

/* Translates a produce error to the error that a group coordinator returns. */
static enum kafka_error error_of(enum kafka_error error)
{
    return error == KAFKA_NOT_ENOUGH_REPLICAS ? KAFKA_COORDINATOR_NOT_AVAILABLE : error;
}

static void run_checked(struct machine *m, struct coordinator_request *r)
{
    const struct txn_offsets *t = r->context;
    enum kafka_error error = machine_check_fence(m, t->in->producer_id, t->check.look.stand);

    if (error == KAFKA_NONE) {
        group_machine_run(m, &r->call, group_txn_offset_commit);
        return;
    }
    if (error == KAFKA_NOT_ENOUGH_REPLICAS &&
        !machine_producer_ok(m, t->in->producer_id, t->in->producer_epoch)) {
        error =
            KAFKA_INVALID_PRODUCER_EPOCH; /* a marker written since the check has fenced the producer */
    }
    if (error == KAFKA_INVALID_TXN_STATE && t->checks.knows_abortable) {
        error = KAFKA_TRANSACTION_ABORTABLE; /* the other one is fatal for clients here */
    }
    r->refuse(&r->call,
              error == KAFKA_NOT_LEADER_OR_FOLLOWER ? KAFKA_NOT_COORDINATOR : error_of(error));
    r->call.answer(&r->call);
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct txn_offset_commit_request *in = r->call.in;

    for (int32_t i = 0; i < in->topics.len; i++) {
        coordinator_request_check_topic(
            r, ACL_READ,
            (struct coordinator_topic){.name = r->call.version >= IDS_FROM ? BYTES_NULL
                                                                           : in->topics.at[i].name,
                                       .id = in->topics.at[i].topic_id,
                                       .at = i,
                                       .count = in->topics.len});
    }
    return KAFKA_NONE;
}

static void checked(struct transaction_checks *all)
{
    struct txn_offsets *t = CONTAINER_OF(all, struct txn_offsets, checks);
    struct coordinator_request *r =
        group_request_new(all->rq, t->in, t->out, group_txn_offset_commit);

    if (r == NULL) {
        return;
    }
    if (t->check.error != KAFKA_NONE) {
        if (r->rq->caller.checks != CALLER_UNCHECKED) {
            (void)authorize(r); /* so that a denied topic gets the authorization error */
        }
        refuse_txn_offset_commit(&r->call, error_of(t->check.error));
        return;
    }
    r->authorize = authorize;
    r->key_of = group_of_txn_offset_commit;
    r->refuse = refuse_txn_offset_commit;
    r->writes = true;
    r->run = run_checked;
    r->context = t;
    coordinator_request_start(r);
}

static enum kafka_error check_access(const struct request *rq,
                                     const struct txn_offset_commit_request *in)
{
    if (!access_allowed(rq, ACL_WRITE, ACL_TRANSACTIONAL_ID, in->transactional_id)) {
        return KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    }
    return access_allowed(rq, ACL_READ, ACL_GROUP, in->group_id) ? KAFKA_NONE
                                                                 : KAFKA_GROUP_AUTHORIZATION_FAILED;
}

void handle_txn_offset_commit(struct request *rq, const struct txn_offset_commit_request *in,
                              struct txn_offset_commit_response *out)
{
    struct txn_offsets *t = ARENA_NEW(rq->arena, struct txn_offsets);
    const struct image_topic *topic = access_checked_topic(rq->image, OFFSETS_TOPIC);
    enum kafka_error denial = check_access(rq, in);

    if (denial != KAFKA_NONE) {
        refuse_txn_offset_commit(
            &(struct coordinator_call){.arena = rq->arena, .in = in, .out = out}, denial);
        return;
    }
    if (t == NULL) {
        return;
    }
    *t = (struct txn_offsets){
        .checks = {.rq = rq,
                   .transactional_id = in->transactional_id,
                   .adds = rq->version >= ADDS_PARTITION_FROM,
                   .knows_abortable = rq->version >= KNOWS_ABORTABLE_FROM,
                   .done = checked},
        .in = in,
        .out = out,
    };
    if (topic != NULL) { /* without the offsets topic, the request is refused later */
        t->check.topic = topic;
        t->check.partition = group_partition_of(in->group_id, topic->partition_count);
        t->check.producer_id = in->producer_id;
        t->check.producer_epoch = in->producer_epoch;
        transaction_check_add(&t->checks, &t->check);
    }
    transaction_checks_start(&t->checks);
}

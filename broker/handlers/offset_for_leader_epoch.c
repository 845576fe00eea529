/* broker/handlers/offset_for_leader_epoch.c: OffsetForLeaderEpoch (KIP-101, KIP-320): where an epoch ended, so
 * that a client whose records were cut off learns from where on.
 *
 * The newest epoch ends at the log's end. A later epoch ends at -1, which makes a consumer reset its position. So the leader first
 * confirms that it has not been replaced.
 */
#include "schema/offset_for_leader_epoch.h"
#include "broker/handlers/handler.h"
#include "broker/partition/remote_log.h"
#include "protocol/first_offsets.h"
#include "schema/dispatch.h"

struct asking {
    struct partition_op op;
    struct request *rq;
    const struct offset_for_leader_epoch_request_partition *in;
    struct offset_for_leader_epoch_response_partition *out;
    bool marks_start; /* see FIRST_OFFSET_REPLICA_ID */
    enum kafka_error error;
    int32_t epoch;
    int64_t end_offset;
    struct replica_confirmation confirmation;
};

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct asking *a = CONTAINER_OF(c, struct asking, confirmation);

    a->error = leads ? KAFKA_NONE : KAFKA_NOT_LEADER_OR_FOLLOWER;
    partition_op_finish(&a->op);
}

static void epoch_at_owner(struct partition_op *op, struct partition *p)
{
    struct asking *a = CONTAINER_OF(op, struct asking, op);

    a->error = p == NULL ? KAFKA_NOT_LEADER_OR_FOLLOWER
                         : partition_check_leader(p, a->in->current_leader_epoch);
    if (a->error == KAFKA_NONE &&
        !partition_epoch_end(p, a->in->leader_epoch, &a->epoch, &a->end_offset)) {
        a->error = KAFKA_LEADER_NOT_AVAILABLE;
        a->epoch = -1;
        a->end_offset = -1;
    }
    /* Corruption hides the real end, and a consumer would take the readable one for a truncation. */
    if (a->error == KAFKA_NONE && !partition_end_is_known(p) && a->end_offset == plog_end(p->log)) {
        a->error = KAFKA_STORAGE_ERROR;
        a->epoch = -1;
        a->end_offset = -1;
    }
    if (a->error == KAFKA_NONE && a->marks_start && a->end_offset == partition_log_start(p)) {
        a->epoch = -1;
    }
    if (a->error == KAFKA_NONE && a->in->leader_epoch > p->replica.role.epoch &&
        replica_is_replicated(&p->replica)) {
        a->confirmation.done = confirmed;
        replica_confirm(&p->replica, &a->confirmation);
        return;
    }
    partition_op_finish(op);
}

static void epoch_back_home(struct partition_op *op)
{
    struct asking *a = CONTAINER_OF(op, struct asking, op);

    a->out->error_code = a->error;
    a->out->leader_epoch = a->epoch;
    a->out->end_offset = a->end_offset;
    request_release(a->rq);
}

static void ask(struct request *rq, const struct image_topic *topic, int32_t replica_id,
                const struct offset_for_leader_epoch_request_partition *in,
                struct offset_for_leader_epoch_response_partition *out)
{
    struct asking *a = ARENA_NEW(rq->arena, struct asking);

    if (topic == NULL || in->partition < 0 || in->partition >= topic->partition_count) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    if (a == NULL) {
        return;
    }
    *a = (struct asking){
        .op = {.topic_id = topic->id,
               .partition = in->partition,
               .run = epoch_at_owner,
               .done = epoch_back_home},
        .rq = rq,
        .in = in,
        .out = out,
        .marks_start = replica_id == FIRST_OFFSET_REPLICA_ID,
        .epoch = -1,
        .end_offset = -1,
    };
    request_hold(rq);
    partition_op_submit(rq->core, &a->op);
}

void handle_offset_for_leader_epoch(struct request *rq,
                                    const struct offset_for_leader_epoch_request *in,
                                    struct offset_for_leader_epoch_response *out)
{
    out->topics = offset_for_leader_epoch_response_topics_new(rq->arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct offset_for_leader_epoch_request_topic *from = &in->topics.at[i];
        struct offset_for_leader_epoch_response_topic *to = &out->topics.at[i];
        bool allowed = access_whole_cluster(rq, ACL_CLUSTER_ACTION) ||
                       access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, from->topic);
        const struct image_topic *topic = access_checked_topic(rq->image, from->topic);

        to->topic = from->topic;
        to->partitions =
            offset_for_leader_epoch_response_partitions_new(rq->arena, from->partitions.len);
        for (int32_t j = 0; j < to->partitions.len; j++) {
            to->partitions.at[j].partition = from->partitions.at[j].partition;
            if (allowed) {
                ask(rq, topic, in->replica_id, &from->partitions.at[j], &to->partitions.at[j]);
            } else {
                to->partitions.at[j].error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
            }
        }
    }
}

/* broker/handlers/alter_partition.c: AlterPartition (KIP-497), sent only by other nodes.
 *
 * A leader uses it to report that a reassignment or its repair is complete, or to get the partition epoch. Any node uses it to report a lost replica
 * or to request a takeover. See broker/controller/reassignment_complete.h.
 */
#include "schema/alter_partition.h"
#include "broker/handlers/handler.h"

#include "broker/controller/reassignment_complete.h"

struct pending_alteration {
    struct reassignment_complete reassigned;
    struct request *rq;
    struct alter_partition_response *out;
};

/* Fills the response with one topic entry per row, in the order of the rows. */
static void answer_rows(const struct reassignment_complete *r, struct arena *arena,
                        struct alter_partition_response *out)
{
    out->topics = alter_partition_response_topics_new(arena, r->row_count);
    for (int32_t i = 0; i < out->topics.len; i++) {
        struct alter_partition_response_topic *topic = &out->topics.at[i];

        topic->topic_id = r->rows[i].topic;
        topic->partitions = alter_partition_response_partitions_new(arena, 1);
        if (topic->partitions.len > 0) {
            topic->partitions.at[0].partition_index = r->rows[i].partition;
            topic->partitions.at[0].partition_epoch = r->rows[i].newest_epoch;
        }
    }
}

static void altered(struct metadata_change *change)
{
    struct pending_alteration *a =
        CONTAINER_OF(change, struct pending_alteration, reassigned.change);

    a->out->error_code = metadata_error_of(change->err);
    if (change->err == OK) {
        answer_rows(&a->reassigned, a->rq->arena, a->out);
    }
    request_release(a->rq);
}

static int32_t count_rows(const struct alter_partition_request *in)
{
    int32_t count = 0;

    for (int32_t i = 0; i < in->topics.len; i++) {
        count += MAX(in->topics.at[i].partitions.len, 0);
    }
    return count;
}

void handle_alter_partition(struct request *rq, const struct alter_partition_request *in,
                            struct alter_partition_response *out)
{
    struct pending_alteration *a = ARENA_NEW(rq->arena, struct pending_alteration);
    struct reassignment_complete_row *rows =
        ARENA_ARRAY(rq->arena, struct reassignment_complete_row, count_rows(in));
    int32_t count = 0;

    if (rq->arena->exhausted) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        const struct alter_partition_request_topic *topic = &in->topics.at[i];

        for (int32_t j = 0; j < topic->partitions.len; j++) {
            const struct alter_partition_request_partition *p = &topic->partitions.at[j];
            const bool has_kind =
                p->partition_epoch == ROW_LOST || p->partition_epoch == ROW_REPAIRED;

            rows[count++] = (struct reassignment_complete_row){
                .topic = topic->topic_id,
                .partition = p->partition_index,
                .epoch = has_kind ? p->leader_epoch : p->partition_epoch,
                .kind = has_kind ? (enum reassigned_kind)p->partition_epoch : ROW_COMPLETE,
                .takeover = {(uint64_t)p->weir_takeover_replica, p->leader_epoch,
                             p->weir_log_term}};
        }
    }
    *a = (struct pending_alteration){
        .rq = rq,
        .out = out,
        .reassigned = {
            .change.done = altered, .node = in->broker_id, .rows = rows, .row_count = count}};
    request_hold(rq);
    reassignment_complete_submit(rq->core, &a->reassigned);
}

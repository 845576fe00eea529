/* broker/coordinators/groups/offsets/offsets_txn.c: TxnOffsetCommit: commits offsets as part of a producer's transaction.
 *
 * FLOW     The request is converted to an OffsetCommit request and handled by offsets_commit.c. Its records belong to the
 *          producer's transaction, and are pending until its marker arrives.
 * CALLER   Versions before 3 have no member id, so membership is not checked. A producer with an old epoch is rejected.
 */
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "schema/offset_commit.h"
#include "schema/txn_offset_commit.h"

enum {
    IDS_FROM = 6,
    AS_NAMES = 9,
    AS_IDS = 10
}; /* AS_NAMES and AS_IDS are the OffsetCommit versions to convert to */

static void request_of(const struct txn_offset_commit_request *in, struct arena *a,
                       struct offset_commit_request *out)
{
    offset_commit_request_init(out);
    out->group_id = in->group_id;
    out->topics = offset_commit_request_topics_new(a, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct txn_offset_commit_request_topic *from = &in->topics.at[i];
        struct offset_commit_request_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->topic_id = from->topic_id;
        to->partitions = offset_commit_request_partitions_new(a, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partitions.at[k].partition_index;
            to->partitions.at[k].committed_offset = from->partitions.at[k].committed_offset;
            to->partitions.at[k].committed_leader_epoch =
                from->partitions.at[k].committed_leader_epoch;
            to->partitions.at[k].committed_metadata = from->partitions.at[k].committed_metadata;
        }
    }
}

static void answer_of(const struct offset_commit_response *in, struct arena *a,
                      struct txn_offset_commit_response *out)
{
    out->topics = txn_offset_commit_response_topics_new(a, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct offset_commit_response_topic *from = &in->topics.at[i];
        struct txn_offset_commit_response_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->topic_id = from->topic_id;
        to->partitions = txn_offset_commit_response_partitions_new(a, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partitions.at[k].partition_index;
            to->partitions.at[k].error_code = from->partitions.at[k].error_code;
        }
    }
}

void group_txn_offset_commit(struct groups *g, struct coordinator_call *call)
{
    const struct txn_offset_commit_request *in = call->in;
    struct offset_commit_response answer;
    struct offset_commit_request request;
    struct offsets_commit c = {
        .in = &request,
        .out = &answer,
        .call = call,
        .by = {.member_id = in->member_id,
               .instance_id = in->group_instance_id,
               .generation = in->generation_id_or_member_epoch,
               .version = call->version >= IDS_FROM ? AS_IDS : AS_NAMES,
               .transactional = true},
        .producer_id = in->producer_id,
        .producer_epoch = in->producer_epoch,
    };

    offset_commit_response_init(&answer);
    request_of(in, call->arena, &request);
    const struct group *group = offsets_commit(g, call->arena, &c);
    answer_of(&answer, call->arena, call->out);
    group_call_end(g, group, call);
}

void groups_transaction_ended(struct groups *g, int64_t producer_id, bool commit)
{
    if (g->base.state != COORDINATOR_ACTIVE) {
        return; /* loading replays the marker from the log */
    }
    coordinator_begin(&g->base);
    if (pending_end(g, producer_id, commit) != OK) {
        groups_break(g);
    }
    coordinator_end(&g->base);
}

/* broker/handlers/offset_fetch.c: OffsetFetch (KIP-709): to the coordinators of the groups, one after the other
 * (broker/coordinators/groups/offsets/offsets_fetch.c).
 *
 * FAILURE  From version 8 on each group has an error; in 2 to 7 the response has one; in version 1 each partition. Up to version 7
 *          the partitions repeat a coordinator's error, because aiokafka takes a missing partition for a missing commit.
 */
#include "schema/offset_fetch.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/missed_recovery.h"
#include "broker/coordinators/replay_starts.h"
#include "broker/handlers/handler.h"

enum { ERROR_FROM = 2, GROUPS_FROM = 8, IDS_FROM = 10, OFFSET_NONE = -1 };

static struct bytes group_of_offset_fetch(const struct coordinator_request *r)
{
    const struct offset_fetch_request *in = r->call.in;

    return r->call.version < GROUPS_FROM ? in->group_id : in->groups.at[r->call.at].group_id;
}

static void refuse_partitions(struct coordinator_call *c, enum kafka_error error)
{
    const struct offset_fetch_request *in = c->in;
    struct offset_fetch_response *out = c->out;

    out->topics = offset_fetch_response_topics_new(c->arena, MAX(in->topics.len, 0));
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct offset_fetch_request_topic *from = &in->topics.at[i];
        struct offset_fetch_response_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->partitions =
            offset_fetch_response_partitions_new(c->arena, from->partition_indexes.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partition_indexes.at[k];
            to->partitions.at[k].committed_offset = OFFSET_NONE;
            to->partitions.at[k].metadata = BYTES("");
            to->partitions.at[k].error_code = error;
        }
    }
}

static bool may_hide_commits(struct coordinator_call *c, enum kafka_error error)
{
    const struct coordinator_request *r = CONTAINER_OF(c, struct coordinator_request, call);

    return error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
           error == KAFKA_COORDINATOR_NOT_AVAILABLE ||
           (error == KAFKA_NOT_COORDINATOR && !coordinator_request_lacks_topic(r));
}

static void refuse_offset_fetch(struct coordinator_call *c, enum kafka_error error)
{
    const struct offset_fetch_request *in = c->in;
    struct offset_fetch_response *out = c->out;

    if (c->version < ERROR_FROM) {
        refuse_partitions(c, error);
    } else if (c->version < GROUPS_FROM) {
        out->topics.len = 0;
        out->error_code = error;
        if (may_hide_commits(c, error)) {
            refuse_partitions(c, error);
        }
    } else {
        out->groups.at[c->at].group_id = in->groups.at[c->at].group_id;
        out->groups.at[c->at].topics.len = 0;
        out->groups.at[c->at].error_code = error;
    }
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct offset_fetch_request *in = r->call.in;
    enum kafka_error error = coordinator_request_needs(r, ACL_DESCRIBE, ACL_GROUP);
    bool old = r->call.version < GROUPS_FROM;
    int32_t count = old ? in->topics.len : in->groups.at[r->call.at].topics.len;

    for (int32_t i = 0; error == KAFKA_NONE && i < count; i++) {
        struct coordinator_topic topic = {.at = i, .count = count};

        if (old) {
            topic.name = in->topics.at[i].name;
        } else if (r->call.version < IDS_FROM) {
            topic.name = in->groups.at[r->call.at].topics.at[i].name;
        } else {
            topic.id = in->groups.at[r->call.at].topics.at[i].topic_id;
        }
        coordinator_request_check_topic(r, ACL_DESCRIBE, topic);
    }
    return error;
}

static void complete_response(struct coordinator_request *r)
{
    missed_recovery_check(r, replay_starts_fill);
}

void handle_offset_fetch(struct request *rq, const struct offset_fetch_request *in,
                         struct offset_fetch_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_offset_fetch);

    if (r == NULL) {
        return;
    }
    if (rq->version >= GROUPS_FROM) {
        out->groups = offset_fetch_response_groups_new(rq->arena, in->groups.len);
        r->count = out->groups.len;
    }
    r->confirms = true;
    r->key_of = group_of_offset_fetch;
    r->refuse = refuse_offset_fetch;
    r->authorize = authorize;
    r->done = complete_response;
    coordinator_request_start(r);
}

/* broker/handlers/offset_commit.c: OffsetCommit: to the group's coordinator (broker/coordinators/groups/offsets/offsets_commit.c).
 *
 * FAILURE  The answer has no place for an error of the group: each partition has it.
 */
#include "schema/offset_commit.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

enum { IDS_FROM = 10 };

static struct bytes group_of_offset_commit(const struct coordinator_request *r)
{
    return ((const struct offset_commit_request *)r->call.in)->group_id;
}

static void refuse_offset_commit(struct coordinator_call *c, enum kafka_error error)
{
    const struct offset_commit_request *in = c->in;
    struct offset_commit_response *out = c->out;

    out->topics = offset_commit_response_topics_new(c->arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct offset_commit_request_topic *from = &in->topics.at[i];
        struct offset_commit_response_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->topic_id = from->topic_id;
        to->partitions = offset_commit_response_partitions_new(c->arena, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k].partition_index = from->partitions.at[k].partition_index;
            to->partitions.at[k].error_code = coordinator_topic_error(c, i, error);
        }
    }
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct offset_commit_request *in = r->call.in;
    enum kafka_error error = coordinator_request_needs(r, ACL_READ, ACL_GROUP);

    for (int32_t i = 0; error == KAFKA_NONE && i < in->topics.len; i++) {
        coordinator_request_check_topic(
            r, ACL_READ,
            (struct coordinator_topic){.name = r->call.version >= IDS_FROM ? BYTES_NULL
                                                                           : in->topics.at[i].name,
                                       .id = in->topics.at[i].topic_id,
                                       .at = i,
                                       .count = in->topics.len});
    }
    return error;
}

void handle_offset_commit(struct request *rq, const struct offset_commit_request *in,
                          struct offset_commit_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_offset_commit);

    if (r != NULL) {
        r->key_of = group_of_offset_commit;
        r->refuse = refuse_offset_commit;
        r->authorize = authorize;
        r->writes = true;
        coordinator_request_start(r);
    }
}

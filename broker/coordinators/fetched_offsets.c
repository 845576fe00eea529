/* broker/coordinators/fetched_offsets.c: walks both forms of the response.
 *
 * A response has either `topics` for its only group, or `groups`.
 */
#include "broker/coordinators/fetched_offsets.h"

#include "schema/offset_fetch.h"

/* A macro, because the two forms have different partition types. */
#define FETCHED(group, t, p)                                                    \
    ((struct fetched_offset){(group), with_partition((t), (p).partition_index), \
                             (p).partition_index, &(p).committed_leader_epoch,  \
                             &(p).committed_offset, &(p).error_code})

static const struct image_topic *with_partition(const struct image_topic *t, int32_t partition)
{
    return t != NULL && partition >= 0 && partition < t->partition_count ? t : NULL;
}

void fetched_offsets_visit(const struct coordinator_request *r, int32_t group,
                           void (*visit)(void *context, struct fetched_offset o), void *context)
{
    const struct offset_fetch_response *out = r->call.out;
    const struct image *image = r->rq->core->image;

    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct offset_fetch_response_topic *topic = &out->topics.at[i];
        const struct image_topic *t = image_topic_by_name(image, topic->name);

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            visit(context, FETCHED(group, t, topic->partitions.at[k]));
        }
    }
    for (int32_t i = 0; group < out->groups.len && i < out->groups.at[group].topics.len; i++) {
        const struct offset_fetch_response_group_topic *topic = &out->groups.at[group].topics.at[i];
        const struct image_topic *t = uuid_is_zero(topic->topic_id)
                                          ? image_topic_by_name(image, topic->name)
                                          : image_topic_by_id(image, topic->topic_id);

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            visit(context, FETCHED(group, t, topic->partitions.at[k]));
        }
    }
}

bool fetched_offsets_are_all(const struct coordinator_request *r, int32_t group)
{
    const struct offset_fetch_request *in = r->call.in;

    return (group < in->groups.len ? in->groups.at[group].topics.len : in->topics.len) < 0;
}

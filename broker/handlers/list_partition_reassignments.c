/* broker/handlers/list_partition_reassignments.c: ListPartitionReassignments (KIP-455): lists the reassignments in progress.
 * Rebuilding a replica after a lost disk is not listed as a reassignment.
 */
#include "schema/list_partition_reassignments.h"
#include "broker/handlers/handler.h"

#include "broker/controller/reassignment.h"

static struct int32_array nodes_that(const struct image_partition *p,
                                     bool (*are)(const struct image_partition *p, int32_t at),
                                     struct arena *arena)
{
    struct int32_array out = int32_array_new(arena, p->replica_count);
    int32_t count = 0;

    for (int32_t i = 0; i < out.len; i++) {
        if (are(p, i)) {
            out.at[count++] = p->replicas[i];
        }
    }
    out.len = count;
    return out;
}

static bool any(const struct image_partition *p, int32_t at)
{
    (void)p;
    (void)at;
    return true;
}

static bool is_reassigned(const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (reassignment_adds(p, i) || reassignment_removes(p, i)) {
            return true;
        }
    }
    return false;
}

static bool is_requested(const struct list_partition_reassignments_request_topic *requested,
                         int32_t partition)
{
    for (int32_t i = 0; requested != NULL && i < requested->partition_indexes.len; i++) {
        if (requested->partition_indexes.at[i] == partition) {
            return true;
        }
    }
    return requested == NULL;
}

/* Lists the reassignments of one topic: of the requested partitions, or of all if the filter is NULL. */
static void list_topic(struct list_partition_reassignments_response *out,
                       const struct image_topic *topic,
                       const struct list_partition_reassignments_request_topic *requested,
                       struct arena *arena)
{
    struct list_partition_reassignments_response_topic *t = &out->topics.at[out->topics.len];
    int32_t count = 0;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        count += is_reassigned(&topic->partitions[i]) && is_requested(requested, i) ? 1 : 0;
    }
    if (count == 0) {
        return;
    }
    t->name = topic->name;
    t->partitions = list_partition_reassignments_response_partitions_new(arena, count);
    if (t->partitions.len == 0) {
        return;
    }
    out->topics.len++;
    count = 0;
    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct image_partition *p = &topic->partitions[i];

        if (is_reassigned(p) && is_requested(requested, i)) {
            struct list_partition_reassignments_response_partition *to = &t->partitions.at[count++];
            to->partition_index = i;
            to->replicas = nodes_that(p, any, arena);
            to->adding_replicas = nodes_that(p, reassignment_adds, arena);
            to->removing_replicas = nodes_that(p, reassignment_removes, arena);
        }
    }
}

void handle_list_partition_reassignments(struct request *rq,
                                         const struct list_partition_reassignments_request *in,
                                         struct list_partition_reassignments_response *out)
{
    int32_t count = in->topics.len < 0 ? image_topic_count(rq->image) : in->topics.len;

    out->topics = list_partition_reassignments_response_topics_new(rq->arena, count);
    out->topics.len = 0;
    for (int32_t i = 0; i < count && !rq->arena->exhausted; i++) {
        const struct list_partition_reassignments_request_topic *requested =
            in->topics.len < 0 ? NULL : &in->topics.at[i];
        const struct image_topic *topic = requested == NULL
                                              ? image_topic_at(rq->image, i)
                                              : access_checked_topic(rq->image, requested->name);
        if (topic != NULL) {
            list_topic(out, topic, requested, rq->arena);
        }
    }
}

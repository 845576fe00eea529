/* broker/coordinators/groups/group_use.c: finds the groups of some topics in one pass over a coordinator's groups.
 *
 * Offsets that are not durable yet, or that a forced recovery may move back, are reported as 0.
 */
#include "broker/coordinators/groups/group_use.h"

#include "base/array.h"
#include "base/sort.h"
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/image/cluster_links.h"
#include "broker/image/sqs_catalog.h"
#include "broker/queues/limits/queue_survey.h"

/* Returns -1 if the topic was not requested. */
static int32_t index_of(const struct use_report *r, struct bytes name)
{
    const struct string_array *topics = &r->in->topics;
    const int32_t at = LOWER_BOUND(i, topics->len, bytes_compare(topics->at[i], name) < 0);

    return at < topics->len && bytes_equal(topics->at[at], name) ? at : -1;
}

struct queue_use_response_reader *use_report_add(struct use_report *r, int32_t topic_index,
                                                 struct bytes group)
{
    struct queue_use_response_readers *all = &r->out->readers;

    r->out->uses.at[topic_index].is_attached |= !bytes_starts_with(group, BYTES(LINK_GROUP_PREFIX));
    if (!r->in->wants_readers ||
        !ARRAY_RESERVE(r->arena, all->at, r->reader_capacity, all->len + 1, INT32_MAX)) {
        return NULL;
    }
    all->at[all->len] = (struct queue_use_response_reader){.topic_index = topic_index,
                                                           .group = arena_copy(r->arena, group)};
    return &all->at[all->len++];
}

static void report_share_group(const struct groups *g, const struct group *group,
                               struct use_report *r)
{
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(groups_image(g), group->id);

    for (int32_t i = 0; i < group->share->topics.len; i++) {
        const struct share_topic *topic = &group->share->topics.at[i];
        const int32_t at = index_of(r, topic->name);

        if (at < 0 || (queue != NULL && uuid_equal(queue->topic_id, topic->id))) {
            continue;
        }
        struct queue_use_response_reader *reader = use_report_add(r, at, group->id);

        if (reader != NULL) {
            reader->is_share = true;
        }
    }
}

static void report_offsets(const struct groups *g, const struct group *group, int32_t topic_index,
                           struct use_report *r)
{
    const struct image_topic *topic =
        image_topic_by_name(groups_image(g), r->in->topics.at[topic_index]);
    struct queue_use_response_reader *reader = use_report_add(r, topic_index, group->id);

    if (reader == NULL || topic == NULL || group->subject.end_offset > g->base.durable_offset ||
        list_linked(&group->subject.touched)) {
        return;
    }
    reader->offsets = int64_array_new(r->arena, topic->partition_count);
    for (int32_t i = 0; i < reader->offsets.len; i++) {
        const struct committed_offset *o = offsets_find(g, group, topic->name, i);

        reader->offsets.at[i] =
            o == NULL || offsets_of_other_topic(o, topic->id) || offsets_is_unchecked(g, topic, o)
                ? 0
                : o->offset;
    }
}

static void report_consumer_group(const struct groups *g, const struct group *group,
                                  struct use_report *r)
{
    const struct group_type *type = group->type;

    map_for_each(&group->offsets.topics, link)
    {
        const int32_t at = index_of(r, CONTAINER_OF(link, const struct offsets_topic, link)->name);

        if (at >= 0) {
            report_offsets(g, group, at, r);
        }
    }
    /* Groups that hide their subscriptions are not consumers, but workers of Kafka Connect, for example. */
    if (type == NULL || type->subscribes == NULL || type->is_empty(group) ||
        (type->hides_subscriptions != NULL && type->hides_subscriptions(group))) {
        return;
    }
    for (int32_t i = 0; i < r->in->topics.len; i++) {
        if (type->subscribes(group, r->in->topics.at[i]) &&
            offsets_topic_find(g, group, r->in->topics.at[i]) == NULL) {
            (void)use_report_add(r, i, group->id);
        }
    }
}

void groups_report_readers(const struct groups *g, struct use_report *r)
{
    map_for_each(&g->by_id, link)
    {
        const struct group *group = CONTAINER_OF(link, const struct group, link);

        (group->share != NULL ? report_share_group : report_consumer_group)(g, group, r);
    }
}

void groups_report_use(const struct groups *g, struct bytes id, struct queue_use_response_use *out)
{
    const struct group *group = group_find(g, id);

    if (group == NULL) {
        return;
    }
    if (group->share == NULL || !list_empty(&group->share->members) ||
        image_sqs_queue_of_group(groups_image(g), id) != NULL) {
        out->is_busy = true;
        return;
    }
    queue_survey_note(out, (uint64_t)group->subject.end_offset);
    for (int32_t i = 0; i < group->share->topics.len; i++) {
        out->is_attached = true;
        out->is_busy |=
            !mirror_is_writable(image_mirror(groups_image(g), group->share->topics.at[i].id));
    }
}

/* broker/coordinators/groups/consumer/consumer_describe.c: a consumer group as others see it: its state, its members, and whether somebody may
 * commit or read offsets in it.
 *
 * The state and the rules for commits are those of epochs/epoch_group.h.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

enum { TYPE_CLASSIC = 0, TYPE_CONSUMER = 1 };

void consumer_list(const struct group *group, struct group_listing *out)
{
    *out = (struct group_listing){.id = group->id,
                                  .protocol_type = BYTES("consumer"),
                                  .state = epoch_group_state(&group->consumer->base),
                                  .type = BYTES("consumer")};
}

/* ---- ConsumerGroupDescribe ---- */

/* A topic that is gone has no name and is left out. */
static void show_parts(const struct image *image, struct arena *a, struct group_parts parts,
                       struct consumer_group_describe_response_assignment *out)
{
    int32_t topics = group_parts_run_count(parts);

    out->topic_partitions = consumer_group_describe_response_topic_partitions_new(a, topics);
    if (out->topic_partitions.len < topics) {
        return;
    }
    out->topic_partitions.len = 0;
    for (int32_t from = 0, to; from < parts.len; from = to) {
        const struct image_topic *t = image_topic_by_id(image, parts.at[from].topic_id);

        for (to = from;
             to < parts.len && uuid_equal(parts.at[to].topic_id, parts.at[from].topic_id);) {
            to++;
        }
        if (t == NULL) {
            continue;
        }
        struct consumer_group_describe_response_topic_partition *row =
            &out->topic_partitions.at[out->topic_partitions.len++];
        row->topic_id = t->id;
        row->topic_name = arena_copy(a, t->name);
        row->partitions = int32_array_new(a, to - from);
        for (int32_t i = 0; i < row->partitions.len; i++) {
            row->partitions.at[i] = parts.at[from + i].partition;
        }
    }
}

static void show_member(const struct image *image, struct arena *a, const struct consumer_member *m,
                        struct consumer_group_describe_response_member *out)
{
    out->member_id = arena_copy(a, m->base.id);
    out->instance_id = arena_copy(a, m->base.instance_id);
    out->rack_id = arena_copy(a, m->base.rack_id);
    out->member_epoch = m->base.epoch;
    out->client_id = arena_copy(a, m->base.client_id);
    out->client_host = arena_copy(a, m->base.client_host);
    out->subscribed_topic_names = string_array_new(a, m->names.len);
    for (int32_t i = 0; i < out->subscribed_topic_names.len; i++) {
        out->subscribed_topic_names.at[i] = arena_copy(a, m->names.at[i]);
    }
    out->subscribed_topic_regex = m->regex.at == NULL ? BYTES("") : arena_copy(a, m->regex);
    show_parts(image, a, group_parts_join(a, m->base.assigned, m->base.revoking), &out->assignment);
    show_parts(image, a, m->base.target, &out->target_assignment);
    out->member_type = consumer_member_is_classic(m) ? TYPE_CLASSIC : TYPE_CONSUMER;
}

void consumer_describe(struct groups *g, const struct group *group, struct arena *a,
                       struct consumer_group_describe_response_group *out)
{
    const struct consumer_group *cg = group->consumer;
    const struct image *image = groups_image(g);
    int32_t at = 0;

    out->group_state = epoch_group_state(&cg->base);
    out->group_epoch = cg->base.epoch;
    out->assignment_epoch = cg->base.target_epoch;
    out->assignor_name = bytes_of(consumer_assignor(g, group)->name);
    out->members = consumer_group_describe_response_members_new(a, (int32_t)cg->base.members.len);
    list_for_each (&cg->base.members, link) {
        if (at < out->members.len) { /* else the arena is exhausted */
            show_member(image, a, CONTAINER_OF(link, const struct consumer_member, base.link),
                        &out->members.at[at++]);
        }
    }
}

/* ---- offsets ---- */

enum kafka_error consumer_check_commit(struct groups *g, struct group *group,
                                       const struct group_committer *by, struct bytes topic,
                                       int32_t partition)
{
    const struct epoch_member *m;
    enum kafka_error error = epoch_check_commit(g, &group->consumer->base, by, &m);

    if (m == NULL || topic.at == NULL) {
        return error;
    }
    const struct image_topic *t = image_topic_by_name(groups_image(g), topic);
    return epoch_check_commit_of(
        m, by, t == NULL ? NULL : &(struct group_part){.topic_id = t->id, .partition = partition});
}

enum kafka_error consumer_check_fetch(struct groups *g, struct group *group, struct bytes member_id,
                                      int32_t member_epoch)
{
    return epoch_check_fetch(g, &group->consumer->base, member_id, member_epoch);
}

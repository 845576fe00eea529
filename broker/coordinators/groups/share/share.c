/* broker/coordinators/groups/share/share.c: the in-memory state of share groups and their members, and ShareGroupDescribe.
 *
 * A share group is Empty or Stable. Its members never wait for each other, so there is no state in between.
 */
#include "broker/coordinators/groups/share/share.h"

#include <stdlib.h>

#include "base/sort.h"
#include "broker/coordinators/groups/share/share_internal.h"
#include "schema/share_group_describe.h"

/* ---- members ---- */

struct share_group_member *share_member_find(const struct group *group, struct bytes id)
{
    list_for_each (&group->share->members, link) {
        struct share_group_member *m = CONTAINER_OF(link, struct share_group_member, link);

        if (bytes_equal(m->id, id)) {
            return m;
        }
    }
    return NULL;
}

struct share_group_member *share_member_add(struct groups *g, struct group *group, struct bytes id)
{
    struct share_group_member *m = group_take(g, sizeof(*m));
    struct bytes copy = group_copy(g, id);

    if (m == NULL || copy.at == NULL) {
        mem_counted_free(m);
        group_copy_free(copy);
        return NULL;
    }
    m->group = group;
    m->id = copy;
    list_add_last(&group->share->members, &m->link);
    g->base.host.stats->group_members_share++;
    return m;
}

void share_member_free(struct groups *g, struct share_group_member *m)
{
    coordinator_timer_stop(&g->base, &m->session);
    list_remove(&m->group->share->members, &m->link);
    group_copy_free(m->id);
    group_copy_free(m->rack);
    group_copy_free(m->client_id);
    group_copy_free(m->client_host);
    mem_counted_free(m->topics.at);
    mem_counted_free(m->target.at);
    mem_counted_free(m->assigned.at);
    mem_counted_free(m);
    g->base.host.stats->group_members_share--;
}

void share_names_sort(struct string_array *names)
{
    int32_t kept = 1;

    if (names->len < 2) {
        return;
    }
    qsort(names->at, (size_t)names->len, sizeof(names->at[0]), sort_compare_bytes);
    for (int32_t i = 1; i < names->len; i++) {
        if (!bytes_equal(names->at[i], names->at[kept - 1])) {
            names->at[kept++] = names->at[i];
        }
    }
    names->len = kept;
}

bool share_member_subscribes(const struct share_group_member *m, struct bytes topic)
{
    return m->topics.len > 0 && bsearch(&topic, m->topics.at, (size_t)m->topics.len, sizeof(topic),
                                        sort_compare_bytes) != NULL;
}

/* ---- the group ---- */

void share_topics_free(struct share_topics *topics)
{
    for (int32_t i = 0; i < topics->len; i++) {
        group_copy_free(topics->at[i].name);
    }
    mem_counted_free(topics->at);
    *topics = (struct share_topics){0};
}

static void share_free(struct groups *g, struct group *group)
{
    list_for_each (&group->share->members, link) {
        share_member_free(g, CONTAINER_OF(link, struct share_group_member, link));
    }
    share_topics_free(&group->share->topics);
    mem_counted_free(group->share);
    group->share = NULL;
    g->share_count--;
    list_add_last(&g->non_share, &group->non_share_link);
    group->type = NULL;
}

static void share_loaded(struct groups *g, struct group *group)
{
    list_for_each (&group->share->members, link) {
        struct share_group_member *m = CONTAINER_OF(link, struct share_group_member, link);

        if (m->client_id.at == NULL) {
            share_member_free(g, m);
        } else {
            share_session_start(g, m);
        }
    }
    group->share->is_stale = true;
}

static bool share_is_empty(const struct group *group)
{
    return list_empty(&group->share->members);
}

static struct bytes state_of(const struct group *group)
{
    return share_is_empty(group) ? BYTES("Empty") : BYTES("Stable");
}

static void share_list(const struct group *group, struct group_listing *out)
{
    out->protocol_type = out->type = BYTES("share");
    out->state = state_of(group);
}

static void share_measure(const struct group *group, struct group_numbers *out)
{
    out->member_count = group->share->members.len;
    out->generation = group->share->epoch;
}

static const struct group_type share_type = {
    .free = share_free,
    .loaded = share_loaded,
    .is_empty = share_is_empty,
    .put_tombstones = share_put_tombstones,
    .list = share_list,
    .measure = share_measure,
};

enum err share_new(struct groups *g, struct group *group)
{
    ASSERT(group->type == NULL);
    group->share = group_take(g, sizeof(*group->share));
    if (group->share == NULL) {
        return fail(ERR_NOMEM, "out of memory for a share group");
    }
    group->type = &share_type;
    g->share_count++;
    list_remove(&g->non_share, &group->non_share_link);
    group->share->epoch = group->share->target_epoch = SHARE_FIRST_EPOCH;
    return OK;
}

struct group *share_add(struct groups *g, struct bytes id)
{
    struct group *group = group_add(g, id);

    if (group != NULL && share_new(g, group) != OK) {
        groups_break(g);
        group_remove(g, group);
        return NULL;
    }
    return group;
}

struct bytes share_why_not_found(struct arena *a, const struct group *group, struct bytes id)
{
    return arena_format(a, "Group %.*s %s.", BYTES_ARG(id),
                        group == NULL ? "not found" : "is not a share group");
}

/* ---- ShareGroupDescribe ---- */

static void describe_assignment(const struct groups *g, struct share_assignment assigned,
                                struct arena *a,
                                struct share_group_describe_response_topic_partitions *out)
{
    int32_t shown = 0;

    *out = share_group_describe_response_topic_partitions_new(a, assigned.len);
    for (int32_t i = 0; i < out->len; i++) {
        const struct image_topic *topic = image_topic_by_id(groups_image(g), assigned.at[i].id);
        struct share_group_describe_response_topic_partition *to = &out->at[shown];

        if (topic == NULL) {
            continue;
        }
        to->topic_id = topic->id;
        to->topic_name = arena_copy(a, topic->name);
        to->partitions = int32_array_new(a, assigned.at[i].partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k] = assigned.at[i].partitions.at[k];
        }
        shown++;
    }
    out->len = shown;
}

static void describe_member(const struct groups *g, const struct share_group_member *m,
                            struct arena *a, struct share_group_describe_response_member *out)
{
    out->member_id = arena_copy(a, m->id);
    out->rack_id = arena_copy(a, m->rack);
    out->member_epoch = m->epoch;
    out->client_id = arena_copy(a, m->client_id);
    out->client_host = arena_copy(a, m->client_host);
    out->subscribed_topic_names = string_array_new(a, m->topics.len);
    for (int32_t i = 0; i < out->subscribed_topic_names.len; i++) {
        out->subscribed_topic_names.at[i] = arena_copy(a, m->topics.at[i]);
    }
    describe_assignment(g, m->assigned, a, &out->assignment.topic_partitions);
}

static void describe_group(const struct groups *g, const struct group *group, struct arena *a,
                           struct share_group_describe_response_group *out)
{
    int32_t at = 0;

    out->group_state = state_of(group);
    out->group_epoch = group->share->epoch;
    out->assignment_epoch = group->share->target_epoch;
    out->assignor_name = BYTES("simple");
    out->members = share_group_describe_response_members_new(a, (int32_t)group->share->members.len);
    list_for_each (&group->share->members, link) {
        if (at < out->members.len) {
            describe_member(g, CONTAINER_OF(link, struct share_group_member, link), a,
                            &out->members.at[at++]);
        }
    }
}

void group_share_describe(struct groups *g, struct coordinator_call *c)
{
    const struct share_group_describe_request *in = c->in;
    struct share_group_describe_response *out = c->out;
    struct share_group_describe_response_group *answer = &out->groups.at[c->at];
    struct group *group = group_find(g, in->group_ids.at[c->at]);

    answer->group_id = in->group_ids.at[c->at];
    if (!group_id_ok(answer->group_id)) {
        answer->error_code = KAFKA_INVALID_GROUP_ID;
    } else if (group == NULL || group->share == NULL) {
        answer->error_code = KAFKA_GROUP_ID_NOT_FOUND;
        answer->error_message = share_why_not_found(c->arena, group, answer->group_id);
    } else {
        describe_group(g, group, c->arena, answer);
    }
    group_call_end(g, group, c);
}

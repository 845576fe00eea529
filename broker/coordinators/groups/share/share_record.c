/* broker/coordinators/groups/share/share_record.c: writes and applies the records of share groups, in Kafka's formats.
 *
 * Compaction keeps only the last record of each key, so a replay may see a group's records in any order. A record with a value
 * therefore creates the group and the member that it names, if they are missing. A tombstone for a missing group or member is ignored.
 */
#include <stdlib.h>

#include "broker/coordinators/groups/share/share_internal.h"
#include "schema/share_group_records.h"

enum {
    KIND_MEMBER = 10,
    KIND_EPOCH = 11,
    KIND_TARGET_EPOCH = 12,
    KIND_TARGET = 13,
    KIND_ASSIGNED = 14,
    KIND_TOPICS = 15,
};

/* ---- writing ---- */

void share_put_member(struct groups *g, struct group *group, struct bytes id,
                      const struct share_group_member_metadata_value *value)
{
    const struct share_group_member_metadata_key key = {group->id, id};

    groups_put(g, group, &GROUP_RECORD(share_group_member_metadata, 0, &key, value));
}

void share_put_member_tombstones(struct groups *g, struct share_group_member *m)
{
    struct group *group = m->group;
    const struct share_group_current_member_assignment_key assigned = {group->id, m->id};
    const struct share_group_target_assignment_member_key target = {group->id, m->id};

    groups_put(g, group, &GROUP_RECORD(share_group_current_member_assignment, 0, &assigned, NULL));
    groups_put(g, group, &GROUP_RECORD(share_group_target_assignment_member, 0, &target, NULL));
    share_put_member(g, group, m->id, NULL);
}

void share_put_epoch(struct groups *g, struct group *group, int32_t epoch, int64_t metadata_hash)
{
    const struct share_group_metadata_key key = {group->id};
    const struct share_group_metadata_value value = {.epoch = epoch,
                                                     .metadata_hash = metadata_hash};

    groups_put(g, group, &GROUP_RECORD(share_group_metadata, 0, &key, &value));
    g->base.host.stats->group_rebalances_share++;
}

void share_put_next_epoch(struct groups *g, struct group *group, int64_t metadata_hash)
{
    share_put_epoch(g, group, group->share->epoch + 1, metadata_hash);
}

void share_put_target(struct groups *g, struct share_group_member *m,
                      struct share_assignment target)
{
    const struct share_group_target_assignment_member_key key = {m->group->id, m->id};
    const struct share_group_target_assignment_member_value value = {
        .topic_partitions = share_group_target_assignment_member_value_topic_partitions_new(
            &g->base.scratch, target.len)};

    for (int32_t i = 0; i < value.topic_partitions.len; i++) {
        value.topic_partitions.at[i].topic_id = target.at[i].id;
        value.topic_partitions.at[i].partitions = target.at[i].partitions;
    }
    groups_put(g, m->group, &GROUP_RECORD(share_group_target_assignment_member, 0, &key, &value));
}

void share_put_target_epoch(struct groups *g, struct group *group, int64_t target_ms)
{
    const struct share_group_target_assignment_metadata_key key = {group->id};
    const struct share_group_target_assignment_metadata_value value = {
        .assignment_epoch = group->share->epoch, .assignment_timestamp = target_ms};

    groups_put(g, group, &GROUP_RECORD(share_group_target_assignment_metadata, 0, &key, &value));
}

void share_put_assigned(struct groups *g, struct share_group_member *m, int32_t epoch,
                        struct share_assignment assigned)
{
    const struct share_group_current_member_assignment_key key = {m->group->id, m->id};
    const struct share_group_current_member_assignment_value value = {
        .member_epoch = epoch,
        .previous_member_epoch = epoch == m->epoch ? m->previous_epoch : m->epoch,
        .assigned_partitions = share_group_current_member_assignment_value_assigned_partitions_new(
            &g->base.scratch, assigned.len),
    };

    for (int32_t i = 0; i < value.assigned_partitions.len; i++) {
        value.assigned_partitions.at[i].topic_id = assigned.at[i].id;
        value.assigned_partitions.at[i].partitions = assigned.at[i].partitions;
    }
    groups_put(g, m->group, &GROUP_RECORD(share_group_current_member_assignment, 0, &key, &value));
}

static struct int32_array partitions_below(struct arena *a, int32_t count)
{
    struct int32_array partitions = int32_array_new(a, count);

    for (int32_t i = 0; i < partitions.len; i++) {
        partitions.at[i] = i;
    }
    return partitions;
}

void share_put_topics(struct groups *g, struct group *group, struct share_topics topics)
{
    struct arena *a = &g->base.scratch;
    const struct share_group_state_partition_metadata_key key = {group->id};
    struct share_group_state_partition_metadata_value value = {
        .initialized_topics =
            share_group_state_partition_metadata_value_topic_partitions_infos_new(a, topics.len),
        .deleting_topics =
            share_group_state_partition_metadata_value_deleting_topics_new(a, topics.len),
    };

    value.initialized_topics.len = value.deleting_topics.len = 0;
    for (int32_t i = 0; i < topics.len && !a->exhausted; i++) {
        const struct share_topic *t = &topics.at[i];

        if (t->partition_count == 0) {
            value.deleting_topics.at[value.deleting_topics.len++] =
                (struct share_group_state_partition_metadata_value_deleting_topic){
                    .topic_id = t->id, .topic_name = t->name};
        } else {
            value.initialized_topics.at[value.initialized_topics.len++] =
                (struct share_group_state_partition_metadata_value_topic_partitions_info){
                    .topic_id = t->id,
                    .topic_name = t->name,
                    .partitions = partitions_below(a, t->partition_count)};
        }
    }
    groups_put(g, group, &GROUP_RECORD(share_group_state_partition_metadata, 0, &key, &value));
}

void share_put_tombstones(struct groups *g, struct group *group)
{
    const struct share_group_target_assignment_metadata_key target = {group->id};
    const struct share_group_state_partition_metadata_key topics = {group->id};
    const struct share_group_metadata_key epoch = {group->id};

    ASSERT(list_empty(&group->share->members));
    groups_put(g, group, &GROUP_RECORD(share_group_target_assignment_metadata, 0, &target, NULL));
    groups_put(g, group, &GROUP_RECORD(share_group_state_partition_metadata, 0, &topics, NULL));
    groups_put(g, group, &GROUP_RECORD(share_group_metadata, 0, &epoch, NULL));
}

/* ---- applying ---- */

/* Sets *out to the share group with this id. If there is none, creates the group if `create` is set, and else sets *out to NULL. */
static enum err group_of_record(struct groups *g, struct bytes id, bool create, struct group **out)
{
    struct group *group = group_find(g, id);

    *out = NULL;
    if (create && group == NULL && (group = group_add(g, id)) == NULL) {
        return ERR_NOMEM;
    }
    if (create && group->share == NULL) {
        group_drop_type(
            g, group); /* offsets replayed earlier may have created a classic group with this id */
        TRY(share_new(g, group));
    }
    *out = group != NULL && group->share != NULL ? group : NULL;
    return OK;
}

static enum err member_of_record(struct groups *g, struct bytes group_id, struct bytes id,
                                 bool create, struct share_group_member **out)
{
    struct group *group;

    TRY(group_of_record(g, group_id, create, &group));
    *out = group == NULL ? NULL : share_member_find(group, id);
    if (*out == NULL && create && (*out = share_member_add(g, group, id)) == NULL) {
        return ERR_NOMEM;
    }
    return OK;
}

/* Replaces *text with a copy of `value`, which may point into the old *text. */
static void text_replace(struct groups *g, struct bytes *text, struct bytes value)
{
    struct bytes copy = group_copy(g, value);

    group_copy_free(*text);
    *text = copy;
}

static enum err names_replace(struct groups *g, struct string_array *names,
                              struct string_array value)
{
    size_t bytes = (size_t)value.len * sizeof(struct bytes);

    for (int32_t i = 0; i < value.len; i++) {
        bytes += value.at[i].len;
    }
    struct bytes *copy = group_take(g, bytes + 1);
    if (copy == NULL) {
        return ERR_NOMEM;
    }
    uint8_t *text = (uint8_t *)(copy + value.len);
    for (int32_t i = 0; i < value.len; i++) {
        copy[i] = (struct bytes){memcpy(text, value.at[i].at, value.at[i].len), value.at[i].len};
        text += value.at[i].len;
    }
    mem_counted_free(names->at);
    *names = (struct string_array){copy, value.len};
    share_names_sort(names);
    return OK;
}

static enum err assignment_replace(struct groups *g, struct share_assignment *assignment,
                                   struct share_assignment value)
{
    size_t bytes = (size_t)value.len * sizeof(value.at[0]);

    for (int32_t i = 0; i < value.len; i++) {
        bytes += (size_t)value.at[i].partitions.len * sizeof(int32_t);
    }
    struct share_assigned_topic *copy = group_take(g, bytes + 1);
    if (copy == NULL) {
        return ERR_NOMEM;
    }
    int32_t *next = (int32_t *)(copy + value.len);
    for (int32_t i = 0; i < value.len; i++) {
        copy[i] = (struct share_assigned_topic){value.at[i].id, {next, value.at[i].partitions.len}};
        for (int32_t k = 0; k < value.at[i].partitions.len; k++) {
            *next++ = value.at[i].partitions.at[k];
        }
    }
    mem_counted_free(assignment->at);
    *assignment = (struct share_assignment){copy, value.len};
    return OK;
}

static enum err assignment_new(struct groups *g, int32_t len, struct share_assignment *out)
{
    *out = (struct share_assignment){
        ARENA_ARRAY(&g->base.scratch, struct share_assigned_topic, len), len};
    return out->at == NULL ? ERR_NOMEM : OK;
}

static enum err apply_member(struct groups *g, const struct share_group_member_metadata_key *key,
                             const struct share_group_member_metadata_value *v)
{
    struct share_group_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    if (m == NULL) {
        return OK;
    }
    m->group->share->is_stale = true;
    if (v == NULL) {
        share_member_free(g, m);
        return OK;
    }
    text_replace(g, &m->rack, v->rack_id);
    text_replace(g, &m->client_id, v->client_id);
    text_replace(g, &m->client_host, v->client_host);
    return names_replace(g, &m->topics, v->subscribed_topic_names);
}

static enum err apply_target(struct groups *g,
                             const struct share_group_target_assignment_member_key *key,
                             const struct share_group_target_assignment_member_value *v)
{
    struct share_assignment target;
    struct share_group_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    TRY(assignment_new(g, v == NULL ? 0 : v->topic_partitions.len, &target));
    for (int32_t i = 0; v != NULL && i < target.len; i++) {
        target.at[i].id = v->topic_partitions.at[i].topic_id;
        target.at[i].partitions = v->topic_partitions.at[i].partitions;
    }
    return m == NULL ? OK : assignment_replace(g, &m->target, target);
}

static enum err apply_assigned(struct groups *g,
                               const struct share_group_current_member_assignment_key *key,
                               const struct share_group_current_member_assignment_value *v)
{
    struct share_assignment assigned;
    struct share_group_member *m;

    TRY(member_of_record(g, key->group_id, key->member_id, v != NULL, &m));
    if (m == NULL) {
        return OK;
    }
    TRY(assignment_new(g, v == NULL ? 0 : v->assigned_partitions.len, &assigned));
    for (int32_t i = 0; v != NULL && i < assigned.len; i++) {
        assigned.at[i].id = v->assigned_partitions.at[i].topic_id;
        assigned.at[i].partitions = v->assigned_partitions.at[i].partitions;
    }
    m->epoch = v == NULL ? 0 : v->member_epoch;
    m->previous_epoch = v == NULL ? 0 : v->previous_member_epoch;
    return assignment_replace(g, &m->assigned, assigned);
}

static enum err apply_epoch(struct groups *g, const struct share_group_metadata_key *key,
                            const struct share_group_metadata_value *v)
{
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (v != NULL) {
        ASSERT(group != NULL);
        group->share->epoch = v->epoch;
        group->share->metadata_hash = v->metadata_hash;
    } else if (group != NULL && groups_is_loading(g)) {
        group_remove(g, group); /* otherwise the operation that wrote the tombstone removes it */
    }
    return OK;
}

static enum err apply_target_epoch(struct groups *g,
                                   const struct share_group_target_assignment_metadata_key *key,
                                   const struct share_group_target_assignment_metadata_value *v)
{
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (group != NULL) {
        group->share->target_epoch = v == NULL ? SHARE_FIRST_EPOCH : v->assignment_epoch;
        group->share->target_ms = v == NULL ? 0 : v->assignment_timestamp;
    }
    return OK;
}

static int compare_topics(const void *a, const void *b)
{
    return uuid_compare(((const struct share_topic *)a)->id, ((const struct share_topic *)b)->id);
}

struct share_topic *share_topic_find(struct share_topics topics, struct uuid id)
{
    const struct share_topic key = {.id = id};

    return topics.len == 0
               ? NULL
               : bsearch(&key, topics.at, (size_t)topics.len, sizeof(key), compare_topics);
}

/* Weir leaves the record's InitializingTopics empty, because a partition creates its state at the first fetch. */
static enum err topics_of_record(struct groups *g,
                                 const struct share_group_state_partition_metadata_value *v,
                                 struct share_topics *out)
{
    size_t count = (size_t)v->initialized_topics.len + (size_t)v->deleting_topics.len;

    out->at = group_take(g, count * sizeof(out->at[0]) + 1);
    if (out->at == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < v->initialized_topics.len; i++) {
        const struct share_group_state_partition_metadata_value_topic_partitions_info *t =
            &v->initialized_topics.at[i];

        out->at[out->len++] =
            (struct share_topic){t->topic_id, group_copy(g, t->topic_name), t->partitions.len};
    }
    for (int32_t i = 0; i < v->deleting_topics.len; i++) {
        const struct share_group_state_partition_metadata_value_deleting_topic *t =
            &v->deleting_topics.at[i];

        out->at[out->len++] = (struct share_topic){t->topic_id, group_copy(g, t->topic_name), 0};
    }
    qsort(out->at, count, sizeof(out->at[0]), compare_topics);
    return OK;
}

static enum err apply_topics(struct groups *g,
                             const struct share_group_state_partition_metadata_key *key,
                             const struct share_group_state_partition_metadata_value *v)
{
    struct share_topics topics = {0};
    struct group *group;

    TRY(group_of_record(g, key->group_id, v != NULL, &group));
    if (group == NULL) {
        return OK;
    }
    TRY(v == NULL ? OK : topics_of_record(g, v, &topics));
    share_topics_free(&group->share->topics);
    group->share->topics = topics;
    group->share->is_stale = true;
    return OK;
}

bool share_is_record(int16_t kind)
{
    return kind >= KIND_MEMBER && kind <= KIND_TOPICS;
}

enum err share_apply(struct groups *g, const struct group_record *r)
{
    switch (r->key_info->key) {
    case KIND_MEMBER:
        return apply_member(g, r->key, r->value);
    case KIND_EPOCH:
        return apply_epoch(g, r->key, r->value);
    case KIND_TARGET_EPOCH:
        return apply_target_epoch(g, r->key, r->value);
    case KIND_TARGET:
        return apply_target(g, r->key, r->value);
    case KIND_ASSIGNED:
        return apply_assigned(g, r->key, r->value);
    default:
        ASSERT(r->key_info->key == KIND_TOPICS);
        return apply_topics(g, r->key, r->value);
    }
}

/* broker/coordinators/groups/group_checkpoint.c: exports and imports committed offsets, and the topics of share groups.
 *
 * Leader epochs are left out, because a copy's log has its own.
 */
#include "broker/coordinators/groups/group_checkpoint.h"

#include "base/array.h"
#include "base/sort.h"
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/image/link_checkpoints.h"
#include "schema/checkpoints.h"
#include "schema/import_groups.h"
#include "schema/offset_commit.h"

#include <stdlib.h>

enum { COMMIT_VERSION = 10 };

/* ---- export ---- */

static void export_share(const struct share_group *share, struct arena *a,
                         struct saved_groups_group *out)
{
    out->share_epoch = share->epoch;
    out->topics = saved_groups_topics_new(a, share->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        out->topics.at[i].topic_id = share->topics.at[i].id;
        out->topics.at[i].partition_count = share->topics.at[i].partition_count;
    }
}

/* `t` is NULL if this core's image does not have the topic yet. Returns false if an offset is unchecked. */
static bool export_topic(const struct groups *g, const struct offsets_topic *stored,
                         const struct image_topic *t, struct arena *a,
                         struct saved_groups_topic *out)
{
    const struct committed_offset **offsets = offsets_sorted(a, stored);

    out->offsets = saved_groups_offsets_new(a, (int32_t)stored->partitions.len);
    out->offsets.len = 0;
    for (size_t i = 0; offsets != NULL && i < stored->partitions.len && !a->exhausted; i++) {
        const struct committed_offset *o = offsets[i];

        out->topic_id = t != NULL ? t->id : offsets[0]->topic_id;
        if (offsets_of_other_topic(o, out->topic_id)) {
            continue;
        }
        if (offsets_is_unchecked(g, t, o)) {
            return false;
        }
        out->offsets.at[out->offsets.len++] = (struct saved_groups_offset){
            .partition = o->partition, .offset = o->offset, .metadata = offsets_metadata(o)};
    }
    return true;
}

static bool export_offsets(const struct groups *g, const struct group *group, struct arena *a,
                           struct saved_groups_group *out)
{
    const struct offsets_topic **topics = offsets_topics_sorted(a, group);

    out->topics = saved_groups_topics_new(a, (int32_t)group->offsets.topics.len);
    for (int32_t i = 0; topics != NULL && i < out->topics.len; i++) {
        if (!export_topic(g, topics[i], image_topic_by_name(groups_image(g), topics[i]->name), a,
                          &out->topics.at[i])) {
            return false;
        }
    }
    return true;
}

struct subscriptions {
    const struct image *image;
    struct arena *arena;
    ARRAY_OF(struct bytes) names;
};

static void drop_repeats(struct subscriptions *s)
{
    const int32_t count = s->names.len;

    if (count == 0) {
        return;
    }
    qsort(s->names.at, (size_t)count, sizeof(*s->names.at), sort_compare_bytes);
    s->names.len = 1;
    for (int32_t i = 1; i < count; i++) {
        if (!bytes_equal(s->names.at[i], s->names.at[s->names.len - 1])) {
            s->names.at[s->names.len++] = s->names.at[i];
        }
    }
}

static void note_subscription(void *subscriptions, struct bytes topic)
{
    struct subscriptions *s = subscriptions;

    if (s->names.len > 2 * image_topic_count(s->image)) {
        drop_repeats(s);
    }
    if (image_topic_by_name(s->image, topic) != NULL) {
        (void)ARRAY_APPEND(s->arena, s->names.at, s->names.len, s->names.capacity, topic);
    }
}

static int saved_topic_order(const void *a, const void *b)
{
    const struct saved_groups_topic *x = a, *y = b;

    return uuid_compare(x->topic_id, y->topic_id);
}

/* Sets partition_count for each topic that members read, and in which a partition has no offset. */
static void export_uncommitted(const struct group *group, struct subscriptions *s,
                               struct saved_groups_topics *out)
{
    const size_t known = (size_t)out->len;
    int32_t capacity = out->len;

    s->names.len = 0;
    group->type->each_topic(group, note_subscription, s);
    drop_repeats(s);
    if (known > 1) {
        qsort(out->at, known, sizeof(*out->at), saved_topic_order);
    }
    for (int32_t i = 0; i < s->names.len; i++) {
        const struct image_topic *t = image_topic_by_name(s->image, s->names.at[i]);

        ASSERT(t != NULL);
        const struct saved_groups_topic topic = {.topic_id = t->id,
                                                 .partition_count = t->partition_count};
        struct saved_groups_topic *own =
            known == 0 ? NULL : bsearch(&topic, out->at, known, sizeof(topic), saved_topic_order);

        if (own == NULL) {
            (void)ARRAY_APPEND(s->arena, out->at, out->len, capacity, topic);
        } else if (own->offsets.len < t->partition_count) {
            own->partition_count = t->partition_count;
        }
    }
}

static int group_order(const void *a, const void *b)
{
    const struct saved_groups_group *x = a, *y = b;

    return bytes_compare(x->group_id, y->group_id);
}

struct bytes groups_export(const struct groups *g, struct arena *arena)
{
    struct saved_groups saved = {.groups = saved_groups_groups_new(arena, (int32_t)g->by_id.len)};
    struct subscriptions subscriptions = {.image = groups_image(g), .arena = arena};

    saved.groups.len = 0;
    map_for_each(&g->by_id, link)
    {
        const struct group *group = CONTAINER_OF(link, struct group, link);
        struct saved_groups_group one = {.group_id = group->id, .share_epoch = -1};

        if (group->share != NULL) {
            export_share(group->share, arena, &one);
        } else if (!export_offsets(g, group, arena, &one)) {
            return BYTES_NULL;
        } else if (group->type != NULL && !group->type->is_empty(group)) {
            export_uncommitted(group, &subscriptions, &one.topics);
        }
        if (one.topics.len > 0 && !arena->exhausted) {
            saved.groups.at[saved.groups.len++] = one;
        }
    }
    if (saved.groups.len == 0) {
        return BYTES("");
    }
    qsort(saved.groups.at, (size_t)saved.groups.len, sizeof(*saved.groups.at), group_order);
    return message_bytes(arena, &saved_groups_message, 0, &saved);
}

/* ---- import ---- */

struct import {
    struct groups *g;
    const struct coordinator_call *call;
    const struct import_groups_request *in;
    const struct import_groups_request_group *from;
    struct group *group; /* NULL if there is none */
};

static int id_order(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

static int topic_order(const void *id, const void *topic)
{
    return id_order(id, &((const struct import_groups_request_topic *)topic)->topic_id);
}

static int offset_order(const void *partition, const void *offset)
{
    return COMPARE(*(const int32_t *)partition,
                   ((const struct import_groups_request_offset *)offset)->partition);
}

static const struct import_groups_request_topic *listed_topic(const struct import *m,
                                                              struct uuid id)
{
    const struct import_groups_request_topics all = m->from->topics;

    return all.len <= 0 ? NULL
                        : bsearch(&id, all.at, (size_t)all.len, sizeof(*all.at), topic_order);
}

static bool follows_topic(const struct import *m, struct uuid id)
{
    return m->in->follows && m->in->scope.len > 0 &&
           bsearch(&id, m->in->scope.at, (size_t)m->in->scope.len, sizeof(id), id_order) != NULL &&
           mirror_follows_checkpoint(groups_image(m->g), id, m->in->taken_ms);
}

/* An offset from before a reversal may count records that were truncated since, so it follows the source. A valid one stays if the
 * source lacks it, because its group may never have been copied. */
static bool is_obsolete(const struct import *m, const struct image_topic *t,
                        const struct committed_offset *o)
{
    const struct import_groups_request_topic *listed = listed_topic(m, t->id);
    const struct mirror_record *mirror = image_mirror(groups_image(m->g), t->id);

    if (!o->is_copied) {
        return mirror_may_predate_reversal(mirror, o->stamp_ms) &&
               (listed != NULL || o->offset > mirror_kept_end(mirror, o->partition));
    }
    return listed == NULL || listed->offsets.len <= 0 ||
           bsearch(&o->partition, listed->offsets.at, (size_t)listed->offsets.len,
                   sizeof(*listed->offsets.at), offset_order) == NULL;
}

/* Returns false if the batch is full. */
static bool delete_obsolete(const struct import *m)
{
    const struct offsets_topic **topics = offsets_topics_sorted(m->call->arena, m->group);
    const size_t topic_count = topics == NULL ? 0 : m->group->offsets.topics.len;

    for (size_t i = 0; i < topic_count; i++) {
        const struct image_topic *t = image_topic_by_name(groups_image(m->g), topics[i]->name);
        const size_t count = topics[i]->partitions.len;
        const struct committed_offset **offsets =
            t != NULL && follows_topic(m, t->id) ? offsets_sorted(m->call->arena, topics[i]) : NULL;

        for (size_t k = 0; offsets != NULL && k < count; k++) {
            if (coordinator_step_is_full(&m->g->base, COORDINATOR_DELETE_STEP_BYTES)) {
                return false;
            }
            if (is_obsolete(m, t, offsets[k])) {
                offsets_put_tombstone(m->g, m->group, t->name, offsets[k]->partition);
            }
        }
    }
    return true;
}

/* Returns true if it has left out an offset of this cluster's clients. */
static bool fill_commit(const struct import *m, const struct import_groups_request_topic *from,
                        struct offset_commit_request_topic *to)
{
    const struct image_topic *t = image_topic_by_id(groups_image(m->g), from->topic_id);

    to->topic_id = from->topic_id;
    to->partitions = offset_commit_request_partitions_new(m->call->arena, from->offsets.len);
    to->partitions.len = 0;
    for (int32_t i = 0; t != NULL && i < from->offsets.len && !m->call->arena->exhausted; i++) {
        const struct import_groups_request_offset *o = &from->offsets.at[i];
        const struct committed_offset *old =
            m->group == NULL ? NULL : offsets_find(m->g, m->group, t->name, o->partition);

        if (m->in->follows || old == NULL || old->is_copied || offsets_of_other_topic(old, t->id)) {
            to->partitions.at[to->partitions.len++] =
                (struct offset_commit_request_partition){.partition_index = o->partition,
                                                         .committed_offset = o->offset,
                                                         .committed_leader_epoch = OFFSET_NO_EPOCH,
                                                         .committed_metadata = o->metadata};
        }
    }
    return to->partitions.len < from->offsets.len;
}

static enum kafka_error commit_offsets(struct import *m)
{
    struct offset_commit_request in = {
        .group_id = m->from->group_id,
        .retention_time_ms = OFFSET_NO_EXPIRY,
        .weir_copied = true,
        .topics = offset_commit_request_topics_new(m->call->arena, m->from->topics.len)};
    struct offset_commit_response out = {0};
    bool has_kept = false;

    for (int32_t i = 0; i < in.topics.len; i++) {
        has_kept |= fill_commit(m, &m->from->topics.at[i], &in.topics.at[i]);
    }
    m->group = offsets_commit(
        m->g, m->call->arena,
        &(struct offsets_commit){
            .in = &in,
            .out = &out,
            .call = m->call,
            .is_import = true,
            .by = {.member_id = BYTES(""), .generation = -1, .version = COMMIT_VERSION}});
    for (int32_t i = 0; i < out.topics.len; i++) {
        for (int32_t k = 0; k < out.topics.at[i].partitions.len; k++) {
            const enum kafka_error error = out.topics.at[i].partitions.at[k].error_code;

            if (error != KAFKA_NONE && error != KAFKA_OFFSET_OUT_OF_RANGE) {
                return error;
            }
            has_kept |= error != KAFKA_NONE;
        }
    }
    return has_kept ? KAFKA_NON_EMPTY_GROUP : KAFKA_NONE;
}

static void remove_group(struct import *m)
{
    m->group->type->put_tombstones(m->g, m->group);
    group_remove(m->g, m->group);
    m->group = NULL;
}

static enum kafka_error import_offsets(struct import *m)
{
    if (m->group != NULL && m->group->share != NULL) {
        return KAFKA_GROUP_ID_NOT_FOUND;
    }
    const bool had_offsets = m->group != NULL && m->group->offsets.count > 0;

    if (had_offsets && !delete_obsolete(m)) {
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (had_offsets && m->from->topics.len == 0 && m->group->offsets.count == 0 &&
        m->group->type->is_empty(m->group) && !pending_has_group(m->g, m->group->id) &&
        !m->g->base.broken) {
        remove_group(m);
    }
    return commit_offsets(m);
}

static void put_share_topics(const struct import *m)
{
    const struct share_topics own = m->group->share->topics;
    struct share_topics next = {
        ARENA_ARRAY(m->call->arena, struct share_topic, own.len + m->from->topics.len), 0};
    const bool is_empty = list_empty(&m->group->share->members);
    bool has_changed = false;

    for (int32_t i = 0; next.at != NULL && i < m->from->topics.len; i++) {
        const struct image_topic *t =
            image_topic_by_id(groups_image(m->g), m->from->topics.at[i].topic_id);

        ASSERT(t != NULL);
        const struct share_topic *known = share_topic_find(own, t->id);
        const int32_t count = known != NULL && !is_empty
                                  ? known->partition_count
                                  : MIN(m->from->topics.at[i].partition_count, t->partition_count);

        next.at[next.len++] = (struct share_topic){t->id, t->name, count};
        has_changed |= known == NULL || known->partition_count != count;
    }
    for (int32_t i = 0; next.at != NULL && i < own.len; i++) {
        if (listed_topic(m, own.at[i].id) == NULL &&
            !(is_empty && follows_topic(m, own.at[i].id))) {
            next.at[next.len++] = own.at[i];
        }
    }
    if (next.at != NULL && (has_changed || next.len != own.len)) {
        share_put_topics(m->g, m->group, next);
    }
}

/* The group's epoch must reach the state epochs of its partitions, or they would ignore a later reset. */
static enum kafka_error import_share(struct import *m)
{
    const bool is_new = m->group == NULL;

    if (is_new && m->from->topics.len == 0) {
        return KAFKA_NONE;
    }
    if (is_new && (groups_refuse_group(m->g, m->from->group_id) ||
                   (m->group = share_add(m->g, m->from->group_id)) == NULL)) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    const struct share_group *share = m->group->share;

    if (share == NULL || share_is_working(m->g, m->group)) {
        return share == NULL ? KAFKA_GROUP_ID_NOT_FOUND : KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (is_new || share->epoch < m->from->share_epoch) {
        share_put_epoch(m->g, m->group, MAX(share->epoch, m->from->share_epoch),
                        share->metadata_hash);
        if (list_empty(&share->members)) {
            share_put_target_epoch(m->g, m->group, 0);
        }
    }
    put_share_topics(m);
    if (m->in->follows && share->topics.len == 0 && list_empty(&share->members) &&
        !m->g->base.broken) {
        remove_group(m);
    }
    return KAFKA_NONE;
}

static enum kafka_error import_group(struct import *m)
{
    for (int32_t i = 0; i < m->from->topics.len; i++) {
        const struct uuid id = m->from->topics.at[i].topic_id;

        if (image_topic_by_id(groups_image(m->g), id) == NULL) {
            return KAFKA_UNKNOWN_TOPIC_ID;
        }
        if (!mirror_follows_checkpoint(groups_image(m->g), id, m->in->taken_ms)) {
            return KAFKA_POLICY_VIOLATION;
        }
    }
    if (m->from->share_epoch < 0) {
        return import_offsets(m);
    }
    return group_id_ok(m->from->group_id) ? import_share(m) : KAFKA_INVALID_RECORD;
}

void group_import(struct groups *g, struct coordinator_call *c)
{
    const struct import_groups_request *in = c->in;
    struct import m = {g, c, in, &in->groups.at[c->at],
                       group_find(g, in->groups.at[c->at].group_id)};

    ((struct import_groups_response *)c->out)->results.at[c->at].error_code = import_group(&m);
    group_call_end(g, m.group, c);
}

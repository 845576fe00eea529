/* broker/coordinators/groups/offsets/offsets_fetch.c: OffsetFetch: where a group has got to.
 *
 * WHY      A partition without an offset is not an error: its offset is -1, and the reader begins where its own
 *          settings say. The same goes for a group that is not there.
 * FORMS    Before version 8 one group, named in the request itself; then any number. Both are answered in the newer
 *          form here, and the older one is made of it. Topics null: all that the group has.
 * COPIES   The answer may wait for the disk while offsets move on, so all of it is copied into the call's arena.
 */
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/coordinators/groups/offsets/offsets_rewind.h"
#include "broker/image/backup_restore.h"
#include "broker/image/leaders.h"
#include "broker/image/unread_links.h"
#include "broker/security/authorizer.h"
#include "protocol/first_offsets.h"
#include "schema/offset_fetch.h"

enum { ERROR_FROM = 2, GROUPS_FROM = 8, IDS_FROM = 10 };

struct offsets_fetch {
    struct groups *g;
    struct coordinator_call *call;
    struct arena *arena;
    struct group *group; /* NULL: not there */
    struct bytes id;     /* of it, asked for */
    bool by_id;
    bool has_unchecked; /* see offsets_rewind.h */
    bool stable;        /* nothing of a partition for which a transaction has something */
};

/* ---- some ---- */

static void answer_offset(const struct offsets_fetch *f, const struct committed_offset *o,
                          struct offset_fetch_response_group_partition *out)
{
    out->committed_offset = o == NULL ? OFFSET_NONE : o->offset;
    out->committed_leader_epoch = o == NULL ? OFFSET_NO_EPOCH : o->leader_epoch;
    out->metadata =
        o == NULL || o->metadata_len == 0 ? BYTES("") : arena_copy(f->arena, offsets_metadata(o));
}

static void answer_stable(const struct offsets_fetch *f, struct bytes topic,
                          const struct committed_offset *o,
                          struct offset_fetch_response_group_partition *out)
{
    bool unstable = f->stable && pending_has(f->g, f->id, topic, out->partition_index);

    answer_offset(f, unstable ? NULL : o, out);
    out->error_code = unstable ? KAFKA_UNSTABLE_OFFSET_COMMIT : out->error_code;
}

/* For broker/coordinators/missed_recovery.h. `t` may be NULL. */
static void count_forced_term(const struct offsets_fetch *f, const struct image_topic *t,
                              const struct offset_fetch_response_group_partition *p)
{
    if (t != NULL && p->partition_index >= 0 && p->partition_index < t->partition_count &&
        offset_hides_truncation(p->committed_offset, p->committed_leader_epoch)) {
        f->call->forced_terms += t->partitions[p->partition_index].takeover.forced_term;
    }
}

static const struct image_topic *known(const struct offsets_fetch *f,
                                       const struct offset_fetch_request_group_topic *in)
{
    return f->by_id ? image_topic_by_id(groups_image(f->g), in->topic_id)
                    : image_topic_by_name(groups_image(f->g), in->name);
}

/* Returns the number of partitions in which a missing offset stands for the log start (broker/coordinators/replay_starts.h). */
static int32_t replayed_partitions(const struct offsets_fetch *f, const struct image_topic *t)
{
    const struct group *group = f->group;

    if (group == NULL || t == NULL || groups_wall_ms(f->g) >= topic_replay_until_ms(t) ||
        !mirror_is_writable(image_mirror(groups_image(f->g), t->id)) ||
        group->type->check_commit == NULL || group->type->is_empty(group)) {
        return 0;
    }
    return group->type->subscribes(group, t->name) ? t->partition_count : 0;
}

/* `t` NULL: there is none of that id, or of that name. With an error, no offset is shown. */
static void answer_topic(struct offsets_fetch *f, const struct offset_fetch_request_group_topic *in,
                         const struct image_topic *t, enum kafka_error error,
                         struct offset_fetch_response_group_topic *out)
{
    const int32_t replayed = replayed_partitions(f, t);

    out->name = in->name;
    out->topic_id = in->topic_id;
    out->partitions =
        offset_fetch_response_group_partitions_new(f->arena, in->partition_indexes.len);
    for (int32_t i = 0; i < out->partitions.len; i++) {
        struct offset_fetch_response_group_partition *p = &out->partitions.at[i];
        const struct committed_offset *o = NULL;

        p->partition_index = in->partition_indexes.at[i];
        if (error != KAFKA_NONE) {
            answer_offset(f, NULL, p);
            p->error_code = error;
            continue;
        }
        if (f->group != NULL) {
            o = offsets_find(f->g, f->group, f->by_id ? t->name : in->name, p->partition_index);
        }
        if (o != NULL && t != NULL && offsets_of_other_topic(o, t->id)) {
            o = NULL;
        }
        /* The restore may still bring an offset, and without one the consumer would reset its position. */
        f->has_unchecked |= t != NULL && image_is_restoring_topic(groups_image(f->g), t->id);
        f->has_unchecked |= offsets_is_unchecked(f->g, t, o);
        answer_stable(f, f->by_id && t != NULL ? t->name : in->name, o, p);
        count_forced_term(f, t, p);
        if (o == NULL && p->error_code == KAFKA_NONE && p->partition_index >= 0 &&
            p->partition_index < replayed) {
            p->error_code = FIRST_OFFSET_WANTED;
        }
    }
}

/* In the order of the request, but topics with an error come last. */
static void answer_topics(struct offsets_fetch *f, const struct offset_fetch_request_group *in,
                          struct offset_fetch_response_group *out)
{
    int32_t at = 0;

    out->topics = offset_fetch_response_group_topics_new(f->arena, in->topics.len);
    for (int last = 0; last <= 1; last++) {
        for (int32_t i = 0; i < out->topics.len; i++) {
            const struct image_topic *t = known(f, &in->topics.at[i]);
            enum kafka_error error = coordinator_topic_error(
                f->call, i, f->by_id && t == NULL ? KAFKA_UNKNOWN_TOPIC_ID : KAFKA_NONE);

            if ((error != KAFKA_NONE) == last) {
                answer_topic(f, &in->topics.at[i], t, error, &out->topics.at[at++]);
            }
        }
    }
}

/* ---- all ---- */

/* The offset of an offline partition can stay unchecked for any time, so it must not hide the group's other offsets. */
static void withhold(struct offsets_fetch *f, const struct image_topic *t,
                     struct offset_fetch_response_group_partition *out)
{
    ASSERT(t != NULL);
    const struct leader leader = leader_of(t, out->partition_index);
    const struct image_broker *broker = image_broker_find(groups_image(f->g), leader.broker);

    f->has_unchecked |= broker != NULL && !broker->fenced &&
                        leader.epoch >= t->partitions[out->partition_index].takeover.forced_term;
    answer_offset(f, NULL, out);
    out->error_code = KAFKA_UNSTABLE_OFFSET_COMMIT;
}

/* `t`: what has that name now, or NULL. An offset of a former topic of the name is nobody's. */
static void answer_whole_topic(struct offsets_fetch *f, const struct offsets_topic *topic,
                               const struct image_topic *t,
                               struct offset_fetch_response_group_topic *out)
{
    const struct committed_offset **offsets = offsets_sorted(f->arena, topic);
    int32_t shown = 0;

    out->name = arena_copy(f->arena, topic->name);
    out->partitions =
        offset_fetch_response_group_partitions_new(f->arena, (int32_t)topic->partitions.len);
    for (int32_t i = 0; i < out->partitions.len && offsets != NULL; i++) {
        if (t == NULL || !offsets_of_other_topic(offsets[i], t->id)) {
            out->partitions.at[shown].partition_index = offsets[i]->partition;
            answer_stable(f, topic->name, offsets[i], &out->partitions.at[shown]);
            if (offsets_is_unchecked(f->g, t, offsets[i])) {
                withhold(f, t, &out->partitions.at[shown]);
            }
            count_forced_term(f, t, &out->partitions.at[shown]);
            shown++;
        }
    }
    out->partitions.len = shown;
}

/* A topic without id cannot be named in the newest version: it is left out. */
static void answer_all(struct offsets_fetch *f, struct offset_fetch_response_group *out)
{
    const struct offsets_topic **topics =
        f->group == NULL ? NULL : offsets_topics_sorted(f->arena, f->group);
    int32_t count = topics == NULL ? 0 : (int32_t)f->group->offsets.topics.len;
    int32_t shown = 0;

    out->topics = offset_fetch_response_group_topics_new(f->arena, count);
    for (int32_t i = 0; i < out->topics.len && topics != NULL; i++) {
        const struct image_topic *t = image_topic_by_name(groups_image(f->g), topics[i]->name);

        if ((f->by_id && t == NULL) || !caller_allowed(f->call->caller, groups_image(f->g),
                                                       ACL_DESCRIBE, ACL_TOPIC, topics[i]->name)) {
            continue;
        }
        out->topics.at[shown].topic_id = t == NULL ? (struct uuid){0} : t->id;
        answer_whole_topic(f, topics[i], t, &out->topics.at[shown]);
        shown += out->topics.at[shown].partitions.len > 0;
    }
    out->topics.len = shown;
}

/* ---- one group, in both forms ---- */

static void answer_group(struct offsets_fetch *f, const struct offset_fetch_request_group *in,
                         struct offset_fetch_response_group *out)
{
    out->group_id = in->group_id;
    if (f->group != NULL && f->group->type->check_fetch != NULL) {
        out->error_code =
            f->group->type->check_fetch(f->g, f->group, in->member_id, in->member_epoch);
        if (out->error_code != KAFKA_NONE) {
            return;
        }
    }
    if (in->topics.len < 0) {
        answer_all(f, out);
        return;
    }
    answer_topics(f, in, out);
}

static struct offset_fetch_request_group group_of_old(struct arena *a,
                                                      const struct offset_fetch_request *in)
{
    struct offset_fetch_request_group group = {.group_id = in->group_id, .member_epoch = -1};

    group.topics.len = in->topics.len;
    if (in->topics.len < 0) {
        return group;
    }
    group.topics.at = ARENA_ARRAY(a, struct offset_fetch_request_group_topic, in->topics.len);
    for (int32_t i = 0; i < in->topics.len && group.topics.at != NULL; i++) {
        group.topics.at[i].name = in->topics.at[i].name;
        group.topics.at[i].partition_indexes = in->topics.at[i].partition_indexes;
    }
    return group;
}

static void answer_old(struct arena *a, int16_t version,
                       const struct offset_fetch_response_group *in,
                       struct offset_fetch_response *out)
{
    ASSERT(in->topics.len == 0 || in->topics.at != NULL);
    out->error_code = version >= ERROR_FROM ? in->error_code : KAFKA_NONE;
    out->topics = offset_fetch_response_topics_new(a, in->topics.len);
    for (int32_t i = 0; i < MIN(in->topics.len, out->topics.len); i++) {
        const struct offset_fetch_response_group_topic *from = &in->topics.at[i];
        struct offset_fetch_response_topic *to = &out->topics.at[i];

        to->name = from->name;
        to->partitions = offset_fetch_response_partitions_new(a, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            const struct offset_fetch_response_group_partition *p = &from->partitions.at[k];

            to->partitions.at[k].partition_index = p->partition_index;
            to->partitions.at[k].committed_offset = p->committed_offset;
            to->partitions.at[k].committed_leader_epoch = p->committed_leader_epoch;
            to->partitions.at[k].metadata = p->metadata;
            to->partitions.at[k].error_code = p->error_code;
        }
    }
}

void group_offset_fetch(struct groups *g, struct coordinator_call *c)
{
    const struct offset_fetch_request *in = c->in;
    struct offset_fetch_response *out = c->out;
    bool old = c->version < GROUPS_FROM;
    struct bytes id = old ? in->group_id : in->groups.at[c->at].group_id;
    struct group *group = group_find(g, id);
    struct offsets_fetch f = {.g = g,
                              .call = c,
                              .arena = c->arena,
                              .group = group,
                              .by_id = c->version >= IDS_FROM,
                              .id = id,
                              .stable = in->require_stable};

    if (c->image_version == 0 || image_version(groups_image(g)) < c->image_version) {
        c->image_version = image_version(groups_image(g));
    }
    if (old) {
        struct offset_fetch_request_group one = group_of_old(c->arena, in);
        struct offset_fetch_response_group answer = {0};

        if (!c->arena->exhausted) {
            answer_group(&f, &one, &answer);
            answer_old(c->arena, c->version, &answer, out);
        }
    } else {
        answer_group(&f, &in->groups.at[c->at], &out->groups.at[c->at]);
    }
    if (f.has_unchecked) {
        c->refuse(c, KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    }
    group_call_end(g, group, c);
}

/* broker/coordinators/groups/consumer/consumer_target.c: what the group reads, and who is to read what.
 *
 * EPOCH    The group's epoch rises when a member comes, goes or reads other topics, and when those topics change: the
 *          hash of them (subscription_hash.h) is part of the epoch's record and compared when there is new metadata.
 * TARGET   For an epoch, an assignor divides all partitions of all topics that are read. It is computed by the
 *          heartbeat that finds it old, but not more often than consumer.assignment.interval.ms: then a timer
 *          does it, so that a thousand members that come at once cost one computation, not a thousand.
 */
#include "broker/coordinators/groups/consumer/consumer_internal.h"

#include "base/log.h"
#include "base/sort.h"
#include "broker/coordinators/groups/epochs/topics_hash.h"

#include <stdlib.h>

/* An assignment needs memory for each pair of a member and a topic that it reads. Members cannot be refused for that, because a regular
 * expression matches more as topics are created. So it has an arena of its own, and a lack of memory affects only its group. */
enum { PLAN_BATCHES = 4 }; /* the arena's limit, in batches of the largest size */

/* ---- topics that are read ---- */

struct topic_list {
    const struct image_topic **at;
    int32_t len;
};

static int by_topic_name(const void *a, const void *b)
{
    const struct image_topic *const *x = a, *const *y = b;

    return bytes_compare((*x)->name, (*y)->name);
}

static int by_topic_id(const void *a, const void *b)
{
    const struct image_topic *const *x = a, *const *y = b;

    return uuid_compare((*x)->id, (*y)->id);
}

static void topic_take(struct topic_list *list, const struct image *image, struct bytes name)
{
    const struct image_topic *t = image_topic_by_name(image, name);

    if (t != NULL) {
        list->at[list->len++] = t;
    }
}

/* Existing topics that somebody subscribes to, in the given order, each once. */
static struct topic_list topics_read(struct groups *g, const struct group *group,
                                     int (*order)(const void *, const void *))
{
    const struct consumer_group *cg = group->consumer;
    const struct image *image = groups_image(g);
    size_t room = cg->topics.len;
    struct topic_list list = {0};
    int32_t kept = 0;

    map_for_each(&cg->regexes, link)
    {
        room += (size_t)CONTAINER_OF(link, const struct consumer_regex, link)->topics.len;
    }
    list.at = ARENA_ARRAY(&g->base.scratch, const struct image_topic *, room);
    if (list.at == NULL) {
        groups_break(g);
        return (struct topic_list){0};
    }
    map_for_each(&cg->topics, link)
    {
        topic_take(&list, image, CONTAINER_OF(link, const struct consumer_topic, link)->name);
    }
    map_for_each(&cg->regexes, link)
    {
        const struct consumer_regex *r = CONTAINER_OF(link, const struct consumer_regex, link);

        for (int32_t i = 0; i < r->topics.len && r->uses > 0; i++) {
            topic_take(&list, image, r->topics.at[i]);
        }
    }
    if (list.len > 1) {
        qsort(list.at, (size_t)list.len, sizeof(list.at[0]), order);
    }
    for (int32_t i = 0; i < list.len; i++) {
        if (kept == 0 || list.at[i] != list.at[kept - 1]) {
            list.at[kept++] = list.at[i];
        }
    }
    list.len = kept;
    return list;
}

/* ---- the hash ---- */

int64_t consumer_hash(struct groups *g, struct group *group)
{
    struct topic_list list = topics_read(g, group, by_topic_name);

    return group_topics_hash(g, list.at, list.len);
}

void consumer_bump_if_changed(struct groups *g, struct group *group, bool changed,
                              struct bytes reason)
{
    struct consumer_group *cg = group->consumer;

    if (g->base.broken || (!changed && !cg->base.topics_changed)) {
        return;
    }
    int64_t hash = consumer_hash(g, group);
    cg->base.topics_changed = false;
    if (changed || hash != cg->base.metadata_hash) {
        consumer_put_epoch(g, group, cg->base.epoch + 1, hash,
                           changed ? reason : BYTES("topics changed"));
    }
}

/* ---- the target ---- */

static const struct assignor *assignor_default(const struct groups *g)
{
    struct bytes list = config_text(g->base.host.config, CONFIG_GROUP_CONSUMER_ASSIGNORS);
    const struct assignor *a = assignor_find(bytes_trim(bytes_take_until(&list, ',')));

    return a == NULL ? assignor_at(0) : a;
}

const struct assignor *consumer_assignor(const struct groups *g, const struct group *group)
{
    const struct assignor *best = assignor_default(g);
    int32_t best_votes = 0;

    for (int32_t i = 0; assignor_at(i) != NULL; i++) {
        int32_t votes = 0;

        list_for_each (&group->consumer->base.members, link) {
            votes +=
                bytes_equal(CONTAINER_OF(link, const struct consumer_member, base.link)->assignor,
                            bytes_of(assignor_at(i)->name));
        }
        if (votes > best_votes) {
            best_votes = votes;
            best = assignor_at(i);
        }
    }
    return best;
}

static int32_t topic_index(const struct topic_list *list, struct uuid id)
{
    int32_t at = LOWER_BOUND(i, list->len, uuid_compare(list->at[i]->id, id) < 0);

    return at < list->len && uuid_equal(list->at[at]->id, id) ? at : -1;
}

bool consumer_reads(const struct groups *g, const struct consumer_member *m, struct uuid topic_id)
{
    const struct image_topic *t = image_topic_by_id(groups_image(g), topic_id);

    return t != NULL && (consumer_names_has(m->names, t->name) ||
                         consumer_names_has(consumer_regex_topics(m), t->name));
}

static void subscribed_add(const struct image *image, const struct topic_list *list,
                           struct consumer_names names, struct assignor_member *out, int32_t *to)
{
    for (int32_t i = 0; i < names.len; i++) {
        const struct image_topic *t = image_topic_by_name(image, names.at[i]);
        int32_t index = t == NULL ? -1 : topic_index(list, t->id);

        if (index >= 0) {
            to[out->topic_count++] = index;
        }
    }
}

/* Topics as ascending indexes, each once. */
static void subscribed_set(struct groups *g, struct arena *a, const struct consumer_member *m,
                           const struct topic_list *list, struct assignor_member *out)
{
    struct consumer_names more = consumer_regex_topics(m);
    int32_t *to = ARENA_ARRAY(a, int32_t, m->names.len + more.len);
    int32_t kept = 0;

    if (to == NULL) {
        return;
    }
    subscribed_add(groups_image(g), list, m->names, out, to);
    subscribed_add(groups_image(g), list, more, out, to);
    if (out->topic_count > 1) {
        qsort(to, (size_t)out->topic_count, sizeof(to[0]), sort_compare_i32);
    }
    for (int32_t i = 0; i < out->topic_count; i++) {
        if (kept == 0 || to[i] != to[kept - 1]) {
            to[kept++] = to[i];
        }
    }
    out->topics = to;
    out->topic_count = kept;
}

static void owned_set(struct arena *a, const struct consumer_member *m,
                      const struct topic_list *list, struct assignor_member *out)
{
    struct assignor_part *to = ARENA_ARRAY(a, struct assignor_part, m->base.target.len);

    for (int32_t i = 0; to != NULL && i < m->base.target.len; i++) {
        int32_t index = topic_index(list, m->base.target.at[i].topic_id);

        if (index >= 0) {
            to[out->owned_count++] = (struct assignor_part){index, m->base.target.at[i].partition};
        }
    }
    out->owned = to;
}

static int by_member(const void *a, const void *b)
{
    const struct consumer_member *const *x = a, *const *y = b;
    struct bytes first = (*x)->base.instance_id.at == NULL ? (*x)->base.id : (*x)->base.instance_id;
    struct bytes second =
        (*y)->base.instance_id.at == NULL ? (*y)->base.id : (*y)->base.instance_id;

    return bytes_compare(first, second);
}

/* Everything an assignor looks at. */
struct plan {
    struct arena arena;
    struct topic_list topics;
    struct consumer_member **members;
    struct assignor_group group;
};

static bool plan_make(struct groups *g, const struct group *group, struct plan *p)
{
    struct arena *a = &p->arena;
    int32_t count = (int32_t)group->consumer->base.members.len;

    p->members = ARENA_ARRAY(a, struct consumer_member *, count);
    p->group.members = ARENA_ARRAY(a, struct assignor_member, count);
    struct assignor_topic *topics = ARENA_ARRAY(a, struct assignor_topic, p->topics.len);
    if (a->exhausted) {
        return false;
    }
    for (int32_t i = 0; i < p->topics.len; i++) {
        const struct image_topic *t = p->topics.at[i];

        topics[i] = (struct assignor_topic){t->id, t->name, t->partition_count};
    }
    list_for_each (&group->consumer->base.members, link) {
        p->members[p->group.member_count++] = CONTAINER_OF(link, struct consumer_member, base.link);
    }
    qsort(p->members, (size_t)count, sizeof(p->members[0]), by_member);
    for (int32_t i = 0; i < count; i++) {
        const struct consumer_member *m = p->members[i];

        p->group.members[i] = (struct assignor_member){.member_id = m->base.id,
                                                       .instance_id = m->base.instance_id,
                                                       .rack_id = m->base.rack_id};
        subscribed_set(g, a, m, &p->topics, &p->group.members[i]);
        owned_set(a, m, &p->topics, &p->group.members[i]);
    }
    p->group.topics = topics;
    p->group.topic_count = p->topics.len;
    return !a->exhausted;
}

static void plan_put(struct groups *g, struct group *group, const struct plan *p)
{
    for (int32_t i = 0; i < p->group.member_count && !g->base.broken; i++) {
        const struct assignor_member *from = &p->group.members[i];
        struct group_parts target = group_parts_new(&g->base.scratch, from->assigned_count);

        if (target.len < from->assigned_count) {
            groups_break(g);
            return;
        }
        for (int32_t k = 0; k < target.len; k++) {
            target.at[k] =
                (struct group_part){.topic_id = p->topics.at[from->assigned[k].topic]->id,
                                    .partition = from->assigned[k].partition};
        }
        if (!p->members[i]->base.targeted ||
            !group_parts_equal(target, p->members[i]->base.target)) {
            consumer_put_target(g, group, p->members[i]->base.id, target);
        }
    }
}

void consumer_target_compute(struct groups *g, struct group *group)
{
    struct consumer_group *cg = group->consumer;
    struct plan p = {0};
    size_t partitions = 0;

    p.topics = topics_read(g, group, by_topic_id);
    for (int32_t i = 0; i < p.topics.len; i++) {
        partitions += (size_t)p.topics.at[i]->partition_count;
    }
    if (epoch_refuses_target(g, &cg->base, partitions)) {
        return; /* the next heartbeat tries again */
    }
    arena_init(&p.arena,
               PLAN_BATCHES * coordinator_bytes_max(&g->base, COORDINATOR_BATCH_BYTES_MAX));
    if (plan_make(g, group, &p) && consumer_assignor(g, group)->assign(&p.group, &p.arena) == OK) {
        plan_put(g, group, &p);
        consumer_put_target_epoch(g, group, cg->base.epoch, groups_wall_ms(g));
    } else {
        log_warn("no memory to assign a consumer group",
                 "group=%.*s members=%zu topics=%d do=\"use fewer members or topics\"",
                 BYTES_ARG(group->id), cg->base.members.len, p.topics.len);
    }
    arena_deinit(&p.arena);
}

bool consumer_target_is_whole(struct groups *g, struct group *group)
{
    struct topic_list read = topics_read(g, group, by_topic_id);
    int64_t missing = 0;

    for (int32_t i = 0; i < read.len; i++) {
        missing += read.at[i]->partition_count;
    }
    list_for_each (&group->consumer->base.members, link) {
        missing -= CONTAINER_OF(link, const struct consumer_member, base.link)->base.target.len;
    }
    return missing <= 0;
}

/* broker/coordinators/groups/share/share_assignor.c: the "simple" assignor of share groups.
 *
 * Each topic is divided among its subscribers. Every partition of the topic gets the same number of members. That number is the
 * smallest that gives every subscriber at least one partition. Members keep their partitions where they can. A member learns of a
 * change only with its next heartbeat, so a partition that moves may go unread until then.
 */
#include "broker/coordinators/groups/share/share_internal.h"

struct candidate {
    struct share_group_member *member;
    struct share_assignment target; /* the member's new target assignment, while it is built */
    int32_t next_old;               /* index in member->target at which to look first */
    /* State for the topic that is being assigned. */
    struct int32_array old, *partitions;
    int32_t quota;
};

struct division {
    struct candidate **subscribers;
    int32_t count;
    int32_t partition_count, readers_max;
    int32_t *readers; /* number of members assigned to each partition */
};

/* Old and new targets list topics in the same order, so the search usually ends at once. */
static struct int32_array old_partitions(struct candidate *c, struct uuid topic)
{
    struct share_assignment old = c->member->target;

    for (int32_t i = 0; i < old.len; i++) {
        int32_t at = (c->next_old + i) % old.len;

        if (uuid_equal(old.at[at].id, topic)) {
            c->next_old = at + 1;
            return old.at[at].partitions;
        }
    }
    return (struct int32_array){0};
}

/* Sets each member's quota, the number of partitions that it gets. If they do not divide evenly, the extra partitions go first to
 * members that already have more than the even share, and then round-robin starting at *turn. */
static void set_quotas(const struct division *d, int32_t *turn)
{
    int32_t places = d->partition_count * d->readers_max;
    int32_t least = places / d->count, larger = places % d->count;

    for (int32_t i = 0; i < d->count; i++) {
        struct candidate *c = d->subscribers[i];
        bool is_larger = larger > 0 && c->old.len > least;

        c->quota = least + is_larger;
        larger -= is_larger;
    }
    while (larger > 0) {
        struct candidate *c = d->subscribers[(*turn)++ % d->count];

        larger -= c->quota == least;
        c->quota = least + 1;
    }
}

/* Adds the partition to the member's sorted list. Returns false if the member is at its quota or already has the partition. */
static bool give(const struct division *d, struct candidate *c, int32_t partition)
{
    struct int32_array *own = c->partitions;
    int32_t at = own->len;

    if (own->len == c->quota) {
        return false;
    }
    while (at > 0 && own->at[at - 1] > partition) {
        at--;
    }
    if (at > 0 && own->at[at - 1] == partition) {
        return false;
    }
    memmove(&own->at[at + 1], &own->at[at], (size_t)(own->len - at) * sizeof(own->at[0]));
    own->at[at] = partition;
    own->len++;
    d->readers[partition]++;
    return true;
}

static void keep_old(const struct division *d, struct candidate *c)
{
    for (int32_t i = 0; i < c->old.len; i++) {
        int32_t partition = c->old.at[i];

        if (partition >= 0 && partition < d->partition_count &&
            d->readers[partition] < d->readers_max) {
            (void)give(d, c, partition);
        }
    }
}

/* Gives more members to the partitions that still have too few. A partition stays short only if every member that is below its quota
 * already has that partition. */
static void fill(const struct division *d)
{
    int32_t first = 0; /* all earlier subscribers are at their quota */

    for (int32_t partition = 0; partition < d->partition_count; partition++) {
        while (first < d->count &&
               d->subscribers[first]->partitions->len == d->subscribers[first]->quota) {
            first++;
        }
        for (int32_t i = first; i < d->count && d->readers[partition] < d->readers_max; i++) {
            (void)give(d, d->subscribers[i], partition);
        }
    }
}

static void divide(struct arena *a, struct division *d, const struct share_topic *topic,
                   int32_t *turn)
{
    ASSERT(d->count > 0 && topic->partition_count > 0);
    d->partition_count = topic->partition_count;
    d->readers_max = (d->count + d->partition_count - 1) / d->partition_count;
    d->readers = ARENA_ARRAY(a, int32_t, d->partition_count);
    for (int32_t i = 0; i < d->count; i++) {
        d->subscribers[i]->old = old_partitions(d->subscribers[i], topic->id);
    }
    set_quotas(d, turn);
    for (int32_t i = 0; i < d->count; i++) {
        struct candidate *c = d->subscribers[i];
        struct share_assigned_topic *next = &c->target.at[c->target.len++];

        *next = (struct share_assigned_topic){topic->id, {ARENA_ARRAY(a, int32_t, c->quota), 0}};
        c->partitions = &next->partitions;
    }
    if (a->exhausted) {
        return;
    }
    for (int32_t i = 0; i < d->count; i++) {
        keep_old(d, d->subscribers[i]);
    }
    fill(d);
}

bool share_assignment_equal(struct share_assignment a, struct share_assignment b)
{
    for (int32_t i = 0; i < a.len && a.len == b.len; i++) {
        struct int32_array x = a.at[i].partitions, y = b.at[i].partitions;

        if (!uuid_equal(a.at[i].id, b.at[i].id) || x.len != y.len ||
            memcmp(x.at, y.at, (size_t)x.len * sizeof(x.at[0])) != 0) {
            return false;
        }
    }
    return a.len == b.len;
}

/* A member keeps its assignment twice: as its target, and as what it was sent. */
static size_t stored_bytes(struct share_assignment assignment)
{
    size_t bytes = 0;

    for (int32_t i = 0; i < assignment.len; i++) {
        bytes +=
            sizeof(assignment.at[i]) + (size_t)assignment.at[i].partitions.len * sizeof(int32_t);
    }
    return 2 * bytes;
}

void share_assign(struct groups *g, struct group *group)
{
    struct arena *a = &g->base.scratch;
    struct share_topics topics = share_topics_assignable(g, group);
    struct candidate *all = ARENA_ARRAY(a, struct candidate, group->share->members.len);
    struct division d = {.subscribers =
                             ARENA_ARRAY(a, struct candidate *, group->share->members.len)};
    int32_t count = 0, turn = 0;

    if (a->exhausted) {
        groups_break(g);
        return;
    }
    list_for_each (&group->share->members, link) {
        struct candidate *c = &all[count++];

        c->member = CONTAINER_OF(link, struct share_group_member, link);
        c->target.at = ARENA_ARRAY(a, struct share_assigned_topic, c->member->topics.len);
    }
    for (int32_t t = 0; t < topics.len && !a->exhausted; t++) {
        d.count = 0;
        for (int32_t i = 0; i < count; i++) {
            if (share_member_subscribes(all[i].member, topics.at[t].name)) {
                d.subscribers[d.count++] = &all[i];
            }
        }
        divide(a, &d, &topics.at[t], &turn);
    }
    size_t before = 0, after = 0;

    for (int32_t i = 0; i < count && !a->exhausted; i++) {
        before += stored_bytes(all[i].member->target);
        after += stored_bytes(all[i].target);
    }
    if (groups_refuse_growth(g, before, after)) {
        return; /* the next heartbeat tries again */
    }
    for (int32_t i = 0; i < count && !a->exhausted; i++) {
        if (!share_assignment_equal(all[i].target, all[i].member->target)) {
            share_put_target(g, all[i].member, all[i].target);
        }
    }
    share_put_target_epoch(g, group, groups_wall_ms(g));
}

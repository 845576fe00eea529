/* broker/coordinators/groups/offsets/offsets_expire.c: committed offsets that nobody needs any more, and groups without any.
 *
 * WHY      A group is never told to be finished: it just stops. Its offsets go after offsets.retention.minutes, or
 *          they would be kept, and counted as lag, for ever.
 * SINCE    Whose offset is how old (KIP-211):
 *            a retention that was asked for               since the commit, whatever the group does
 *            a group that its members have left           since it became empty
 *            a group that never had members               since the commit
 *            a live group whose topics are known          since the commit, and nobody reads the topic
 *            a live group between two generations, or of another protocol type: never
 * TIME     Is the guarded wall clock (base/expiry_clock.h): a clock that is briefly wrong deletes nothing.
 * TOPICS   A topic that is deleted takes its offsets along, at once. A coordinator that was not there then, or had
 *          more of them than fit a batch, finds them in its next run.
 * LIMITS   COORDINATOR_STEP_BYTES a run; the next one comes after EXPIRE_AGAIN_MS, so that calls come in between.
 */
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/image/cluster_links.h"

enum { MINUTE_MS = 60 * 1000, EXPIRE_AGAIN_MS = 10 };

/* Which offsets of a group are too old. */
struct rule {
    struct expiry_time now;
    int64_t retention_ms;
    struct group_retention group;
};

static struct rule rule_of(const struct groups *g, struct group *group)
{
    struct rule rule = {
        .now = coordinator_expiry_now(&g->base),
        .retention_ms = groups_config(g, CONFIG_OFFSETS_RETENTION_MINUTES) * MINUTE_MS,
        .group = {.since_ms = STAMP_NONE},
    };

    if (group->type->retention != NULL) {
        rule.group = group->type->retention(group, rule.now);
    }
    return rule;
}

static bool is_expired(const struct rule *rule, const struct committed_offset *o)
{
    if (o->retention_ms != OFFSET_NO_RETENTION) {
        return rule->now.earliest_ms - o->stamp_ms >= o->retention_ms;
    }
    int64_t since_ms = rule->group.since_ms == STAMP_NONE ? o->stamp_ms : rule->group.since_ms;
    return rule->now.earliest_ms - since_ms >= rule->retention_ms;
}

/* ---- one group ---- */

static void expire_topic(struct groups *g, struct group *group, const struct rule *rule,
                         struct offsets_topic *t)
{
    const struct image_topic *known = image_topic_by_name(groups_image(g), t->name);
    bool stays = rule->group.keeps_all || group->type->subscribes(group, t->name);

    map_for_each(&t->partitions, link)
    {
        struct committed_offset *o = CONTAINER_OF(link, struct committed_offset, link);
        bool gone = known == NULL || offsets_of_other_topic(o, known->id);

        if (coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
            return;
        }
        o->stamp_ms = expiry_stamp_checked(rule->now, o->stamp_ms);
        if (gone ||
            (!stays && is_expired(rule, o) && !pending_has(g, group->id, t->name, o->partition))) {
            offsets_put_tombstone(g, group, t->name, o->partition);
        }
    }
}

void offsets_expire(struct groups *g, struct group *group)
{
    const struct rule rule = rule_of(g, group);

    map_for_each(&group->offsets.topics, link)
    {
        expire_topic(g, group, &rule, CONTAINER_OF(link, struct offsets_topic, link));
    }
}

void offsets_put_tombstones(struct groups *g, struct group *group)
{
    map_for_each(&group->offsets.topics, topic_link)
    {
        struct offsets_topic *t = CONTAINER_OF(topic_link, struct offsets_topic, link);

        map_for_each(&t->partitions, link)
        {
            struct committed_offset *o = CONTAINER_OF(link, struct committed_offset, link);

            if (coordinator_step_is_full(&g->base, COORDINATOR_DELETE_STEP_BYTES)) {
                return;
            }
            offsets_put_tombstone(g, group, t->name, o->partition);
        }
    }
    pending_put_tombstones(g, group); /* or they would bring it back */
}

/* ---- all groups ---- */

/* The next run comes soon: this one could not do it all. */
static void run_again(struct groups *g)
{
    if (!g->base.broken && g->expiry.fire != NULL) {
        coordinator_timer_start(&g->base, &g->expiry, EXPIRE_AGAIN_MS, g->expiry.fire);
    }
}

void groups_expire(struct groups *g)
{
    map_for_each(&g->by_id, link)
    {
        struct group *group = CONTAINER_OF(link, struct group, link);

        if (coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
            run_again(g);
            return;
        }
        if (group->type->check_commit == NULL) {
            continue; /* it has no offsets here, and stays until it is deleted */
        }
        offsets_expire(g, group);
        if (!g->base.broken && group->offsets.count == 0 && group->type->is_empty(group) &&
            !pending_has_group(g, group->id)) {
            group->type->put_tombstones(g, group);
            group_remove(g, group);
        }
    }
    if (coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
        run_again(g);
    }
}

static void forget_topic(struct groups *g, struct group *group, const struct image_topic *gone)
{
    const struct offsets_topic *t = offsets_topic_find(g, group, gone->name);

    if (t == NULL) {
        return;
    }
    map_for_each(&t->partitions, link)
    {
        struct committed_offset *o = CONTAINER_OF(link, struct committed_offset, link);

        if (coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
            return;
        }
        if (!offsets_of_other_topic(o, gone->id)) {
            offsets_put_tombstone(g, group, gone->name, o->partition);
        }
    }
}

static void topic_changed(void *context, const struct image_topic *old,
                          const struct image_topic *now)
{
    struct groups *g = context;

    if (now != NULL) {
        for (int32_t i = 0; i < now->partition_count; i++) {
            g->needs_rewind |= now->partitions[i].takeover.first_forced_term > 0;
        }
        return;
    }
    map_for_each(&g->by_id, link)
    {
        struct group *group = CONTAINER_OF(link, struct group, link);

        if (group->offsets.count > 0) {
            forget_topic(g, group, old);
        }
    }
}

static void mirror_changed(void *context, const void *old, const void *now)
{
    struct groups *g = context;

    g->needs_rewind |= !mirror_is_writable(old) && mirror_is_writable(now);
}

void offsets_forget_topics(struct groups *g, const struct image *old)
{
    image_records_changed(old, groups_image(g), RECORDS_MIRROR, mirror_changed, g);
    image_topics_changed(old, groups_image(g), topic_changed, g);
    if (coordinator_step_is_full(&g->base, COORDINATOR_STEP_BYTES)) {
        run_again(g);
    }
}

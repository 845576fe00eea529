/* broker/controller/offsets_walk.c: lists each coordinator's groups, and then fetches the offsets of one group at a time.
 *
 * No broker lists the groups of a partition without a leader, so such a partition makes the walk incomplete.
 */
#include "broker/controller/offsets_walk.h"

#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "schema/apis.h"

enum { ARENA_BYTES = 64 << 20, CALL_US = 2 * US_PER_S };

static task_step listed, fetched;

/* Returns true if the node leads a partition of __consumer_offsets; for -1, if such a partition has no leader. */
static bool coordinates(const struct image *image, int32_t node)
{
    const struct image_topic *topic = image_topic_by_name(image, OFFSETS_TOPIC);

    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        if (leader_of(topic, i).broker == node) {
            return true;
        }
    }
    return false;
}

void offsets_walk_cancel(struct offsets_walk *w)
{
    task_deinit(&w->task);
    arena_deinit(&w->scratch);
}

static void finish(struct offsets_walk *w, bool is_complete)
{
    offsets_walk_cancel(w);
    w->done(w, is_complete);
}

static void next_broker(struct offsets_walk *w)
{
    struct list_groups_request in;

    list_groups_request_init(&in);
    task_reset(&w->task);
    w->group_at = 0;
    while (w->broker_at < image_broker_count(w->image)) {
        const int32_t node = image_broker_at(w->image, w->broker_at++)->id;

        if (coordinates(w->image, node)) {
            task_call(&w->task,
                      (struct task_call){.to = task_node(node),
                                         .api = API_LIST_GROUPS,
                                         .in = &in,
                                         .out = &w->listed,
                                         .timeout_us = CALL_US},
                      listed);
            return;
        }
    }
    finish(w, !coordinates(w->image, -1));
}

static void next_group(struct offsets_walk *w)
{
    while (w->group_at < w->listed.groups.len) {
        const struct list_groups_response_group *g = &w->listed.groups.at[w->group_at++];
        struct offset_fetch_request_group group = {
            .group_id = g->group_id, .member_epoch = -1, .topics.len = -1};
        struct offset_fetch_request in;

        if (!bytes_equal_ignoring_case(g->group_type, BYTES("share"))) {
            w->has_members |= !bytes_equal_ignoring_case(g->group_state, BYTES("Empty"));
            offset_fetch_request_init(&in);
            in.groups = (struct offset_fetch_request_groups){&group, 1};
            in.require_stable = true;
            arena_reset(&w->scratch);
            task_call(&w->task,
                      (struct task_call){.to = task_coordinator(g->group_id),
                                         .api = API_OFFSET_FETCH,
                                         .in = &in,
                                         .out = &w->fetched,
                                         .arena = &w->scratch,
                                         .timeout_us = CALL_US},
                      fetched);
            return;
        }
    }
    next_broker(w);
}

static void listed(struct task *t)
{
    struct offsets_walk *w = CONTAINER_OF(t, struct offsets_walk, task);

    if (t->err == OK && w->listed.error_code == KAFKA_NONE) {
        next_group(w);
    } else {
        finish(w, false);
    }
}

static void fetched(struct task *t)
{
    struct offsets_walk *w = CONTAINER_OF(t, struct offsets_walk, task);

    if (t->err != OK || w->fetched.groups.len != 1 ||
        w->fetched.groups.at[0].error_code != KAFKA_NONE) {
        finish(w, false);
        return;
    }
    for (int32_t i = 0; i < w->fetched.groups.at[0].topics.len; i++) {
        w->visit(w, &w->fetched.groups.at[0].topics.at[i]);
    }
    next_group(w);
}

void offsets_walk_start(struct core *c, struct offsets_walk *w)
{
    task_init(&w->task, c, ARENA_BYTES);
    arena_init(&w->scratch, ARENA_BYTES);
    next_broker(w);
}

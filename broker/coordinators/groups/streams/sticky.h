/* broker/coordinators/groups/streams/sticky.h: the "sticky" task assignor of streams groups.
 *
 * Every task is active on exactly one member. A stateful task also gets standby copies, each in a different process and none in the
 * process of the active task; it gets fewer than requested if there are too few processes.
 *
 * Balance: the members' numbers of active tasks differ by at most one, and so do their numbers of stateful and of stateless ones. The
 * tasks of one subtopology and standby copies are spread over processes and members as far as stickiness allows.
 *
 * Stickiness: within that balance a task stays on its member. Otherwise it goes to a process that has its state: the process of its
 * previous owner, one with a standby copy, or the one that reported the highest task offset. A balanced assignment is returned
 * unchanged, and when a member leaves or is replaced, only that member's active tasks move.
 *
 * The result depends only on the input, and not on the order of `members`. The time is O(n log n) in the number of tasks, copies and
 * members. This is a pure function that any core may call.
 */
#pragma once

#include "broker/coordinators/groups/streams/topology.h"

/* Sorted by subtopology and partition, without duplicates. */
struct streams_tasks {
    const struct streams_task *at;
    int32_t len;
};

/* A member's report that its process has local state for a task. */
struct streams_task_offset {
    struct streams_task task;
    int64_t offset; /* the sum of the task's changelog positions; higher is more recent */
};

struct sticky_member {
    struct bytes member_id; /* unique */
    struct bytes process_id;
    /* The member's current target assignment. The assignor ignores tasks that do not exist, and a second claim to an active task. */
    struct streams_tasks active, standby;
    /* For each task in `active`, the epoch at which the member got the task. The newest tasks move first, so a restarted member gets
     * its own tasks back. May be NULL. */
    const int32_t *active_epochs;
    const struct streams_task_offset *offsets; /* in any order; unknown tasks are ignored */
    int32_t offset_count;
    /* The result, in the arena. */
    struct streams_tasks new_active, new_standby;
};

struct sticky_group {
    const struct streams_topology *topology; /* a subtopology with a changelog topic is stateful */
    const int32_t *task_counts; /* from a streams_layout whose status is STREAMS_READY */
    int32_t standby_replicas;
    struct sticky_member *members;
    int32_t member_count;
};

/* Sets new_active and new_standby of every member. Returns ERR_NOMEM if the arena is exhausted. */
enum err sticky_assign(struct sticky_group *g, struct arena *a);

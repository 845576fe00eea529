/* broker/coordinators/groups/streams/tasks.h: converts between tasks in messages and the parts of epochs/parts.h.
 *
 * A part is a task in one role, so one set holds a member's active, standby and warm-up tasks. It is sorted by role, subtopology and
 * partition. Weir assigns no warm-up tasks, but requests and records have lists for them.
 */
#pragma once

#include "broker/coordinators/groups/epochs/parts.h"
#include "broker/coordinators/groups/streams/topology.h"

enum task_role { TASK_ACTIVE, TASK_STANDBY, TASK_WARMUP, TASK_ROLE_COUNT };

struct group_part task_part(enum task_role role, struct streams_task task);
enum task_role task_role_of(struct group_part part);
struct streams_task task_of(struct group_part part);
/* A view of the parts that have this role. */
struct group_parts tasks_in_role(struct group_parts parts, enum task_role role);

/* Tasks of one subtopology. Each message has its own type for this. */
struct task_list {
    struct bytes subtopology_id;
    struct int32_array partitions;
    /* The epoch at which each task was assigned; may be shorter than `partitions`. */
    struct int32_array epochs;
};

struct task_lists {
    struct task_list *at;
    int32_t len;
};

/* The functions below allocate their results in `a`. The results are incomplete if it is exhausted. */

struct task_lists task_lists_new(struct arena *a, int32_t len);
/* One list for each subtopology that has tasks in this role. */
struct task_lists task_lists_of(struct arena *a, const struct streams_topology *t,
                                struct group_parts parts, enum task_role role);
/* Returns a sorted set without duplicates. Unknown subtopologies are left out. A task without an epoch gets `epoch`. */
struct group_parts task_lists_parts(struct arena *a, const struct streams_topology *t,
                                    const struct task_lists lists[TASK_ROLE_COUNT], int32_t epoch);

/* Defines `struct task_lists name_(arena, ids)` for the task ids of a message. The result points into `ids`, and has no epochs. */
#define DEFINE_TASK_READER(name_, message_)                                         \
    static struct task_lists name_(struct arena *a, struct message_##_task_ids ids) \
    {                                                                               \
        struct task_lists lists = task_lists_new(a, MAX(ids.len, 0));               \
                                                                                    \
        for (int32_t i = 0; i < lists.len; i++) {                                   \
            lists.at[i].subtopology_id = ids.at[i].subtopology_id;                  \
            lists.at[i].partitions = ids.at[i].partitions;                          \
        }                                                                           \
        return lists;                                                               \
    }

/* Defines `name_(arena, lists)`, which converts task lists to the task ids of a message. */
#define DEFINE_TASK_WRITER(name_, message_)                                           \
    static struct message_##_task_ids name_(struct arena *a, struct task_lists lists) \
    {                                                                                 \
        struct message_##_task_ids ids = message_##_task_ids_new(a, lists.len);       \
                                                                                      \
        for (int32_t i = 0; i < ids.len; i++) {                                       \
            ids.at[i].subtopology_id = lists.at[i].subtopology_id;                    \
            ids.at[i].partitions = lists.at[i].partitions;                            \
        }                                                                             \
        return ids;                                                                   \
    }

/* broker/coordinators/groups/streams/sticky_internal.h: the working state of the sticky assignor.
 *
 * Tasks are numbered by subtopology and partition. Members are numbered by process id and member id, so the members of a process
 * are a range. A slot is one member's entry. Everything is allocated in the caller's arena.
 */
#pragma once

#include "broker/coordinators/groups/streams/sticky.h"

enum { STICKY_NONE = -1 };

struct sticky_slot {
    struct sticky_member *member;
    int32_t process;
    int32_t thread; /* the member's position within its process */
    int32_t load; /* active tasks and placed standby copies; sticky_active.c has its own measure */
};

/* How a process came to have a task's state. Lower is better. */
enum sticky_state_kind { STICKY_WAS_ACTIVE, STICKY_WAS_STANDBY, STICKY_REPORTED };

/* An element of the list of members that have a task's state. */
struct sticky_state {
    const struct sticky_state *next;
    int64_t offset; /* for STICKY_REPORTED */
    int32_t slot;
    enum sticky_state_kind kind;
};

struct sticky_task {
    struct streams_task id;
    int32_t owner; /* a slot, or STICKY_NONE */
    int32_t epoch; /* the epoch at which the previous owner got the task */
    bool is_stateful;
    const struct sticky_state *states;
};

struct sticky {
    struct arena *arena;
    struct sticky_slot *slots;
    int32_t slot_count;
    int32_t *process_start; /* the first slot of each process, followed by slot_count */
    int32_t process_count;
    struct sticky_task *tasks;
    int32_t task_count;
    int32_t copies;    /* standby copies of each stateful task */
    int32_t *standbys; /* `copies` slots for each task; STICKY_NONE where there is none */
    /* A tournament tree: element slot_count + i is slot i, and element i is the less loaded of elements 2i and 2i + 1. */
    int32_t *tree;
};

/* ---- sticky_load.c ---- */

/* Builds the tree from the slots' loads. */
void sticky_index_loads(struct sticky *s);
void sticky_add_load(struct sticky *s, int32_t slot, int32_t change);
/* The less loaded of two slots, either of which may be STICKY_NONE. Ties go to different processes in turn. */
int32_t sticky_lighter(const struct sticky *s, int32_t a, int32_t b);
/* The least loaded slot of the processes from `first` to before `end`; STICKY_NONE if there are none. */
int32_t sticky_lightest(const struct sticky *s, int32_t first, int32_t end);
/* The slot with a load below `limit` whose process has the best state of the task, or STICKY_NONE. Processes that are marked in
 * `excluded`, which may be NULL, are skipped. */
int32_t sticky_best_with_state(const struct sticky *s, const struct sticky_task *task,
                               int32_t limit, const bool *excluded);

/* ---- sticky_active.c and sticky_standby.c; both can fail with ERR_NOMEM ---- */

/* Gives every task an owner. */
enum err sticky_place_active(struct sticky *s);
/* Fills s->standbys, after the active tasks are placed. */
enum err sticky_place_standbys(struct sticky *s);

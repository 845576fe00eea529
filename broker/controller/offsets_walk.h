/* broker/controller/offsets_walk.h: reads the committed offsets of all consumer groups from their coordinators. Any core. */
#pragma once

#include "broker/calls/task.h"
#include "schema/list_groups.h"
#include "schema/offset_fetch.h"

struct offsets_walk {
    /* Set by the caller, who zeroes the rest. The image must stay valid until done(). */
    const struct image *image;
    void (*visit)(struct offsets_walk *w, const struct offset_fetch_response_group_topic *topic);
    void (*done)(struct offsets_walk *w, bool is_complete);

    bool has_members; /* result: a group was not empty, so it may commit more */

    /* Private. */
    struct task task;
    struct arena scratch; /* for one group */
    int32_t broker_at, group_at;
    struct list_groups_response listed;
    struct offset_fetch_response fetched;
};

/* Calls done() once, possibly inside this function. The walk's memory is freed by then. */
void offsets_walk_start(struct core *c, struct offsets_walk *w);
/* May be repeated, and called on a zeroed walk. */
void offsets_walk_cancel(struct offsets_walk *w);

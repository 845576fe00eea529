/* tools/admin/queue_parts.h: finds what a work queue consists of, and which of its topics something else still uses.
 *
 * Results live in c->arena.
 */
#pragma once

#include "tools/admin/configs.h"
#include "tools/admin/group_view.h"

struct queue_topic {
    struct bytes name;
    bool has_dead_letters;
    struct bytes kept_because; /* null if the topic can be deleted with the queue */
};

struct queue_parts {
    /* Each is NULL if that group does not exist. Settings and the redrive group can outlive the group. */
    const struct group_view_group *group, *redrive_group;
    struct incremental_alter_configs_request_configs settings; /* as delete operations */
    struct queue_topic *topics;                                /* only those that exist */
    int32_t topic_count;
};

/* A topic is kept if another group uses it, if that cannot be ruled out, or if it is not a queue topic. With `keeps_topics`
 * all are. Prints its errors and returns an exit code; a group of another type is an error. */
int queue_parts_find(struct cli *c, struct bytes group, bool keeps_topics, struct queue_parts *out);

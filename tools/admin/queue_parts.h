/* tools/admin/queue_parts.h: finds the groups, topics and settings of a work queue, and which of its topics other groups still use.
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
    /* Each is NULL if that group does not exist. The settings and the redrive group can exist after the queue's group is deleted. */
    const struct group_view_group *group, *redrive_group;
    struct incremental_alter_configs_request_configs
        settings;               /* operations that delete the group's settings */
    struct queue_topic *topics; /* the queue's topics that exist */
    int32_t topic_count;
};

/* Finds the parts of the queue whose share group is `group`. A topic is marked as kept if another group uses it or may use it, or if
 * it is not a queue topic. With `keeps_topics`, all topics are kept. Prints its errors and returns an exit code. It is an error if
 * `group` is not a share group. */
int queue_parts_find(struct cli *c, struct bytes group, bool keeps_topics, struct queue_parts *out);

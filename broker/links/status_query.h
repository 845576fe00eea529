/* broker/links/status_query.h: lists the mirrors of a link, and asks all brokers what they know about them.
 *
 * OWNER  One core. The image and the arena must outlive the query.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/cluster_links.h"
#include "schema/link_status.h"

struct reported_partition {
    const struct link_status_response_partition *status; /* NULL: no leader has reported it */
    int32_t leader;
};

struct reported_mirror {
    const struct image_topic *topic;
    const struct mirror_record *record;
    struct reported_partition *partitions; /* one for each partition of the topic */
    /* What the mirror's promotion waits for, or null if unknown. */
    struct bytes wait;
};

struct status_query {
    struct reported_mirror *mirrors; /* sorted by name */
    int32_t mirror_count;
    const struct link_status_response *task; /* from the broker with the task; NULL: unknown */
    int32_t task_broker;                     /* -1: no broker is alive */
    bool omits_steady; /* set it before the start; see the request LinkStatus */

    /* Private from here on. */
    struct core *core;
    const struct image *image;
    struct arena *arena;
    struct link_status_request request;
    struct list calls;
    void (*done)(struct status_query *s);
};

/* Returns the broker that is to run the link's task, or -1. It changes only if that broker fails, or for some links if one joins. */
int32_t link_task_broker(const struct image *image, struct uuid link_id);

/* Lists the mirrors, with nothing known about them. If the arena is exhausted, the list is empty. */
void status_query_init(struct status_query *s, struct core *c, const struct image *image,
                       const struct link_record *link, struct arena *arena);
/* Asks the brokers, and calls done() when all have responded or timed out, which may be at once. done() may free the query. */
void status_query_start(struct status_query *s, void (*done)(struct status_query *s));
/* Does nothing if the query is zeroed or idle. */
void status_query_cancel(struct status_query *s);

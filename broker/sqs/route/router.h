/* broker/sqs/route/router.h: what one core keeps for the operations of queue_ops.h. The first operation creates it. */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"

enum { ROUTER_PAUSE_SLOTS = 256, ROUTER_SPARE_PRODUCERS_MAX = 256 };

/* An idempotent producer. */
struct route_producer {
    int64_t id; /* -1: none yet */
    int16_t epoch;
};

struct sqs_router {
    struct core *core;
    uint64_t seed;
    uint64_t draws; /* for route_next_partition() */

    /* routed_call.c */
    int32_t calls_in_flight;
    struct list calls_waiting;
    struct route_pause {
        uint64_t key, until_us;
    } pauses[ROUTER_PAUSE_SLOTS];

    /* queue_send.c */
    struct map streams;
    struct list streams_due;
    struct message flush;
    bool is_flush_posted;
    size_t send_bytes;
    struct route_producer spare_producers[ROUTER_SPARE_PRODUCERS_MAX];
    int32_t spare_producer_count;

    /* queue_receive.c and queue_take.c */
    struct map polled_queues;
    struct list abandoned_takes;

    /* partition_watch.c */
    struct list single_watches, group_watches, watches_wanted;
    struct timer watch_timer;
};

/* Returns the core's router, or NULL if out of memory. */
struct sqs_router *sqs_router_of(struct core *c);

/* Returns the topic with this id if it is an SQS queue, and otherwise NULL. `image` may be NULL. */
const struct image_topic *route_queue_topic(const struct image *image, struct uuid topic_id);

/* Returns a pseudo-random partition. A plain rotation would fall into step with a client that alternates sends and receives. */
int32_t route_next_partition(struct sqs_router *r, const struct image_topic *topic);

/* Hooks of a core (broker/core/module.h). All operations must have been ended before sqs_router_free(). */
void sqs_router_image_changed(struct core *c, const struct image *old);
/* Ends the long polls of a node that shuts down, and lets it wait for the requests in flight. */
bool sqs_router_drain_done(struct core *c);
void sqs_router_free(struct core *c);

/* Called by the hooks above; defined in queue_send.c and queue_receive.c. */
void send_streams_free(struct sqs_router *r);
void polled_queues_review(struct sqs_router *r, const struct image *old);
void polled_queues_end_waits(struct sqs_router *r);
void polled_queues_free(struct sqs_router *r);

/* broker/sqs/route/router.c: creates and frees a core's router, and passes the core's events to its parts.
 *
 * The router is freed late in the teardown, so the modules that start operations may end them in their own hooks.
 */
#include "broker/sqs/route/router.h"

#include "base/mem.h"
#include "broker/image/sqs_catalog.h"
#include "broker/sqs/route/partition_watch.h"
#include "broker/sqs/route/queue_take.h"

struct sqs_router *sqs_router_of(struct core *c)
{
    if (c->sqs_router == NULL && (c->sqs_router = mem_zalloc(1, sizeof(*c->sqs_router))) != NULL) {
        c->sqs_router->core = c;
        c->sqs_router->seed = env_random(c->env);
    }
    return c->sqs_router;
}

const struct image_topic *route_queue_topic(const struct image *image, struct uuid topic_id)
{
    const struct image_topic *topic = image == NULL ? NULL : image_topic_by_id(image, topic_id);

    return topic != NULL && image_sqs_queue(image, topic->name) != NULL ? topic : NULL;
}

int32_t route_next_partition(struct sqs_router *r, const struct image_topic *topic)
{
    return topic->partition_count <= 1
               ? 0
               : (int32_t)(map_hash_u64(r->draws++, r->seed) % (uint64_t)topic->partition_count);
}

void sqs_router_image_changed(struct core *c, const struct image *old)
{
    if (c->sqs_router != NULL) {
        polled_queues_review(c->sqs_router, old);
    }
}

bool sqs_router_drain_done(struct core *c)
{
    if (c->stats.sqs_waiting_receives > 0) {
        polled_queues_end_waits(c->sqs_router);
        return false;
    }
    return c->sqs_router == NULL || c->sqs_router->calls_in_flight == 0;
}

void sqs_router_free(struct core *c)
{
    struct sqs_router *r = c->sqs_router;

    if (r != NULL) {
        send_streams_free(r);
        abandoned_takes_free(r);
        partition_watches_free(r);
        polled_queues_free(r);
        mem_free(r);
        c->sqs_router = NULL;
    }
}

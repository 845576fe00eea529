/* broker/core/request.c: what handlers do with a request.
 *
 * WHY      Handlers know no sockets and no frames: they hold, release, attach and refuse. What becomes of
 *          the reply is the connection's business (broker/clients/exchange.c), reached by rq->finish only.
 * OWNER    The core of the request's connection.
 * FAILURE  request_attach() without memory exhausts the arena, which closes the connection.
 */
#include "broker/core/request.h"

#include "base/limits.h"
#include "schema/apis.h"

enum { EARLY_PAUSE_US_MAX = 500 * 1000 }; /* the default of fetch.max.wait.ms */

bool request_may_use(const struct request *rq, const struct api_info *api)
{
    /* Kafka's nodes fetch the metadata log from their controllers. Ours get it by other messages, in another form. */
    return (api->listeners & API_ON_BROKER) != 0 &&
           (!rq->to_controller ||
            ((api->listeners & API_ON_CONTROLLER) != 0 && api->key != API_FETCH));
}

void request_hold(struct request *rq)
{
    ASSERT(rq->holds > 0 || rq->finish == NULL);
    rq->holds++;
}

void request_release(struct request *rq)
{
    ASSERT(rq->holds > 0);
    if (--rq->holds == 0 && rq->finish != NULL) {
        rq->finish(rq);
    }
}

void request_no_reply(struct request *rq)
{
    rq->no_reply = true;
}

void request_close(struct request *rq, const char *why)
{
    if (!rq->close) {
        rq->close_why = why;
    }
    rq->close = true;
}

void request_count_error(void *request, int16_t code)
{
    struct request *rq = request;

    core_stats_errors(&rq->core->stats, (struct metrics_error){rq->api_key, code, 1});
}

void request_attach(struct request *rq, struct bytes at)
{
    struct reply_range *r = ARENA_NEW(rq->arena, struct reply_range);

    if (r == NULL) {
        return;
    }
    r->at = at;
    if (rq->ranges_last == NULL) {
        rq->ranges_first = r;
    } else {
        rq->ranges_last->next = r;
    }
    rq->ranges_last = r;
}

void request_uses_partition(struct request *rq, const struct uuid *topic_id, int32_t partition)
{
    static_assert(CORE_COUNT_MAX <= 64, "one bit per core");
    if ((rq->partition_cores & (rq->partition_cores - 1)) == 0) {
        rq->partition_cores |= UINT64_C(1)
                               << core_of_partition(rq->core->node, topic_id, partition);
    }
}

void request_charge(struct request *rq)
{
    if (rq->charge != NULL) {
        (void)rq->charge(rq, false);
    }
}

bool request_may_wait(struct request *rq)
{
    return rq->charge == NULL || rq->charge(rq, true);
}

void request_end_wait_early(struct request *rq, uint64_t left_us)
{
    rq->core->memory[MEMORY_WAITING_FETCHES].evictions++;
    rq->pause_us = (uint32_t)MIN(left_us, (uint64_t)EARLY_PAUSE_US_MAX);
}

bool request_abandoned(const struct request *rq)
{
    return rq->abandoned;
}

void request_timer(struct request *rq, struct timer *t, uint64_t delay_us)
{
    core_timer(rq->core, t, delay_us);
}

enum kafka_error kafka_error_of(enum err e)
{
    switch (e) {
    case OK:
        return KAFKA_NONE;
    case ERR_MALFORMED:
        return KAFKA_CORRUPT_MESSAGE;
    case ERR_CORRUPT:
    case ERR_IO:
    case ERR_NOSPACE:
        return KAFKA_STORAGE_ERROR;
    case ERR_LIMIT:
    case ERR_AGAIN:
    case ERR_NOMEM:
        return KAFKA_REQUEST_TIMED_OUT;
    case ERR_NOT_FOUND:
        return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    case ERR_EXISTS:
        return KAFKA_TOPIC_ALREADY_EXISTS;
    case ERR_UNSUPPORTED:
        return KAFKA_UNSUPPORTED_VERSION;
    case ERR_USAGE:
        return KAFKA_INVALID_REQUEST;
    case ERR_CLOSED:
        return KAFKA_NETWORK_EXCEPTION;
    case ERR_NOT_LEADER:
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    UNREACHABLE();
}

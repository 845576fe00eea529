/* broker/registry/validation/batch_validation.h: batch_validate() with schema validation, for the Produce handler.
 *
 * ORDER    The batches that one client sends to one partition finish in the order in which they were started. If one has to be
 *          retried, the later batches that wait must be retried too.
 * OWNER    The request's core. The struct lives in the request's arena, and the request is held until done() returns.
 */
#pragma once

#include "broker/calls/metadata_sync.h"
#include "broker/core/request.h"
#include "broker/registry/validation/record_check.h"
#include "broker/registry/validation/validation_core.h"

struct batch_validation {
    struct request *rq;
    const struct image_topic *topic; /* of the request's image */
    int32_t partition;
    int32_t timeout_ms; /* the Produce request's timeout */
    struct bytes records;
    struct batch_rules rules;
    void (*done)(struct batch_validation *v); /* may be called inside batch_validation_start() */
    void *context;

    /* The result: a verdict in the request's arena, or else a message that says why the producer must retry. */
    struct batch_verdict verdict;
    const char *retry;

    /* Private from here on. */
    enum batch_validation_state {
        BATCH_VALIDATION_ON_CORE,
        BATCH_VALIDATION_QUEUED, /* waiting for an earlier batch of the same client and partition */
        BATCH_VALIDATION_IN_JOB,
        BATCH_VALIDATION_SYNCING, /* the batch was rejected, but this node's store may be outdated */
    } state;
    struct record_check_result result;
    const struct image *image; /* a reference, held while the batch waits for a job or a sync */
    int64_t now_ms;
    uint64_t deadline_us;
    bool is_synced;
    struct list_link link;
    struct map_link map_link;
    struct batch_validation *next; /* the next batch of the same client and partition */
    struct validation_job job;
    struct metadata_sync sync;
};

/* Does an earlier batch of this client still wait? Validation may have been turned off since. */
bool batch_validation_is_waiting(const struct request *rq, const struct image_topic *topic,
                                 int32_t partition);

/* If this is false, the caller uses batch_validate() itself. */
static inline bool batch_validation_is_needed(const struct request *rq,
                                              const struct image_topic *topic, int32_t partition)
{
    return topic->settings.validation.keys || topic->settings.validation.values ||
           (rq->core->validation != NULL && batch_validation_is_waiting(rq, topic, partition));
}

void batch_validation_start(struct batch_validation *v);

/* For broker/node_modules.c, before the requests are freed. */
void batch_validations_release(struct core *c);

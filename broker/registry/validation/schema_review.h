/* broker/registry/validation/schema_review.h: refuses weir.schema.validation=data for a topic that has a schema whose data cannot
 * be validated.
 *
 * The schemas are parsed in a job, before the change is decided. A schema that is registered meanwhile, or later, is not seen here;
 * its records are rejected. Everything lives in the request's arena and belongs to the request's core.
 */
#pragma once

#include "broker/controller/alter_config.h"
#include "broker/registry/validation/validation_core.h"

struct reviewed_topic {
    struct reviewed_topic *next;
    int32_t at; /* the caller's index */
    struct bytes name;
    struct validation_settings settings;
    struct bytes refusal; /* the result; null: none */
};

struct schema_review {
    struct request *rq;
    void (*done)(struct schema_review *r); /* may be called inside schema_review_start() */
    void *context;
    struct reviewed_topic *topics;
    struct validation_job job; /* private */
};

/* Adds a topic if `next`, its settings after the change, need a review. `before` is NULL for a new topic. */
void schema_review_add(struct schema_review *r, int32_t at, struct bytes name,
                       struct own_configs next, const struct validation_settings *before);
/* Holds the request until done() returns. If memory runs out, the request is closed and done() is not called. */
void schema_review_start(struct schema_review *r);

/* Reviews the topics among `all`, and then calls alter_configs_start(). */
void schema_review_alterations(struct config_alterations *all);

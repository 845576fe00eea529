/* broker/sqs/catalog/queue_request.h: the state of an operation of queue_api.h, and the steps that those operations share.
 *
 * A step either fails the call or calls `then`, possibly before it returns. Releasing the call cancels the step.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/sqs/catalog/queue_lookup.h"
#include "broker/sqs/route/queue_ops.h"
#include "schema/alter_sqs_queue.h"
#include "schema/delete_groups.h"

struct queue_request;

typedef void queue_request_step(struct queue_request *r);

struct queue_request {
    struct sqs_call *call;
    struct bytes name, group;
    const struct sqs_queue_record
        *queue; /* after queue_request_find(); lives as long as the call */
    struct alter_sqs_queue_request change;
    struct alter_sqs_queue_response changed; /* after queue_request_change() */
    struct queue_admin admin;                /* has the result of queue_request_admin() */
    uint32_t attributes;                     /* for the operation */

    /* Private to queue_request.c. */
    queue_request_step *then;
    const struct image *image;
    struct sqs_queue_lookup lookup;
    struct metadata_sync sync;
    struct broker_call remote;
    struct client_request encoded;
    struct delete_groups_response group_deleted;
    struct timer timer;
    uint64_t until_us;
};

/* These fail the call and return NULL on an error. `name` is a valid name, or null for an operation without a queue. */
struct queue_request *queue_request_new(struct sqs_call *call, struct bytes name);
/* Takes the name from the parameter QueueUrl. */
struct queue_request *queue_request_of_url(struct sqs_call *call);

/* Checks Describe on the queue's topic, and finds the queue. */
void queue_request_find(struct queue_request *r, queue_request_step *then);
/* Catches up with the controller, or goes on without it after a second. */
void queue_request_catch_up(struct queue_request *r, queue_request_step *then);
/* Sends r->change to the controller as the caller, and waits until this core's image has the result. */
void queue_request_change(struct queue_request *r, queue_request_step *then);
/* Runs an action on the leaders of the topic. It calls `then` also after an error. */
void queue_request_admin(struct queue_request *r, struct queue_target target,
                         enum queue_admin_action action, queue_request_step *then);
/* Tries for a few seconds to delete the group of a deleted queue, with its progress. It calls `then` in any case. */
void queue_request_delete_group(struct queue_request *r, queue_request_step *then);

/* Fails the call with the error of Amazon's that stands for a Kafka error. `message` may be null. */
void queue_request_fail(struct queue_request *r, enum kafka_error error, struct bytes message);

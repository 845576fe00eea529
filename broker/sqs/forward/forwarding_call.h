/* broker/sqs/forward/forwarding_call.h: the steps that the operations of SNS and of move tasks share.
 *
 * A step either fails the call or calls `then`, possibly before it returns. One step runs at a time.
 *
 * OWNER    The call's core. The operation's `cancel` must call forwarding_call_cancel().
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/calls/metadata_sync.h"
#include "broker/sqs/forward/forwarding.h"
#include "schema/await_forwarding.h"

struct forwarding_call;

typedef void forwarding_step(struct forwarding_call *fc);

/* A request to the controller. The pointers live as long as the call. */
struct forwarding_exchange {
    int16_t api;
    struct bytes request; /* encoded in version 0 */
    const struct message_info *response_type;
    void *response;
    const enum kafka_error *error; /* fields of the response */
    const struct bytes *message;
    const int64_t *metadata_version;
    enum sqs_error not_found, over_limit; /* the operation's names for these errors */
};

/* What to wait for, as in struct forward_waiter. */
struct forwarding_wait {
    struct uuid topic_id;
    int32_t partition; /* -1: all partitions, one after the other */
    int64_t offset;
    struct uuid forwarding_id;
    uint64_t timeout_us;
};

/* The caller zeroes it and sets `call`. */
struct forwarding_call {
    struct sqs_call *call;
    bool
        is_current; /* after a catch-up: the image has every change that was acknowledged before it */
    bool is_started;     /* after a wait: the forwarding has started on all partitions */
    struct bytes paused; /* after a wait: why the forwarding is paused, or empty */

    /* Private to forwarding_call.c. */
    forwarding_step *then;
    struct metadata_sync sync;
    struct forwarding_exchange exchange;
    struct client_request encoded;
    struct forwarding_wait wait;
    int32_t partition;
    struct await_forwarding_response awaited;
    struct broker_call remote;
    struct timer timer;
    uint64_t until_us;
};

void forwarding_call_cancel(struct forwarding_call *fc);

/* Catches up with the controller. It waits longer if the operation would otherwise report that something does not exist. It calls `then`
 * in any case. */
void forwarding_catch_up(struct forwarding_call *fc, bool is_missing, forwarding_step *then);
/* Fails the call with this error if the image is current, and otherwise with an error that clients retry. */
void forwarding_fail_missing(struct forwarding_call *fc, enum sqs_error error, const char *message);
/* Sends a change to the controller as the call's user, and waits until this core's image has it. */
void forwarding_send_change(struct forwarding_call *fc, struct forwarding_exchange exchange,
                            forwarding_step *then);
/* Waits for the leaders to have this core's metadata, and for their forwarders. It calls `then` in any case. */
void forwarding_await(struct forwarding_call *fc, struct forwarding_wait wait,
                      forwarding_step *then);

/* The error of Amazon's that stands for a Kafka error which no operation treats specially. */
enum sqs_error forwarding_error_of(const struct sqs_call *call, enum kafka_error error);

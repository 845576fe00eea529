/* broker/sqs/forward/forwarding_wait.h: a step (broker/sqs/sqs_steps.h) that waits for the forwarders on a topic's leaders. */
#pragma once

#include "broker/sqs/forward/forwarding.h"
#include "broker/sqs/sqs_steps.h"

struct forwarding_wait {
    struct uuid topic_id;
    int32_t partition; /* -1: all partitions, one after the other */
    int64_t offset;    /* wait until the subscriptions have forwarded this offset; -1: none */
    struct uuid forwarding_id; /* wait until this forwarding has started or is paused; zero: none */
    uint64_t timeout_us;

    /* The result for forwarding_id. */
    bool is_started;     /* on all partitions */
    struct bytes paused; /* why the forwarding is paused, or empty */
};

/* Also waits until the leaders have this core's metadata. Calls `then` after a timeout too. `wait` must live as long as the call. */
void forwarding_await(struct sqs_call *call, struct forwarding_wait *wait, sqs_step *then);

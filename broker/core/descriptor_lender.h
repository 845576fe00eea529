/* broker/core/descriptor_lender.h: lets an HTTP service use file descriptors that Kafka clients are not using.
 *
 * Long polls can need most of a node's descriptors. Reserving that many would take them from Kafka clients even without a poll.
 *
 * OWNER  Core 0. There is one borrower.
 */
#pragma once

#include "base/base.h"

struct core;

struct descriptor_lender {
    /* Returns how many descriptors the borrower may hold now, including those already borrowed. */
    size_t (*available)(const struct core *zero);
    void (*set_borrowed)(struct core *zero, size_t count);
};

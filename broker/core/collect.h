/* broker/core/collect.h: runs a callback on every core of the node, in one of two ways.
 *
 * COLLECT    One message passes through the cores in order and returns to the sender. Only one core has it at a time, so each
 *            may modify the data it refers to, such as a request's arena.
 * BROADCAST  One message goes to each core at once. Use it for work that all cores should start soon.
 *
 * Embed either struct in an object that lives until done() is called. Once the node is being torn down (node->closing), done() is
 * never called.
 */
#pragma once

#include "base/limits.h"
#include "broker/core/core.h"

struct core_collect {
    /* Called on each core in order. Returns true to be called again on the same core in its next event loop iteration. */
    bool (*visit)(struct core *on, struct core_collect *t);
    void (*done)(
        struct core_collect *t); /* called on `home`, never from inside core_collect_start() */
    /* The remaining fields are private to collect.c. */
    struct message message;
    struct core *home;
    int at; /* index of the core that has the message, or receives it next */
};

/* Set t->visit and t->done first. */
void core_collect_start(struct core *home, struct core_collect *t);

struct core_broadcast {
    /* Called on each core, which must call core_broadcast_ack() at once or later. */
    void (*visit)(struct core *on, struct core_broadcast *r);
    void (*done)(struct core_broadcast *r); /* called on `home` when all cores have acknowledged */
    /* The remaining fields are private to collect.c. */
    struct core *home;
    int acks_pending;
    struct core_broadcast_message {
        struct message message;
        struct core_broadcast *round;
    } messages[CORE_COUNT_MAX];
};

/* Set r->visit and r->done first. An earlier broadcast with the same struct must have finished. */
void core_broadcast_start(struct core *home, struct core_broadcast *r);
void core_broadcast_ack(struct core *on, struct core_broadcast *r);

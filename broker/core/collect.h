/* broker/core/collect.h: a message for every core of the node. There are two ways:
 *
 * TOUR     One message goes from core to core and comes home: what it carries is at one place at a time and may be
 *          changed everywhere, like a request's arena.
 * ROUND    One message to each core at the same time, for what all have to do soon.
 *
 * Both are embedded in what they are about, which lives until done() is called. While a node is taken apart they do not
 * come home (node->closing).
 */
#pragma once

#include "base/limits.h"
#include "broker/core/core.h"

struct core_collect {
    /* On each core in turn. True: there is more to do here, in its next turn. */
    bool (*visit)(struct core *on, struct core_collect *t);
    void (*done)(struct core_collect *t); /* on `home`, never inside core_collect_start() */
    /* tour.c's own from here on. */
    struct message message;
    struct core *home;
    int at; /* the core it visits, or goes to */
};

/* visit and done are set. */
void core_collect_start(struct core *home, struct core_collect *t);

struct core_round {
    /* On each core, which calls core_round_answer(), now or later. */
    void (*visit)(struct core *on, struct core_round *r);
    void (*done)(struct core_round *r); /* on `home`: all have answered */
    /* tour.c's own from here on. */
    struct core *home;
    int unanswered;
    struct core_errand {
        struct message message;
        struct core_round *round;
    } errands[CORE_COUNT_MAX];
};

/* visit and done are set; no earlier round of it is under way. */
void core_round_start(struct core *home, struct core_round *r);
void core_round_answer(struct core *on, struct core_round *r);

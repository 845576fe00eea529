/* broker/core/collect.c: messages that visit all cores.
 *
 * WHY      A core does not know how many there are, nor which of them answer late: here that is written once.
 * OWNER    The core that is visited; what counts answers is touched at home only.
 */
#include "broker/core/collect.h"

#include "broker/core/node.h"

/* ---- one after the other ---- */

static void tour_home(struct core *on, struct message *m)
{
    struct core_collect *t = CONTAINER_OF(m, struct core_collect, message);

    ASSERT(on == t->home);
    t->done(t);
}

static void tour_visit(struct core *on, struct message *m)
{
    struct core_collect *t = CONTAINER_OF(m, struct core_collect, message);

    ASSERT(on->index == t->at);
    if (t->visit(on, t)) {
        core_later(on, m);
        return;
    }
    t->at++;
    bool end = t->at == node_core_count(on->node);
    m->run = end ? tour_home : tour_visit;
    mailbox_send(on, end ? t->home->index : t->at, m);
}

void core_collect_start(struct core *home, struct core_collect *t)
{
    t->home = home;
    t->at = 0;
    t->message.run = tour_visit;
    mailbox_send(home, 0, &t->message);
}

/* ---- all at the same time ---- */

static void round_visit(struct core *on, struct message *m)
{
    struct core_round *r = CONTAINER_OF(m, struct core_errand, message)->round;

    r->visit(on, r);
}

static void round_answered(struct core *on, struct message *m)
{
    struct core_round *r = CONTAINER_OF(m, struct core_errand, message)->round;

    ASSERT(on == r->home && r->unanswered > 0);
    if (--r->unanswered == 0) {
        r->done(r);
    }
}

void core_round_start(struct core *home, struct core_round *r)
{
    ASSERT(r->unanswered == 0);
    r->home = home;
    r->unanswered = node_core_count(home->node);
    for (int i = 0; i < node_core_count(home->node); i++) {
        r->errands[i] = (struct core_errand){.message.run = round_visit, .round = r};
        mailbox_send(home, i, &r->errands[i].message);
    }
}

void core_round_answer(struct core *on, struct core_round *r)
{
    struct message *m = &r->errands[on->index].message;

    m->run = round_answered;
    mailbox_send(on, r->home->index, m);
}

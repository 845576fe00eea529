/* broker/core/collect.c: messages that go to all cores.
 *
 * WHY      Callers need not know how many cores there are, or in which order they respond.
 * OWNER    The core that currently has the message. Only the home core touches the count of acknowledgements.
 */
#include "broker/core/collect.h"

#include "broker/core/node.h"

/* ---- collect: one core after the other ---- */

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

/* ---- broadcast: all cores at once ---- */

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

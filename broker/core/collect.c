/* broker/core/collect.c: messages that go to all cores.
 *
 * WHY      Callers need not know how many cores there are, or in which order they respond.
 * OWNER    The core that currently has the message. Only the home core touches the count of acknowledgements.
 */
#include "broker/core/collect.h"

#include "broker/core/node.h"

/* ---- collect: one core after the other ---- */

static void collect_home(struct core *on, struct message *m)
{
    struct core_collect *t = CONTAINER_OF(m, struct core_collect, message);

    ASSERT(on == t->home);
    t->done(t);
}

static void collect_visit(struct core *on, struct message *m)
{
    struct core_collect *t = CONTAINER_OF(m, struct core_collect, message);

    ASSERT(on->index == t->at);
    if (t->visit(on, t)) {
        core_later(on, m);
        return;
    }
    t->at++;
    bool end = t->at == node_core_count(on->node);
    m->run = end ? collect_home : collect_visit;
    mailbox_send(on, end ? t->home->index : t->at, m);
}

void core_collect_start(struct core *home, struct core_collect *t)
{
    t->home = home;
    t->at = 0;
    t->message.run = collect_visit;
    mailbox_send(home, 0, &t->message);
}

/* ---- broadcast: all cores at once ---- */

static void broadcast_visit(struct core *on, struct message *m)
{
    struct core_broadcast *r = CONTAINER_OF(m, struct core_broadcast_message, message)->round;

    r->visit(on, r);
}

static void broadcast_acked(struct core *on, struct message *m)
{
    struct core_broadcast *r = CONTAINER_OF(m, struct core_broadcast_message, message)->round;

    ASSERT(on == r->home && r->acks_pending > 0);
    if (--r->acks_pending == 0) {
        r->done(r);
    }
}

void core_broadcast_start(struct core *home, struct core_broadcast *r)
{
    ASSERT(r->acks_pending == 0);
    r->home = home;
    r->acks_pending = node_core_count(home->node);
    for (int i = 0; i < node_core_count(home->node); i++) {
        r->messages[i] =
            (struct core_broadcast_message){.message.run = broadcast_visit, .round = r};
        mailbox_send(home, i, &r->messages[i].message);
    }
}

void core_broadcast_ack(struct core *on, struct core_broadcast *r)
{
    struct message *m = &r->messages[on->index].message;

    m->run = broadcast_acked;
    mailbox_send(on, r->home->index, m);
}

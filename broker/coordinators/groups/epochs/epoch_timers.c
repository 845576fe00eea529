/* broker/coordinators/groups/epochs/epoch_timers.c: sessions, rebalance timeouts and the assignment interval.
 *
 * A member is removed if it sends no heartbeat within its session timeout, or if it does not revoke its parts within its rebalance
 * timeout. Other members may be waiting for those parts.
 */
#include "broker/coordinators/groups/epochs/epoch_group.h"

static int64_t session_ms(const struct groups *g, const struct epoch_member *m)
{
    return m->classic ? m->session_timeout_ms
                      : group_setting(g, m->group, m->home->protocol->session_timeout);
}

static void session_over(struct coordinator *c, struct coordinator_timer *t)
{
    struct groups *g = groups_of(c);
    struct epoch_member *m = CONTAINER_OF(t, struct epoch_member, session);

    m->home->protocol->remove(g, m,
                              arena_format(&c->scratch, "%.*s was silent for %" PRId64 " ms",
                                           BYTES_ARG(m->id), session_ms(g, m)));
}

void epoch_session_start(struct groups *g, struct epoch_member *m)
{
    coordinator_timer_start(&g->base, &m->session, session_ms(g, m), session_over);
}

static void rebalance_over(struct coordinator *c, struct coordinator_timer *t)
{
    struct epoch_member *m = CONTAINER_OF(t, struct epoch_member, rebalance);

    m->home->protocol->remove(groups_of(c), m,
                              arena_format(&c->scratch,
                                           "%.*s did not rebalance within %" PRId32 " ms",
                                           BYTES_ARG(m->id), m->rebalance_timeout_ms));
}

void epoch_rebalance_start(struct groups *g, struct epoch_member *m)
{
    if (!coordinator_timer_runs(&m->rebalance)) {
        coordinator_timer_start(&g->base, &m->rebalance, m->rebalance_timeout_ms, rebalance_over);
    }
}

void epoch_rebalance_watch(struct groups *g, struct epoch_member *m)
{
    if (m->state == MEMBER_UNREVOKED && m->epoch != EPOCH_LEAVE_STATIC) {
        epoch_rebalance_start(g, m);
    } else if (!m->classic) {
        coordinator_timer_stop(&g->base, &m->rebalance);
    }
}

static void target_due(struct coordinator *c, struct coordinator_timer *t)
{
    epoch_target_update(groups_of(c), CONTAINER_OF(t, struct epoch_group, target_timer));
}

void epoch_target_update(struct groups *g, struct epoch_group *eg)
{
    if (g->base.broken || eg->epoch <= eg->target_epoch || list_empty(&eg->members)) {
        return;
    }
    int64_t every_ms = group_setting(g, eg->group, eg->protocol->assignment_interval);
    uint64_t since_ms = (groups_now_us(g) - eg->target_us) / US_PER_MS;
    if (eg->target_us != 0 && since_ms < (uint64_t)every_ms) {
        if (!coordinator_timer_runs(&eg->target_timer)) {
            coordinator_timer_start(&g->base, &eg->target_timer, every_ms - (int64_t)since_ms,
                                    target_due);
        }
        return;
    }
    coordinator_timer_stop(&g->base, &eg->target_timer);
    eg->target_us = groups_now_us(g);
    eg->protocol->put_targets(g, eg->group);
}

void epoch_target_reset(struct groups *g, struct epoch_group *eg)
{
    coordinator_timer_stop(&g->base, &eg->target_timer);
    eg->target_us = 0;
}

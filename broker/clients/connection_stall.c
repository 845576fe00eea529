/* broker/clients/connection_stall.c: closes connections that hold memory and make no progress, but only while others need it.
 *
 * Two kinds of memory can run out: the budget for requests (budget.h), and that for the records in responses (fetch_memory.h).
 */
#include "broker/clients/connection.h"

/* A client can delay its deferred requests indefinitely by sending a slow fetch before them. */
static bool defers_much(const struct connection *c)
{
    size_t bytes = 0;

    list_for_each (&c->exchanges, link) {
        const struct exchange *e = CONTAINER_OF(link, struct exchange, link);

        bytes += e->deferred_frame.at != NULL ? e->charged : 0;
    }
    return bytes > CONNECTION_STALL_BYTES;
}

static bool holds_budget(const struct connection *c)
{
    return (c->frame.at != NULL && !timer_pending(&c->pause_timer) &&
            !list_linked(&c->held_link)) ||
           (c->output_bytes > 0 && c->blocked) || c->unsent_charged > 0 || defers_much(c);
}

/* True if the list has a response with attached data, to a request that is at least one stall period old. */
static bool has_old_records(const struct connection *c, const struct list *exchanges)
{
    list_for_each (exchanges, link) {
        const struct exchange *e = CONTAINER_OF(link, struct exchange, link);

        if (e->state == EXCHANGE_REPLY && e->slice_count > 1 &&
            e->rq.received_us + CONNECTION_STALL_US <= c->core->now_us) {
            return true;
        }
    }
    return false;
}

/* A complete response also holds its records while it waits for an earlier request, which the client can make arbitrarily slow. */
static bool holds_records(const struct connection *c)
{
    return (c->blocked && has_old_records(c, &c->output)) || has_old_records(c, &c->exchanges);
}

static void close_stalled(struct timer *t)
{
    struct connections *cs = CONTAINER_OF(t, struct connections, stall_timer);
    bool is_for_records = fetch_memory_is_exhausted(cs->core);

    list_for_each (&cs->open, link) {
        struct connection *c = CONTAINER_OF(link, struct connection, link);

        if (c->moved - c->moved_seen < CONNECTION_STALL_BYTES &&
            ((cs->stall_is_for_budget && holds_budget(c)) ||
             (is_for_records && holds_records(c)))) {
            cs->core->stats.connections_stalled_closed++;
            connection_end(c,
                           "the connection is stalled and holds memory that other connections are "
                           "waiting for");
        }
    }
    cs->stall_is_for_budget = false;
    connections_watch_stalls(cs);
}

void connections_watch_stalls(struct connections *cs)
{
    bool has_loan = cs->budget.bytes > cs->budget.bytes_max;
    bool is_for_budget = !list_empty(&cs->budget.waiters) || !list_empty(&cs->held) ||
                         (has_loan && budget_node_is_overdrawn(&cs->budget));

    cs->stall_is_for_budget = cs->stall_is_for_budget || is_for_budget;
    if (timer_pending(&cs->stall_timer) ||
        (!is_for_budget && !has_loan && list_empty(&cs->core->fetch_memory.queue))) {
        return;
    }
    list_for_each (&cs->open, link) {
        struct connection *c = CONTAINER_OF(link, struct connection, link);

        c->moved_seen = c->moved;
    }
    cs->stall_timer.fire = close_stalled;
    core_timer(cs->core, &cs->stall_timer, CONNECTION_STALL_US);
}

/* broker/clients/request_order.c: decides which requests of a connection are deferred, and starts them later.
 *
 * A deferred request stays in the connection's list as a running one, and the connection is still read. So the limits on requests and
 * memory apply to it, and a client that disconnects is noticed at once.
 */
#include "broker/clients/request_order.h"

#include "broker/clients/connection.h"
#include "broker/clients/dispatch.h"
#include "broker/image/image.h"
#include "schema/apis.h"
#include "schema/dispatch.h"

static bool moves_records(int16_t api)
{
    return api == API_PRODUCE || api == API_FETCH || api == API_SHARE_FETCH ||
           api == API_SHARE_ACKNOWLEDGE;
}

static bool query_must_wait(const struct exchange *e)
{
    if (!e->row->api->is_query) {
        return false;
    }
    list_for_each (&e->connection->exchanges, link) {
        const struct exchange *earlier = CONTAINER_OF(link, struct exchange, link);

        if (earlier == e) {
            break;
        }
        if (earlier->state == EXCHANGE_RUNNING && earlier->rq.api_key != e->rq.api_key) {
            return true;
        }
    }
    return false;
}

bool request_order_defer(struct exchange *e, struct bytes frame)
{
    struct connection *c = e->connection;

    if (moves_records(e->rq.api_key) || (c->deferred_count == 0 && !query_must_wait(e))) {
        return false;
    }
    e->deferred_frame = frame;
    c->deferred_count++;
    return true;
}

static struct exchange *first_deferred(const struct connection *c)
{
    list_for_each (&c->exchanges, link) {
        struct exchange *e = CONTAINER_OF(link, struct exchange, link);

        if (e->deferred_frame.at != NULL) {
            return e;
        }
    }
    return NULL;
}

void request_order_resume(struct connection *c)
{
    struct exchange *e;

    while (c->deferred_count > 0 && (e = first_deferred(c)) != NULL && !query_must_wait(e)) {
        struct bytes frame = e->deferred_frame;

        e->deferred_frame = BYTES_NULL;
        c->deferred_count--;
        image_unref(e->rq.image);
        e->rq.image = c->core->image == NULL ? NULL : image_ref(c->core->image);
        e->rq.received_us = c->core->now_us;
        dispatch_start(e, frame);
    }
}

void request_order_drop(struct exchange *e)
{
    list_remove(&e->home->running, &e->running);
    e->home->core->stats.requests_running--;
    exchange_free(e);
}

/* broker/handlers/list_clients.c: ListClients, one of Weir's own requests: the client connections of this node.
 *
 * The request goes from core to core, and each adds its connections.
 */
#include "schema/list_clients.h"
#include "broker/handlers/handler.h"

#include "base/array.h"
#include "broker/core/client_view.h"
#include "broker/core/collect.h"
#include "broker/core/node.h"

enum { CLIENTS_LISTED_MAX = 10000 };

struct listing {
    struct core_collect collect;
    struct request *rq;
    struct list_clients_response *out;
    int32_t room; /* capacity of out->clients */
};

static void add_client(void *context, const struct client_view *one)
{
    struct listing *l = context;
    struct arena *arena = l->rq->arena;

    if (!ARRAY_RESERVE(arena, l->out->clients.at, l->room, l->out->clients.len + 1,
                       CLIENTS_LISTED_MAX)) {
        l->out->left_out++;
        return;
    }
    l->out->clients.at[l->out->clients.len++] =
        (struct list_clients_response_client){.client_id = arena_copy(arena, one->client_id),
                                              .software = arena_copy(arena, one->software),
                                              .principal = arena_copy(arena, one->principal),
                                              .host = arena_copy(arena, bytes_of(one->peer->host)),
                                              .port = one->peer->port,
                                              .listener = one->listener,
                                              .connected_ms = one->connected_ms,
                                              .bytes = (int64_t)one->bytes};
}

static bool visit(struct core *on, struct core_collect *collect)
{
    on->node->visit_clients(on, add_client, CONTAINER_OF(collect, struct listing, collect));
    return false;
}

static void done(struct core_collect *collect)
{
    request_release(CONTAINER_OF(collect, struct listing, collect)->rq);
}

void handle_list_clients(struct request *rq, const struct list_clients_request *in,
                         struct list_clients_response *out)
{
    struct listing *l = ARENA_NEW(rq->arena, struct listing);

    (void)in;
    if (l == NULL) {
        return;
    }
    *l = (struct listing){.collect = {.visit = visit, .done = done}, .rq = rq, .out = out};
    request_hold(rq);
    core_collect_start(rq->core, &l->collect);
}

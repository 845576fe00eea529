/* broker/handlers/link_status.c: LinkStatus, one of Weir's own requests: what this broker knows about a link.
 *
 * The request goes from core to core. Core 0 adds the link's task.
 */
#include "schema/link_status.h"
#include "broker/handlers/handler.h"

#include "broker/core/collect.h"
#include "broker/links/link_task.h"

struct status_collection {
    struct core_collect collect;
    struct request *rq;
    struct uuid link_id;
    struct link_status_response *out;
};

static bool visit(struct core *on, struct core_collect *collect)
{
    struct status_collection *c = CONTAINER_OF(collect, struct status_collection, collect);

    if (on->index == 0) {
        link_task_describe(on, c->link_id, c->rq->arena, c->out);
    }
    return false;
}

static void done(struct core_collect *collect)
{
    request_release(CONTAINER_OF(collect, struct status_collection, collect)->rq);
}

void handle_link_status(struct request *rq, const struct link_status_request *in,
                        struct link_status_response *out)
{
    struct status_collection *c = ARENA_NEW(rq->arena, struct status_collection);

    if (c != NULL) {
        *c = (struct status_collection){.collect = {.visit = visit, .done = done},
                                        .rq = rq,
                                        .link_id = in->link_id,
                                        .out = out};
        request_hold(rq);
        core_collect_start(rq->core, &c->collect);
    }
}

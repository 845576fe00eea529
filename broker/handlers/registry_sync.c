/* broker/handlers/registry_sync.c: RegistrySync, one of Weir's own requests: the controller's side of
 * broker/calls/metadata_sync.h.
 */
#include "schema/registry_sync.h"
#include "broker/handlers/handler.h"

struct version_query {
    struct metadata_change change;
    struct request *rq;
    struct registry_sync_response *out;
};

static void read_version(struct metadata *m, struct metadata_change *change)
{
    CONTAINER_OF(change, struct version_query, change)->out->metadata_version =
        image_version(metadata_draft(m));
}

static void confirmed(struct metadata_change *change)
{
    const struct version_query *q = CONTAINER_OF(change, struct version_query, change);

    q->out->error_code = change->err == OK ? KAFKA_NONE : metadata_error_of(change->err);
    request_release(q->rq);
}

void handle_registry_sync(struct request *rq, const struct registry_sync_request *in,
                          struct registry_sync_response *out)
{
    struct version_query *q = ARENA_NEW(rq->arena, struct version_query);

    (void)in;
    if (q == NULL) {
        return;
    }
    *q = (struct version_query){
        .change = {.decide = read_version, .done = confirmed, .confirms = true},
        .rq = rq,
        .out = out};
    request_hold(rq);
    metadata_submit(rq->core, &q->change);
}

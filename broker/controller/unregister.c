/* broker/controller/unregister.c: removes a node's registration from the metadata.
 *
 * OWNER    Core 0 validates and logs the change. The request's core sends the response.
 */
#include "broker/controller/unregister.h"

#include "broker/image/cordon.h"

static void refuse(const struct unregistration *u, enum kafka_error error, struct bytes message)
{
    *u->error = error;
    *u->message = message;
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    const struct unregistration *u = CONTAINER_OF(change, struct unregistration, change);
    const struct image_broker *b = image_broker_find(metadata_draft(m), u->node);
    struct arena *arena = u->rq->arena;

    if (b == NULL || b->epoch < 0) {
        refuse(u,
               u->controller ? KAFKA_CONTROLLER_ID_NOT_REGISTERED : KAFKA_BROKER_ID_NOT_REGISTERED,
               arena_format(arena, "%s %d is not registered.",
                            u->controller ? "Controller" : "Broker", u->node));
    } else if (u->controller && !b->only_controls) {
        refuse(
            u, KAFKA_INVALID_REQUEST,
            arena_format(arena, "Node %d is also a broker: unregister it as a broker.", u->node));
    } else {
        /* Remove the cordon setting, so that a later node with the same id does not start out cordoned. */
        metadata_put_config(m, RESOURCE_BROKER, arena_format(arena, "%d", u->node),
                            &(struct image_config){CORDON_SETTING, BYTES_NULL});
        metadata_remove_broker(m, b);
    }
}

static void decided(struct metadata_change *change)
{
    const struct unregistration *u = CONTAINER_OF(change, struct unregistration, change);

    if (change->err != OK) {
        refuse(u, metadata_error_of(change->err),
               BYTES("The change could not be written to the metadata log."));
    }
    request_release(u->rq);
}

void unregister(struct unregistration *u)
{
    u->change.decide = decide;
    u->change.done = decided;
    request_hold(u->rq);
    metadata_submit(u->rq->core, &u->change);
}

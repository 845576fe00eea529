/* broker/registry/registry_allowance.c: lets one request of a node at a time use much working memory.
 *
 * FLOW     A core asks core 0, uses the grant for one of its requests, and hands it back. So the cores take turns.
 */
#include "broker/registry/registry_allowance.h"

#include "broker/core/node.h"
#include "broker/registry/registry_core.h"

static void granted(struct core *c, struct message *message);

/* ---- on core 0 ---- */

static void grant_to_first(struct core *zero)
{
    struct list_link *first = list_first(&zero->registry->allowance.cores);

    if (first != NULL) {
        struct registry_core *r = CONTAINER_OF(first, struct registry_core, allowance.link);

        r->allowance.request.run = granted;
        mailbox_send(zero, r->core->index, &r->allowance.request);
    }
}

static void requested(struct core *zero, struct message *message)
{
    struct list *cores = &zero->registry->allowance.cores;

    list_add_last(cores, &CONTAINER_OF(message, struct registry_allowance, request)->link);
    if (cores->len == 1) {
        grant_to_first(zero);
    }
}

static void handed_back(struct core *zero, struct message *message)
{
    list_remove(&zero->registry->allowance.cores,
                &CONTAINER_OF(message, struct registry_allowance, handback)->link);
    grant_to_first(zero);
}

/* ---- on the core of the request ---- */

static void request_if_needed(struct registry_core *r)
{
    struct registry_allowance *a = &r->allowance;

    if (!a->is_requested && !list_empty(&a->waits)) {
        a->is_requested = true;
        a->request.run = requested;
        mailbox_send(r->core, 0, &a->request);
    }
}

/* During the last phase of shutdown, no core reads messages. */
static void hand_back(struct registry_core *r)
{
    if (!r->core->node->closing) {
        r->allowance.is_requested = false;
        r->allowance.handback.run = handed_back;
        mailbox_send(r->core, 0, &r->allowance.handback);
        request_if_needed(r);
    }
}

static void granted(struct core *c, struct message *message)
{
    struct list *waits = &CONTAINER_OF(message, struct registry_allowance, request)->waits;

    if (list_empty(waits)) {
        hand_back(c->registry);
        return;
    }
    struct registry_allowance_wait *wait =
        CONTAINER_OF(list_take(waits), struct registry_allowance_wait, link);
    wait->is_held = true;
    wait->granted(wait);
}

void registry_allowance_request(struct registry_core *r, struct registry_allowance_wait *wait)
{
    list_add_last(&r->allowance.waits, &wait->link);
    request_if_needed(r);
}

void registry_allowance_cancel(struct registry_core *r, struct registry_allowance_wait *wait)
{
    if (list_linked(&wait->link)) {
        list_remove(&r->allowance.waits, &wait->link);
    }
}

void registry_allowance_return(struct registry_core *r, struct registry_allowance_wait *wait)
{
    if (wait->is_held) {
        wait->is_held = false;
        hand_back(r);
    }
}

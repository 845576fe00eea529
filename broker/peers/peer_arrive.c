/* broker/peers/peer_arrive.c: delivers received messages to the cores that own their partitions.
 *
 * SHARING  A frame holds messages for many partitions. If both nodes have the same core count, all are for the receiving core and are
 *          handled in place. Otherwise the frame is shared, not copied: each target core scans it for its own messages.
 * ORDER    A connection stays on one core and mailboxes keep order, so each channel keeps the order of each partition's messages.
 * OWNER    The receiving core owns the frame, and frees it when the last target core is done.
 * ERRORS   If there is no memory to share a frame, the messages for other cores are dropped, as the network might drop them.
 */
#include "base/mem.h"
#include "broker/peers/peers_internal.h"

/* The mailbox message that carries a shared frame to one core and back. */
struct peer_parcel {
    struct message message;
    struct peer_load *load;
    struct bytes items;
};

static const struct peer_handler *handler_of(const struct core *on, uint8_t kind)
{
    for (int i = 0; i < on->node->peer_handler_count; i++) {
        if (on->node->peer_takers[i].kind == kind) {
            return &on->node->peer_takers[i];
        }
    }
    return NULL;
}

static void deliver(struct core *on, const struct peer_arrival *a, const struct peer_item *item)
{
    const struct peer_handler *t = handler_of(on, item->kind);
    struct peer_message m = {.node = a->from,
                             .kind = (enum peer_kind)item->kind,
                             .group = item->group,
                             .partition = item->partition,
                             .head = item->head,
                             .body = &item->body,
                             .body_count = item->body.len > 0};

    if (item->form == PEER_FORM_REQUEST) {
        peer_request_arrived(
            on, &(struct peer_request_origin){a->home, a->inbound_id, item->call, t}, &m);
    } else if (t != NULL && t->take != NULL) {
        t->take(on, &m);
    }
}

/* Delivers the messages whose partitions this core owns. */
static void deliver_own(struct core *on, const struct peer_arrival *a)
{
    struct bytes rest = a->items;
    struct peer_item item;

    while (rest.len > 0 && peer_item_read(&rest, &item) == OK) {
        if (core_of_partition(on->node, &item.group, item.partition) == on->index) {
            deliver(on, a, &item);
        }
    }
}

/* ---- sharing a frame with other cores ---- */

static void back(struct core *home, struct message *m)
{
    struct peer_load *load = CONTAINER_OF(m, struct peer_parcel, message)->load;

    if (--load->away == 0) {
        list_remove(&home->peers->loads, &load->link);
        peer_load_free(home, load);
    }
}

static void deliver_on_core(struct core *on, struct message *m)
{
    const struct peer_load *load = CONTAINER_OF(m, struct peer_parcel, message)->load;

    deliver_own(on, &load->arrival);
    m->run = back;
    mailbox_send(on, load->arrival.home, m);
}

/* Returns the frame in a heap buffer that other cores can read, copying it if necessary. Returns
 * NULL if out of memory. */
static struct peer_load *to_lend(struct core *c, const struct peer_arrival *a,
                                 struct peer_load *load)
{
    int cores = node_core_count(c->node);

    if (load == NULL) {
        load = peer_load_new(c, a->items.len);
        if (load == NULL) {
            return NULL;
        }
        memcpy(load->at, a->items.at, a->items.len);
    }
    load->parcels = mem_zalloc((size_t)cores, sizeof(*load->parcels));
    if (load->parcels == NULL) {
        peer_load_free(c, load);
        return NULL;
    }
    load->arrival = *a;
    load->arrival.items.at = load->at;
    return load;
}

static void lend(struct core *c, struct peer_load *load, const bool *wanted)
{
    list_add_last(&c->peers->loads, &load->link);
    for (int i = 0; i < node_core_count(c->node); i++) {
        if (wanted[i] && i != c->index) {
            struct peer_parcel *p = &load->parcels[i];
            load->away++;
            p->load = load;
            p->message.run = deliver_on_core;
            mailbox_send(c, i, &p->message);
        }
    }
}

/* Validates the whole frame before anything is delivered, and marks its target cores in `wanted`. Returns false if it is malformed. */
static bool sort_out(const struct core *c, const struct peer_arrival *a, bool *wanted)
{
    struct bytes rest = a->items;
    struct peer_item item;

    while (rest.len > 0) {
        if (peer_item_read(&rest, &item) != OK || item.form == PEER_FORM_RESPONSE ||
            (a->only_requests && item.form != PEER_FORM_REQUEST)) {
            return false;
        }
        wanted[core_of_partition(c->node, &item.group, item.partition)] = true;
    }
    return true;
}

bool peer_arrive(struct core *c, const struct peer_arrival *a, struct peer_load *load)
{
    bool wanted[CORE_COUNT_MAX] = {false};
    bool good = sort_out(c, a, wanted), others = false;

    for (int i = 0; i < node_core_count(c->node); i++) {
        others = others || (wanted[i] && i != c->index);
    }
    if (good && wanted[c->index]) {
        deliver_own(c, a);
    }
    if (!good || !others) {
        if (load != NULL) {
            peer_load_free(c, load);
        }
        return good;
    }
    load = to_lend(c, a, load);
    if (load != NULL) {
        lend(c, load, wanted);
    }
    return true;
}

void peer_loads_free(struct peers *p)
{
    struct list_link *link;

    while ((link = list_take_first(&p->loads)) != NULL) {
        struct peer_load *load = CONTAINER_OF(link, struct peer_load, link);
        load->away = 0;
        peer_load_free(p->core, load);
    }
}

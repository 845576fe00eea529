/* broker/peers/peer_arrive.c: delivers received messages to the cores that own their partitions.
 *
 * SHARING  A frame holds messages for many partitions. If all are for the receiving core, they are handled in place. Otherwise the
 *          frame is shared: each target core scans it for its own messages.
 * ONCE     core_of_partition() changes when this node gets a new replica. So the receiving core decides once, and writes each
 *          message's core into the shared frame.
 * ORDER    A connection stays on one core and mailboxes keep order, so each channel keeps the order of each partition's messages.
 * OWNER    The receiving core owns the frame, and frees it when the last target core is done.
 * ERRORS   If there is no memory to share a frame, its messages are dropped, as the network might drop them.
 */
#include "base/mem.h"
#include "broker/peers/peers_internal.h"

/* The mailbox message that carries a shared frame to one core and back. */
struct peer_parcel {
    struct message message;
    struct peer_load *load;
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

/* Delivers all messages or, from a shared frame, those that are marked for this core. */
static void deliver_items(struct core *on, const struct peer_arrival *a, bool is_shared)
{
    struct bytes rest = a->items;
    struct peer_item item;

    for (const uint8_t *at = rest.at; rest.len > 0 && peer_item_read(&rest, &item) == OK;
         at = rest.at) {
        if (!is_shared || at[PEER_ITEM_SPARE_AT] == on->index) {
            deliver(on, a, &item);
        }
    }
}

/* ---- sharing a frame with other cores ---- */

static void release(struct core *home, struct peer_load *load)
{
    if (--load->away == 0) {
        list_remove(&home->peers->loads, &load->link);
        peer_load_free(home, load);
    }
}

static void back(struct core *home, struct message *m)
{
    release(home, CONTAINER_OF(m, struct peer_parcel, message)->load);
}

static void deliver_on_core(struct core *on, struct message *m)
{
    const struct peer_load *load = CONTAINER_OF(m, struct peer_parcel, message)->load;

    deliver_items(on, &load->arrival, true);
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

/* Writes each message's core into the frame. Returns a bit for each of these cores. */
static uint64_t mark_cores(const struct core *c, struct peer_load *load)
{
    struct bytes rest = load->arrival.items;
    struct peer_item item;
    uint64_t cores = 0;

    for (const uint8_t *at = rest.at; rest.len > 0 && peer_item_read(&rest, &item) == OK;
         at = rest.at) {
        int core = core_of_partition(c->node, &item.group, item.partition);

        load->at[at - load->at + PEER_ITEM_SPARE_AT] = (uint8_t)core;
        cores |= UINT64_C(1) << core;
    }
    return cores;
}

static void share(struct core *c, struct peer_load *load)
{
    uint64_t cores = mark_cores(c, load);

    list_add_last(&c->peers->loads, &load->link);
    load->away = 1;
    for (int i = 0; i < node_core_count(c->node); i++) {
        if ((cores >> i & 1) != 0 && i != c->index) {
            struct peer_parcel *p = &load->parcels[i];
            load->away++;
            p->load = load;
            p->message.run = deliver_on_core;
            mailbox_send(c, i, &p->message);
        }
    }
    if ((cores >> c->index & 1) != 0) {
        deliver_items(c, &load->arrival, true);
    }
    release(c, load);
}

/* Validates the whole frame before anything is delivered. Returns false if it is malformed. */
static bool sort_out(const struct core *c, const struct peer_arrival *a, uint64_t *used_cores,
                     bool *is_shared)
{
    struct bytes rest = a->items;
    struct peer_item item;

    while (rest.len > 0) {
        if (peer_item_read(&rest, &item) != OK || item.form == PEER_FORM_RESPONSE ||
            (a->only_requests && item.form != PEER_FORM_REQUEST)) {
            return false;
        }
        int core = core_of_partition(c->node, &item.group, item.partition);

        *used_cores |= uuid_is_zero(item.group) ? 0 : UINT64_C(1) << core;
        *is_shared = *is_shared || core != c->index;
    }
    return true;
}

bool peer_arrive(struct core *c, const struct peer_arrival *a, struct peer_load *load,
                 uint64_t *used_cores)
{
    bool is_shared = false, good = sort_out(c, a, used_cores, &is_shared);

    if (good && is_shared) {
        load = to_lend(c, a, load);
        if (load != NULL) {
            share(c, load);
        }
        return true;
    }
    if (good) {
        deliver_items(c, a, false);
    }
    if (load != NULL) {
        peer_load_free(c, load);
    }
    return good;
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

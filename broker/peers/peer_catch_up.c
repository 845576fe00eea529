/* broker/peers/peer_catch_up.c: decides when a connection is offered, taken and closed. The header has the rules.
 *
 * Nothing is remembered here. Each decision is made again from the open connections and the current metadata.
 */
#include "broker/peers/peer_catch_up.h"

#include "broker/peers/peer_guard.h"

static int64_t own_version(const struct peers *p)
{
    return p->core->node->peer_guard->metadata_version(p->core);
}

static bool is_control_of(const struct peer_inbound *g, int32_t node)
{
    return g->node == node && g->core == 0 && g->channel == PEER_CONTROL && !g->joining &&
           !g->by_address;
}

/* True if this node's metadata may be stale. Catch-up connections are ignored, because their other end has not been authorized. */
static bool is_behind(const struct peers *p)
{
    const struct node *self = p->core->node;
    int32_t controller = self->peer_guard->controller(p->core);
    bool hears_controller = controller == self->broker_id;

    list_for_each (&p->inbound_admitted, link) {
        const struct peer_inbound *g = CONTAINER_OF(link, struct peer_inbound, in_link);

        if (g->catches_up) {
            continue;
        }
        if (g->metadata_version > own_version(p)) {
            return true;
        }
        hears_controller = hears_controller || is_control_of(g, controller);
    }
    return !hears_controller;
}

static bool has_control_from(const struct peers *p, int32_t node)
{
    list_for_each (&p->inbound_admitted, link) {
        if (is_control_of(CONTAINER_OF(link, struct peer_inbound, in_link), node)) {
            return true;
        }
    }
    return false;
}

bool peer_catch_up_wants(const struct peer_node *n, enum peer_channel channel)
{
    const struct peers *p = n->peers;

    /* The control channel is offered first, because the bulk connection is closed whenever the control connection is replaced. */
    return has_control_from(p, n->id) == (channel == PEER_BULK) &&
           p->core->node->peer_guard->may_control(p->core, n->id) && is_behind(p);
}

bool peer_catch_up_takes(const struct peer_line *line, const struct peer_inbound *g)
{
    return line->link.state != PEER_LINK_OPEN &&
           own_version(line->node->peers) > g->metadata_version;
}

bool peer_catch_up_continues(const struct peers *p, const struct peer_inbound *g)
{
    return g->metadata_version > own_version(p) && is_behind(p);
}

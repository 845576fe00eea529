/* broker/image/peer_addresses.c: connects each core to the other nodes.
 *
 * WHY      Connections are opened before they are needed, because leaders and followers use them to detect failures quickly.
 * MOVES    A node may restart at another address, which it then registers. Configured voters are always reached at their
 *          configured address, which may be a controller listener that clients do not know.
 * RECORDS  If the inter-broker listener has TLS and the controller listener does not, records are replicated over a second connection,
 *          to the inter-broker listener. Kafka would encrypt the records in that setup too.
 */
#include "broker/image/peer_addresses.h"

#include "base/log.h"
#include "broker/config/listener_protocol.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/features.h"
#include "broker/image/image.h"
#include "broker/image/own_endpoints.h"
#include "broker/peers/peers.h"

/* Returns the address of broker `b` on inter.broker.listener.name, or else on its first listener. Returns NULL if `b` has no explicit
 * host and port. */
static const struct image_endpoint *neighbour_endpoint(const struct core *c,
                                                       const struct image_broker *b)
{
    return endpoint_for_node(c->node, b, config_text(c->config, CONFIG_INTER_BROKER_LISTENER_NAME));
}

bool neighbour_address(const struct core *c, const struct image_broker *b, struct env_endpoint *out)
{
    const struct image_endpoint *endpoint = neighbour_endpoint(c, b);

    if (endpoint == NULL || bytes_to_cstr(endpoint->host, out->host, sizeof(out->host)) != OK) {
        return false;
    }
    out->port = endpoint->port;
    return true;
}

static struct peer_origin origin_of(const struct core *c, int32_t node)
{
    const struct cluster_identity_record *r = image_cluster_identity(c->image);
    const struct image_broker *b = image_broker_find(c->image, node);
    struct peer_origin out = {0};

    /* A node that fetches the metadata of a rebuilt quorum was checked when it adopted that quorum. */
    if (r != NULL && !(c->node->repairs && c->node->quorum_term > 0)) {
        out.identity = r->identity;
        out.is_after_rebuild = r->is_after_rebuild;
    }
    if (b != NULL && !(c->node->repairs && node == c->node->broker_id)) {
        out.directory = b->directory;
    }
    return out;
}

enum err peer_addresses_join(struct core *c)
{
    const struct node *n = c->node;
    const struct peer_cluster cluster = {.cluster_id = bytes_of(n->cluster_id),
                                         .directory_id = n->directory_id,
                                         .incarnation = n->incarnation,
                                         .feature_level =
                                             (uint32_t)feature_level_supported(c->config),
                                         .features_in_use = (uint32_t)image_feature_level(c->image),
                                         .quorum_term = n->quorum_term,
                                         .origin = origin_of};

    return peers_join(c, &cluster);
}

enum err peer_addresses_open(struct core *c)
{
    const struct node *n = c->node;

    if (!n->options.clustered) {
        return OK;
    }
    TRY(peer_addresses_join(c));
    for (int i = 0; i < n->options.voter_count; i++) {
        TRY(peers_know(c, n->options.voters[i].node, &n->options.voters[i].at));
    }
    peer_addresses_image_changed(c, NULL);
    return OK;
}

/* True if two versions of a broker have the same peer address. `b` may be NULL. */
static bool is_same(const struct core *c, const struct image_broker *a,
                    const struct image_broker *b)
{
    const struct image_endpoint *x = neighbour_endpoint(c, a);
    const struct image_endpoint *y = b == NULL ? NULL : neighbour_endpoint(c, b);

    return x != NULL && y != NULL && x->port == y->port && bytes_equal(x->host, y->host);
}

static bool is_voter(const struct node *n, int32_t id)
{
    for (int i = 0; i < n->options.voter_count; i++) {
        if (n->options.voters[i].node == id) {
            return true;
        }
    }
    return false;
}

static bool needs_data_address(const struct core *c, const struct image_broker *b)
{
    struct bytes listener = inter_broker_listener(c->config);

    return c->node->is_broker && controller_listener(c->config).len > 0 &&
           !security_protocol_has_tls(
               listener_protocol(c->config, controller_listener(c->config))) &&
           security_protocol_has_tls(listener_protocol(c->config, listener)) &&
           image_broker_endpoint(b, listener) != NULL;
}

static void add_peer(struct core *c, const struct image_broker *b)
{
    struct env_endpoint at;

    if (!neighbour_address(c, b, &at)) {
        return;
    }
    enum err e = !is_voter(c->node, b->id)
                     ? peers_know(c, b->id, &at)
                     : peers_know_data(c, b->id, needs_data_address(c, b) ? &at : NULL);
    if (e != OK) {
        log_warn("a node cannot be reached", "node=%d address=%s:%d: %s", b->id, at.host, at.port,
                 err_crumb());
    }
}

void peer_addresses_try(struct core *c, int32_t node, const struct env_endpoint *at)
{
    if (!is_voter(c->node, node) && !peers_is_alive(c, node)) {
        (void)peers_know(c, node, at); /* on failure, the node repeats its request */
    }
}

void peer_addresses_end_tries(struct core *c)
{
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        if (!peers_is_alive(c, b->id)) {
            add_peer(c, b);
        }
    }
}

void peer_addresses_image_changed(struct core *c, const struct image *old)
{
    if (c->peers == NULL) {
        return;
    }
    peers_require_level(c, (uint32_t)image_feature_level(c->image));
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        if (old == NULL || !is_same(c, b, image_broker_find(old, b->id))) {
            add_peer(c, b);
        }
    }
}

void peer_addresses_forget(struct core *c, int32_t node)
{
    if (image_broker_find(c->image, node) == NULL && !is_voter(c->node, node)) {
        peers_forget(c, node);
    }
}

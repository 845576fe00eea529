/* broker/image/own_endpoints.c: chooses advertised addresses without configuration.
 *
 * WHY      A common problem with brokers in containers is an advertised address that the client cannot reach. The broker knows
 *          which of its addresses the client connected to, so it advertises the other brokers' addresses in the same network.
 * HOST     A client on the container host connects through the gateway. Some hosts can reach only published ports and no
 *          container addresses, so the port must be configured (weir.published.port).
 * SAME     Several machines may have the same address (Docker's bridge). Combined with this node's port, such an address leads
 *          to this node, even if another broker has registered it.
 * OWNER    No state.
 */
#include "broker/image/own_endpoints.h"

#include "broker/config/config.h"

/* An address normally ranks by the number of prefix bits that match, from 0 to 128, and a host name ranks -1. These special ranks lie
 * below or above that range. */
enum nearness { NEAR_OURS = -3, NEAR_PUBLISHED = -2, NEAR_REACHED = 129, NEAR_OUTSIDE = 130 };

#define PUBLISHED_HOST BYTES("localhost")

static int add_addresses(const struct node *n, const struct image_endpoint *advertised,
                         struct image_endpoint *out)
{
    const struct network *network = n->options.network;

    for (int i = 0; i < network->count; i++) {
        out[i] = (struct image_endpoint){advertised->listener, bytes_of(network->addresses[i]),
                                         advertised->port};
    }
    return network->count;
}

/* Moves this listener's endpoints to the front, because a node that specifies no listener uses the first endpoint. */
static void put_first(struct image_endpoint *at, int count, struct bytes listener)
{
    int first = 0;

    for (int i = 0; i < count; i++) {
        if (bytes_equal(at[i].listener, listener)) {
            struct image_endpoint one = at[i];

            memmove(&at[first + 1], &at[first], (size_t)(i - first) * sizeof(*at));
            at[first++] = one;
        }
    }
}

int own_endpoints(const struct node *n, bool for_others,
                  struct image_endpoint out[OWN_ENDPOINTS_MAX])
{
    int64_t published = config_i64(n->config, CONFIG_WEIR_PUBLISHED_PORT);
    int count = 0;

    for (int i = 0; i < n->endpoints.count + n->endpoints.count_controllers; i++) {
        const struct listener_config *advertised = &n->endpoints.advertised[i];
        struct image_endpoint at = {advertised->name, advertised->host, advertised->port};

        if (for_others && at.port == 0) {
            at.port = i == 0 ? n->port : n->endpoints.listeners[i].port;
        }
        if (for_others && at.host.len == 0 && n->options.network != NULL &&
            n->options.network->count > 0) {
            count += add_addresses(n, &at, &out[count]);
        } else {
            /* A machine without an address is reachable only as localhost. Client listeners still keep the empty host, because
             * clients may have connected through an address that the machine no longer has. */
            bool is_lone = for_others && at.host.len == 0 && i >= n->endpoints.count;
            at.host = is_lone ? PUBLISHED_HOST : at.host;
            out[count++] = at;
        }
    }
    if (published > 0) {
        out[count++] = (struct image_endpoint){n->endpoints.advertised[0].name, PUBLISHED_HOST,
                                               (uint16_t)published};
    }
    put_first(out, count, config_text(n->config, CONFIG_INTER_BROKER_LISTENER_NAME));
    return count;
}

bool own_endpoints_have_moved(const struct node *n, const struct image *image)
{
    const struct image_broker *b = image_broker_find(image, n->broker_id);
    struct image_endpoint own[OWN_ENDPOINTS_MAX];
    const int count = own_endpoints(n, true, own);

    for (int32_t i = 0; b != NULL && b->epoch >= 0 && i < b->endpoint_count; i++) {
        bool is_kept = false;

        for (int k = 0; k < count && !is_kept; k++) {
            is_kept = own[k].port == b->endpoints[i].port &&
                      bytes_equal(own[k].host, b->endpoints[i].host);
        }
        if (!is_kept) {
            return true;
        }
    }
    return false;
}

static bool is_published(const struct image_endpoint *at)
{
    return bytes_equal(at->host, PUBLISHED_HOST);
}

const struct image_endpoint *endpoint_for_client(const struct request *rq,
                                                 const struct image_broker *b)
{
    const struct network *network = rq->core->node->options.network;
    bool outside = network != NULL && network->gateway[0] != '\0' &&
                   strcmp(rq->caller.peer.host, network->gateway) == 0;
    const struct image_endpoint *best = NULL;
    int best_bits = 0;

    for (int32_t i = 0; i < b->endpoint_count; i++) {
        const struct image_endpoint *at = &b->endpoints[i];
        int bits = at->host.len == 0 ? NEAR_REACHED
                                     : address_shared_bits(at->host, bytes_of(rq->local.host));

        if (!bytes_equal(at->listener, rq->caller.listener)) {
            continue;
        }
        if (is_published(at)) {
            bits = outside ? NEAR_OUTSIDE : NEAR_PUBLISHED;
        } else if (b->id != rq->core->node->broker_id && at->port == rq->local.port &&
                   bytes_equal(at->host, bytes_of(rq->local.host))) {
            bits = NEAR_OURS;
        }
        if (best == NULL || bits > best_bits) {
            best = at;
            best_bits = bits;
        }
    }
    return best;
}

/* Returns the longest prefix, in bits, that `at` shares with an address of this machine. */
static int own_bits(const struct node *n, const struct image_endpoint *at)
{
    const struct network *network = n->options.network;
    int best = -1;

    for (int i = 0; network != NULL && i < network->count; i++) {
        struct bytes own = bytes_of(network->addresses[i]);
        if (at->port != n->port || !bytes_equal(own, at->host)) {
            best = MAX(best, address_shared_bits(own, at->host));
        }
    }
    return best;
}

const struct image_endpoint *endpoint_for_node(const struct node *n, const struct image_broker *b,
                                               struct bytes listener)
{
    const struct image_endpoint *best = NULL;
    int best_bits = 0;

    if (listener.len == 0 || image_broker_endpoint(b, listener) == NULL) {
        listener = b->endpoint_count > 0 ? b->endpoints[0].listener : BYTES("");
    }
    for (int32_t i = 0; i < b->endpoint_count; i++) {
        const struct image_endpoint *at = &b->endpoints[i];
        int bits = is_published(at) ? NEAR_PUBLISHED : own_bits(n, at);

        if (at->host.len > 0 && at->port != 0 && bytes_equal(at->listener, listener) &&
            (best == NULL || bits > best_bits)) {
            best = at;
            best_bits = bits;
        }
    }
    return best;
}

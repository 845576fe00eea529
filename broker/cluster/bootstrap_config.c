/* broker/cluster/bootstrap_config.c: maps Kafka's quorum settings to seeds and initial voters.
 *
 * WHY      In Kafka, `kafka-storage format` tells nodes which of them form a cluster. Weir has no such step, so this must follow
 *          from settings that are the same on all nodes: the nodes whose addresses are listed form it.
 * ORDER    Addresses are sorted, so that the order of the list does not affect the cluster id.
 * OWNER    The thread that starts the node.
 */
#include "broker/cluster/bootstrap_config.h"

#include "broker/config/config_value.h"
#include "broker/config/endpoints.h"

/* A host is this machine if a socket can be bound to it. */
static bool is_this_machine(struct env *env, const struct env_endpoint *at)
{
    struct env_endpoint any_port = *at;
    uint16_t port;
    int socket;

    any_port.port = 0;
    if (env_listen(env, &any_port, &socket, &port) != OK) {
        return false;
    }
    env_close_socket(env, socket);
    return true;
}

static bool is_own(struct env *env, const struct endpoints *own, const struct env_endpoint *at)
{
    for (int i = 0; i < own->count + own->count_controllers; i++) {
        const struct listener_config *advertised = &own->advertised[i];

        if (advertised->port == at->port && bytes_equal(advertised->host, bytes_of(at->host))) {
            return true;
        }
        if (own->listeners[i].port == at->port && is_this_machine(env, at)) {
            return true;
        }
    }
    return false;
}

static int compare(const struct env_endpoint *a, const struct env_endpoint *b)
{
    int order = strcmp(a->host, b->host);

    return order != 0 ? order : (int)a->port - (int)b->port;
}

static void sort(struct env_endpoint *at, int count)
{
    for (int i = 1; i < count; i++) {
        for (int j = i; j > 0 && compare(&at[j - 1], &at[j]) > 0; j--) {
            struct env_endpoint one = at[j];
            at[j] = at[j - 1];
            at[j - 1] = one;
        }
    }
}

static struct uuid name_of(const struct env_endpoint *at, int count)
{
    struct node_voter named[SEED_COUNT_MAX];

    for (int i = 0; i < count; i++) {
        named[i] = (struct node_voter){.at = at[i]};
    }
    return voters_cluster_id(named, count);
}

/* Applies controller.quorum.bootstrap.servers. */
static enum err meet_servers(struct env *env, const struct config *config,
                             struct bootstrap_config *out)
{
    bool controls = config_list_has(config_text(config, CONFIG_PROCESS_ROLES), BYTES("controller"));
    struct endpoints own;
    int others = 0;

    TRY(config_addresses(config, CONFIG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, out->seeds,
                         &out->seed_count));
    TRY(endpoints_of(config, &own));
    sort(out->seeds, out->seed_count);
    out->cluster = name_of(out->seeds, out->seed_count);
    for (int i = 0; i < out->seed_count; i++) {
        if (!is_own(env, &own, &out->seeds[i])) {
            out->seeds[others++] = out->seeds[i];
        } else if (!controls) {
            return fail(ERR_USAGE,
                        "controller.quorum.bootstrap.servers lists this node (%s:%u), but "
                        "process.roles does not include controller: name the controllers instead, "
                        "or set process.roles=broker,controller",
                        out->seeds[i].host, (unsigned)out->seeds[i].port);
        }
    }
    out->begins = others > 0 && others < out->seed_count;
    out->seed_count = others;
    return OK;
}

enum err bootstrap_config_of(struct env *env, const struct config *config,
                             struct bootstrap_config *out)
{
    int64_t self = config_i64(config, CONFIG_NODE_ID);

    *out = (struct bootstrap_config){.seed_count = 0};
    TRY(config_voters(config, &out->voters));
    TRY(config_addresses(config, CONFIG_WEIR_SEEDS, out->seeds, &out->seed_count));
    if (out->seed_count > 0) {
        return OK;
    }
    if (out->voters.count == 1 && out->voters.at[0].node != self) {
        out->seeds[out->seed_count++] = out->voters.at[0].at;
        out->voters.count = 0;
    }
    return out->voters.count > 0 || out->seed_count > 0 ? OK : meet_servers(env, config, out);
}

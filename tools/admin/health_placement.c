/* tools/admin/health_placement.c: checks that replica placement gives the fault tolerance that the settings call for.
 *
 * WHY      Placement is a problem only if the cluster could do better. A single node with default settings is healthy, and so are
 *          three replicas in two racks when there are only two. Cordoned nodes accept no replicas, so they are left out.
 */
#include "tools/admin/health.h"

#include "schema/describe_configs.h"
#include "tools/admin/cordon.h"

enum { RESOURCE_BROKER = 4, SOURCE_DEFAULT = 5 };

/* The nodes and racks that can accept new replicas. */
struct capacity {
    int32_t nodes_up;
    int32_t racks;    /* 0: some node has no rack */
    int32_t any_node; /* id of any node that is up, or -1 */
};

static bool add_new(struct bytes *set, int32_t *count, struct bytes rack)
{
    for (int32_t i = 0; i < *count; i++) {
        if (bytes_equal(set[i], rack)) {
            return false;
        }
    }
    set[(*count)++] = rack;
    return true;
}

static struct capacity capacity_of(struct cli *c, const struct cluster_nodes *n,
                                   struct bytes *racks)
{
    struct capacity out = {.any_node = -1};
    bool all_have_racks = true;

    for (int32_t i = 0; i < n->count; i++) {
        const struct cluster_node *node = &n->at[i];

        all_have_racks = all_have_racks && node->rack.len > 0;
        out.any_node = node->state == NODE_UP ? node->id : out.any_node;
        if (node->state == NODE_UP && !node_is_cordoned(c, node->id)) {
            out.nodes_up++;
            (void)add_new(racks, &out.racks, node->rack);
        }
    }
    out.racks = all_have_racks ? out.racks : 0;
    return out;
}

/* ---- internal topics ---- */

/* Reads one setting of a broker. Returns NULL on any failure. */
static const struct describe_configs_response_config *query_setting(struct cli *c, int32_t node,
                                                                    const char *name)
{
    struct describe_configs_request rq;
    struct describe_configs_response rs;
    struct client_call call = {
        .broker = node, .api = API_DESCRIBE_CONFIGS, .request = &rq, .response = &rs};
    struct bytes key = bytes_of(name);

    describe_configs_request_init(&rq);
    rq.resources = describe_configs_request_resources_new(c->arena, 1);
    if (rq.resources.len == 0) {
        return NULL;
    }
    rq.resources.at[0].resource_type = RESOURCE_BROKER;
    rq.resources.at[0].resource_name = arena_format(c->arena, "%d", node);
    rq.resources.at[0].configuration_keys = (struct string_array){&key, 1};
    if (client_do(c->client, &call, c->arena) != OK || rs.results.len != 1 ||
        rs.results.at[0].configs.len != 1) {
        return NULL;
    }
    return &rs.results.at[0].configs.at[0];
}

static void check_factor(struct findings *f, const struct metadata_response_topic *t,
                         const char *setting, const struct capacity *capacity)
{
    struct arena *arena = f->cli->arena;
    const struct describe_configs_response_config *config =
        query_setting(f->cli, capacity->any_node, setting);
    struct health_problem found = {0};
    int64_t factor;

    if (config == NULL || bytes_to_i64(config->value, &factor) != OK) {
        return;
    }
    int64_t wanted =
        config->config_source == SOURCE_DEFAULT ? MIN(factor, capacity->nodes_up) : factor;

    for (int32_t i = 0; i < t->partitions.len; i++) {
        if (t->partitions.at[i].replica_nodes.len < wanted) {
            health_problem_add(arena, &found, t->name, t->partitions.at[i].partition_index);
        }
    }
    health_problem_report(
        f, &found,
        (struct finding){
            .check = "factor",
            .what = arena_format(arena, "fewer replicas than %s=%" PRId64, setting, factor),
            .advice =
                wanted > capacity->nodes_up
                    ? BYTES("add brokers, and the topic grows by itself; or lower the setting")
                    : arena_format(
                          arena,
                          "the topic grows by itself when a broker joins or restarts; or use "
                          "'weir partition move %.*s --onto NODES'",
                          BYTES_ARG(t->name))});
}

/* ---- racks ---- */

/* Counts the racks that a partition uses; an unknown node is its own rack. `racks` is scratch space, one entry per node. */
static int32_t racks_used(const struct cluster_nodes *n,
                          const struct metadata_response_partition *p, struct bytes *racks)
{
    int32_t known = 0, used = 0;

    for (int32_t i = 0; i < p->replica_nodes.len; i++) {
        const struct cluster_node *node = cluster_node_find(n, p->replica_nodes.at[i]);

        used += node == NULL || add_new(racks, &known, node->rack);
    }
    return used;
}

void health_check_placement(struct findings *f, const struct cluster_nodes *n)
{
    struct bytes *racks = ARENA_ARRAY(f->cli->arena, struct bytes, n->count);
    struct health_problem crowded = {0};

    if (racks == NULL) {
        return;
    }
    struct capacity capacity = capacity_of(f->cli, n, racks);

    for (int32_t i = 0; capacity.any_node >= 0 && i < n->metadata.topics.len; i++) {
        const struct metadata_response_topic *t = &n->metadata.topics.at[i];

        if (bytes_equal(t->name, BYTES("__consumer_offsets")) ||
            bytes_equal(t->name, BYTES("__remote_log_state"))) {
            check_factor(f, t, "offsets.topic.replication.factor", &capacity);
        } else if (bytes_equal(t->name, BYTES("__transaction_state"))) {
            check_factor(f, t, "transaction.state.log.replication.factor", &capacity);
        } else if (bytes_equal(t->name, BYTES("__share_group_state"))) {
            check_factor(f, t, "share.coordinator.state.topic.replication.factor", &capacity);
        }
        for (int32_t k = 0; capacity.racks > 1 && k < t->partitions.len; k++) {
            const struct metadata_response_partition *p = &t->partitions.at[k];

            if (racks_used(n, p, racks) < MIN(p->replica_nodes.len, capacity.racks)) {
                health_problem_add(f->cli->arena, &crowded, t->name, p->partition_index);
            }
        }
    }
    health_problem_report(
        f, &crowded,
        (struct finding){
            .check = "rack",
            .what = BYTES("replicas share a rack although another rack has none"),
            .advice = BYTES("when all nodes are up, run 'weir cluster balance' to spread them")});
}

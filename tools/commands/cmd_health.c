/* tools/commands/cmd_health.c: `weir health` checks that a broker responds, for container health checks and scripts.
 *
 * WHY      An open port proves nothing, so the broker must respond to a request. Only the bootstrap address is used, so
 *          the check works even where the advertised addresses are unreachable. It also works against a controller
 *          listener.
 * PROBES   --live and --ready send only ApiVersions, which a node serves even before it has joined its cluster. Kafka and
 *          Weir at feature level 0 do not report readiness, so it is inferred from their metadata.
 */
#include "protocol/readiness_state.h"
#include "schema/api_versions.h"
#include "schema/describe_cluster.h"
#include "tools/cli/cli_internal.h"

enum { CONTROLLERS = 2 };

/* Gets the number of brokers (or of controllers, on a controller listener) and the id of the active controller. */
static enum err query_cluster(struct cli *c, int32_t *count, int32_t *controller)
{
    struct describe_cluster_request in;
    struct describe_cluster_response out;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_DESCRIBE_CLUSTER, .request = &in, .response = &out};
    struct metadata_response m;
    struct bytes none = BYTES_NULL;

    if (client_version(c->client, CLIENT_ANY_BROKER, API_METADATA) >= 0 ||
        client_version(c->client, CLIENT_ANY_BROKER, API_DESCRIBE_CLUSTER) < 1) {
        TRY(client_metadata(c->client, c->arena, &none, 0, &m));
        *count = m.brokers.len;
        *controller = m.controller_id;
        return OK;
    }
    describe_cluster_request_init(&in);
    in.endpoint_type = CONTROLLERS;
    TRY(client_do(c->client, &call, c->arena));
    *count = out.brokers.len;
    *controller = out.controller_id;
    return OK;
}

/* *state is 0 if the broker does not report its readiness. */
static enum err query_readiness(struct cli *c, int *state)
{
    struct api_versions_request in;
    struct api_versions_response out;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_API_VERSIONS, .request = &in, .response = &out};

    api_versions_request_init(&in);
    in.client_software_name = READINESS_CLIENT;
    in.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    *state = 0;
    for (int32_t i = 0; i < out.supported_features.len; i++) {
        if (bytes_equal(out.supported_features.at[i].name, READINESS_FEATURE)) {
            *state = out.supported_features.at[i].max_version;
        }
    }
    return OK;
}

/* Infers readiness from metadata. The response does not say which broker sent it, so every replica in the cluster must be in sync. */
static int infer_readiness(struct cli *c)
{
    struct metadata_response m;
    int64_t behind = 0;

    if (client_version(c->client, CLIENT_ANY_BROKER, API_METADATA) < 0) {
        return cli_fail(c, CLI_REFUSED,
                        "this controller does not report its readiness: use 'weir cluster health'");
    }
    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, NULL, 0, &m),
                      "the broker does not answer"));
    if (m.controller_id < 0 || m.brokers.len == 0) {
        return cli_fail(c, CLI_CHECK, "%s", readiness_text(READINESS_NOT_JOINED));
    }
    for (int32_t t = 0; t < m.topics.len; t++) {
        for (int32_t i = 0; i < m.topics.at[t].partitions.len; i++) {
            const struct metadata_response_partition *p = &m.topics.at[t].partitions.at[i];

            behind += p->leader_id < 0 || p->isr_nodes.len < p->replica_nodes.len;
        }
    }
    if (behind > 0) {
        return cli_fail(c, CLI_CHECK,
                        "not ready: this broker does not report its own state, and %" PRId64
                        " partitions of its cluster have replicas that are out of sync",
                        behind);
    }
    return CLI_OK;
}

static int probe(struct cli *c)
{
    static const struct cli_column columns[] = {{"STATE", "state", CLI_TEXT}};
    bool readiness = cli_has(c, CLI_OPT_READY);
    int state = 0;

    CLI_TRY(cli_check(c, query_readiness(c, &state), "the broker does not answer"));
    if (readiness && state == 0) {
        CLI_TRY(infer_readiness(c));
    } else if (readiness && state != READINESS_READY) {
        return cli_fail(c, CLI_CHECK, "%s", readiness_text(state));
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    cli_cell(t, readiness ? BYTES("ready") : BYTES("live"));
    return cli_table_end(t);
}

int command_health(struct cli *c)
{
    static const struct cli_column columns[] = {{"BROKER", "broker", CLI_TEXT},
                                                {"BROKERS", "brokers", CLI_NUMBER},
                                                {"CONTROLLER", "controller", CLI_NUMBER}};
    int32_t count = 0, controller = -1;

    CLI_TRY(cli_connect(c));
    if (cli_has(c, CLI_OPT_LIVE) || cli_has(c, CLI_OPT_READY)) {
        return probe(c);
    }
    CLI_TRY(cli_check(c, query_cluster(c, &count, &controller), "the broker does not answer"));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    cli_cell(t, BYTES("answers"));
    cli_cell_number(t, count);
    cli_cell_number(t, controller);
    return cli_table_end(t);
}

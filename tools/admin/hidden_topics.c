/* tools/admin/hidden_topics.c: compares the metadata with DescribeLogDirs, which lists every topic of a broker.
 *
 * A topic that only DescribeLogDirs lists may also be new or deleted. Asking for it by name tells these cases apart.
 */
#include "tools/admin/hidden_topics.h"

#include "schema/describe_log_dirs.h"
#include "tools/cli/cli_internal.h"

static int check_topic(struct cli *c, struct bytes name)
{
    struct metadata_response m;

    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, &name, 1, &m), "metadata"));
    if (m.topics.len == 1 && client_is_denial(m.topics.at[0].error_code)) {
        return cli_fail(c, CLI_DENIED,
                        "this user may not describe topic %.*s, so the node may have replicas that "
                        "the command cannot see\n  run it as a user with Describe on all topics",
                        BYTES_ARG(name));
    }
    return CLI_OK;
}

static int check_broker(struct cli *c, const struct cluster_nodes *n, int32_t broker)
{
    struct describe_log_dirs_request rq;
    struct describe_log_dirs_response rs;
    struct client_call call = {
        .broker = broker, .api = API_DESCRIBE_LOG_DIRS, .request = &rq, .response = &rs};

    describe_log_dirs_request_init(&rq);
    rq.topics.len = -1;
    CLI_TRY(cli_check(c, client_do(c->client, &call, c->arena), "cannot list the replicas"));
    CLI_TRY(cli_check_kafka(c, BYTES("cannot list the replicas"), rs.error_code, BYTES_NULL));
    for (int32_t i = 0; i < rs.results.len; i++) {
        for (int32_t k = 0; k < rs.results.at[i].topics.len; k++) {
            const struct bytes name = rs.results.at[i].topics.at[k].name;

            CLI_TRY(cluster_topic_find(n, name) == NULL ? check_topic(c, name) : CLI_OK);
        }
    }
    return CLI_OK;
}

int hidden_topics_refuse(struct cli *c, const struct cluster_nodes *n)
{
    for (int32_t i = 0; i < n->count; i++) {
        CLI_TRY(n->at[i].state == NODE_UP ? check_broker(c, n, n->at[i].id) : CLI_OK);
    }
    return CLI_OK;
}

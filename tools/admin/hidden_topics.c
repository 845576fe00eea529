/* tools/admin/hidden_topics.c: compares the metadata with DescribeLogDirs, which lists every topic of a broker.
 *
 * A topic that only DescribeLogDirs lists may also be new or deleted. Asking for it by name tells these cases apart.
 */
#include "tools/admin/hidden_topics.h"

#include "schema/describe_log_dirs.h"
#include "tools/cli/cli_internal.h"

static enum err check_topic(struct cli *c, struct bytes name, struct bytes *out)
{
    struct metadata_response m;

    TRY(client_metadata(c->client, c->arena, &name, 1, &m));
    if (m.topics.len == 1 && client_is_denial(m.topics.at[0].error_code)) {
        *out = name;
    }
    return OK;
}

static enum err check_broker(struct cli *c, const struct cluster_nodes *n, int32_t broker,
                             struct bytes *out)
{
    struct describe_log_dirs_request rq;
    struct describe_log_dirs_response rs;
    struct client_call call = {
        .broker = broker, .api = API_DESCRIBE_LOG_DIRS, .request = &rq, .response = &rs};

    describe_log_dirs_request_init(&rq);
    rq.topics.len = -1;
    TRY(client_do(c->client, &call, c->arena));
    if (rs.error_code != KAFKA_NONE) {
        return client_refused(c->client, "DescribeLogDirs", rs.error_code, BYTES_NULL);
    }
    for (int32_t i = 0; i < rs.results.len; i++) {
        for (int32_t k = 0; out->at == NULL && k < rs.results.at[i].topics.len; k++) {
            const struct bytes name = rs.results.at[i].topics.at[k].name;

            TRY(cluster_topic_find(n, name) == NULL ? check_topic(c, name, out) : OK);
        }
    }
    return OK;
}

enum err hidden_topics_find(struct cli *c, const struct cluster_nodes *n, struct bytes *out)
{
    *out = BYTES_NULL;
    for (int32_t i = 0; out->at == NULL && i < n->count; i++) {
        TRY(n->at[i].state == NODE_UP ? check_broker(c, n, n->at[i].id, out) : OK);
    }
    return OK;
}

int hidden_topics_refuse(struct cli *c, const struct cluster_nodes *n)
{
    struct bytes name;

    CLI_TRY(cli_check(c, hidden_topics_find(c, n, &name), "cannot list the replicas"));
    if (name.at != NULL) {
        return cli_fail(c, CLI_DENIED,
                        "this user may not describe topic %.*s, so the node may have replicas that "
                        "the command cannot see\n  run it as a user with Describe on all topics",
                        BYTES_ARG(name));
    }
    return CLI_OK;
}

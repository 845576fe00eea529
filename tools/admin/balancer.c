/* tools/admin/balancer.c: sends AlterBalancer and DescribeBalancer.
 *
 * WHY      The feature level tells whether there is a balancer, because an older node closes the connection on an unknown request.
 */
#include "tools/admin/balancer.h"

#include "tools/admin/feature_level.h"

enum {
    BALANCER_FEATURE_LEVEL = 6,
    PLANNING_MS =
        15 * 1000, /* the controller collects the brokers' reports and plans before it responds */
};

enum err balancer_exists(struct cli *c, bool *out)
{
    int level = -1;

    TRY(feature_level_query(c, &level));
    *out = level >= BALANCER_FEATURE_LEVEL;
    return OK;
}

int balancer_connect(struct cli *c)
{
    bool exists = false;

    CLI_TRY(cluster_nodes_connect(c));
    CLI_TRY(cli_check(c, balancer_exists(c, &exists), "feature level"));
    return exists ? CLI_OK
                  : cli_fail(c, CLI_REFUSED,
                             "this cluster has no balancer, which needs Weir at feature level %d\n"
                             "  'weir cluster status' shows the level and the nodes' versions",
                             BALANCER_FEATURE_LEVEL);
}

enum err balancer_describe(struct cli *c, struct describe_balancer_response *out)
{
    const struct describe_balancer_request rq = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_BALANCER,
                               .request = &rq,
                               .response = out,
                               .changes_nothing = true};

    TRY(client_do(c->client, &call, c->arena));
    if (client_is_denial(out->error_code)) {
        return client_refused(c->client, "the controller refused", out->error_code, BYTES_NULL);
    }
    if (out->error_code != KAFKA_NONE) {
        return fail(ERR_AGAIN, "the controller responded with %s",
                    kafka_error_info(out->error_code)->name);
    }
    return OK;
}

enum err balancer_describe_if_any(struct cli *c, const struct describe_balancer_response **out)
{
    struct describe_balancer_response *d = ARENA_NEW(c->arena, struct describe_balancer_response);
    bool exists = false;

    *out = NULL;
    TRY(d == NULL ? fail(ERR_NOMEM, "out of memory") : balancer_exists(c, &exists));
    if (exists) {
        TRY(balancer_describe(c, d));
        *out = d;
    }
    return OK;
}

int balancer_send(struct cli *c, const struct alter_balancer_request *rq,
                  struct alter_balancer_response *out)
{
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ALTER_BALANCER,
                               .request = rq,
                               .response = out,
                               .wait_ms = PLANNING_MS};

    return cli_send(c, &call, c->command->verb);
}

int balancer_alter(struct cli *c, const struct alter_balancer_request *rq,
                   struct alter_balancer_response *out)
{
    CLI_TRY(balancer_send(c, rq, out));
    if (out->error_code == KAFKA_BROKER_ID_NOT_REGISTERED) {
        return cli_fail(c, CLI_NOT_FOUND, "there is no node %d", rq->node_id);
    }
    return cli_check_kafka(c, bytes_of(c->command->verb), out->error_code, out->error_message);
}

bool balancer_names_topic(const struct alter_balancer_request *rq, struct bytes topic)
{
    for (int32_t i = 0; i < rq->topics.len; i++) {
        if (bytes_equal(rq->topics.at[i], topic)) {
            return true;
        }
    }
    return false;
}

bool balancer_has_intent(const struct describe_balancer_response *d,
                         const struct alter_balancer_request *rq)
{
    for (int32_t i = 0; i < d->intents.len; i++) {
        const struct describe_balancer_response_intent *open = &d->intents.at[i];

        if (open->kind == rq->action &&
            (rq->action == BALANCER_SET_FACTOR ? balancer_names_topic(rq, open->topic)
                                               : open->node_id == rq->node_id)) {
            return true;
        }
    }
    return false;
}

const struct describe_balancer_response_node *
balancer_node(const struct describe_balancer_response *d, int32_t id)
{
    for (int32_t i = 0; d != NULL && i < d->nodes.len; i++) {
        if (d->nodes.at[i].node_id == id) {
            return &d->nodes.at[i];
        }
    }
    return NULL;
}

struct bytes balancer_progress_text(struct arena *arena, const struct describe_balancer_response *d)
{
    struct bytes text = arena_format(arena, "%d move%s running", d->moves_running,
                                     d->moves_running == 1 ? "" : "s");

    if (d->moves_waiting > 0) {
        text = arena_format(arena, "%.*s, %d waiting", BYTES_ARG(text), d->moves_waiting);
    }
    if (d->bytes_left > 0) {
        text = arena_format(arena, "%.*s, %s to copy", BYTES_ARG(text),
                            cli_size(arena, d->bytes_left));
    }
    if (d->time_left_ms > 0) {
        text = arena_format(arena, "%.*s, about %s left", BYTES_ARG(text),
                            cli_time_span(arena, d->time_left_ms));
    }
    return text;
}

/* tools/commands/cmd_remote_reclaim.c: `weir remote reclaim`.
 *
 * The broker watches the other clusters' heartbeats, so the request can take a few of their intervals.
 */
#include "tools/cli/cli_internal.h"

#include "schema/reclaim_remote_topics.h"
#include "tools/admin/remote_topics.h"

static int print_topics(struct cli *c, const struct reclaim_remote_topics_response_topics *topics)
{
    static const struct cli_column columns[] = {
        {"TOPIC", "topic", CLI_TEXT},
        {"WAS", "was", CLI_TEXT},
        {"FROM", "from", CLI_TEXT},
        {"RESULT", "result", CLI_TEXT},
    };
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < topics->len; i++) {
        cli_cell(t, topics->at[i].name);
        cli_cell(t, topics->at[i].state);
        cli_cell(t, topics->at[i].cluster.len == 0 ? BYTES_NULL : topics->at[i].cluster);
        cli_cell(t, cli_has(c, CLI_OPT_DRY_RUN) ? BYTES("planned") : BYTES("reclaimed"));
    }
    return cli_table_end(t);
}

int command_remote_reclaim(struct cli *c)
{
    struct reclaim_remote_topics_request request = {
        .names = {c->arguments, c->argument_count > 0 ? c->argument_count : -1},
        .ignores_heartbeat = cli_has(c, CLI_OPT_FORCE),
        .accepts_loss = cli_has(c, CLI_OPT_ACCEPT_LOSS),
        .validate_only = cli_has(c, CLI_OPT_DRY_RUN)};
    struct reclaim_remote_topics_response response;

    if (cli_has(c, CLI_OPT_ALL) == (c->argument_count > 0)) {
        return cli_fail(c, CLI_USAGE, "name the topics to reclaim, or use --all");
    }
    CLI_TRY(cli_connect(c));
    if (!request.ignores_heartbeat && !request.validate_only) {
        (void)fputs("checking that no running cluster uses the objects, which can take a minute\n",
                    cli_err(c));
    }
    CLI_TRY(remote_call(c, API_RECLAIM_REMOTE_TOPICS, &request, &response));
    CLI_TRY(
        cli_check_kafka(c, BYTES("cannot reclaim"), response.error_code, response.error_message));
    return print_topics(c, &response.topics);
}

/* tools/commands/cmd_raft.c: `weir raft status` shows the voters and observers of the metadata quorum.
 *
 * FORMAT   LAST-CONTACT: time since the leader last heard from the replica. BEHIND: time since it was last caught up.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/nodes.h"

#include <stdio.h>

static int64_t age(struct cli *c, int64_t at_ms)
{
    return MAX(env_wall_ms(c->env) - at_ms, 0);
}

static void cell_age(struct cli *c, struct cli_table *t, int64_t at_ms)
{
    if (at_ms < 0) {
        cli_cell_none(t);
    } else {
        cli_cell_number(t, age(c, at_ms));
    }
}

static void add_replicas(struct cli *c, struct cli_table *t,
                         const struct describe_quorum_response_partition *log, bool voters)
{
    const struct describe_quorum_response_replica_states *replicas =
        voters ? &log->current_voters : &log->observers;

    for (int32_t i = 0; i < replicas->len; i++) {
        const struct describe_quorum_response_replica_state *r = &replicas->at[i];
        bool leads = r->replica_id == log->leader_id;
        cli_cell_number(t, r->replica_id);
        cli_cell(t, leads ? BYTES("leader") : voters ? BYTES("voter") : BYTES("observer"));
        cli_cell_number(t, log->leader_epoch);
        cli_cell_number(t, log->high_watermark);
        if (r->log_end_offset < 0) {
            cli_cell_none(t);
            cli_cell_none(t);
        } else {
            cli_cell_number(t, r->log_end_offset);
            cli_cell_number(t, MAX(log->high_watermark - r->log_end_offset, 0));
        }
        cell_age(c, t, leads ? env_wall_ms(c->env) : r->last_fetch_timestamp);
        if (r->log_end_offset >= log->high_watermark) {
            cli_cell_number(t, 0);
        } else {
            cell_age(c, t, r->last_caught_up_timestamp);
        }
    }
}

int command_raft_status(struct cli *c)
{
    static const struct cli_column columns[] = {{"NODE", "node", CLI_NUMBER},
                                                {"ROLE", "role", CLI_TEXT},
                                                {"EPOCH", "epoch", CLI_NUMBER},
                                                {"COMMITTED", "committed", CLI_NUMBER},
                                                {"END", "end", CLI_NUMBER},
                                                {"LAG", "lag", CLI_NUMBER},
                                                {"LAST-CONTACT", "silent_ms", CLI_DURATION},
                                                {"BEHIND", "behind_ms", CLI_DURATION}};
    struct describe_quorum_response_partition log;

    CLI_TRY(cluster_nodes_connect(c));
    if (client_version(c->client, CLIENT_ANY_BROKER, API_DESCRIBE_QUORUM) < 0) {
        return cli_fail(c, CLI_REFUSED, "the broker does not support DescribeQuorum");
    }
    enum quorum_result answer = cluster_quorum(c, &log);
    if (answer == QUORUM_DENIED) {
        return cli_fail_kafka(c, BYTES("quorum"), KAFKA_CLUSTER_AUTHORIZATION_FAILED, BYTES_NULL);
    }
    if (answer == QUORUM_NO_LEADER) {
        return cli_fail(c, CLI_NO_SERVER,
                        "the metadata quorum has no reachable leader\n"
                        "  'weir cluster health' shows which nodes are down");
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    add_replicas(c, t, &log, true);
    add_replicas(c, t, &log, false);
    return cli_table_end(t);
}

/* tools/commands/cmd_partition_elect.c: `weir partition elect`: preferred leader election.
 *
 * FORMAT   One row for each partition whose leader is not its first replica.
 * FAILURE  A preferred replica that is down or out of sync is reported, and the other partitions are still elected.
 */
#include "tools/cli/cli_internal.h"

#include "schema/elect_leaders.h"
#include "tools/admin/cluster.h"
#include "tools/admin/group_text.h"
#include "tools/cli/cli_pattern.h"
#include "tools/cli/partition_list.h"

struct election {
    struct cli *cli;
    struct cli_table *table;
    struct partition_list wanted;
    int done, failed, exit;
};

static bool needs_election(const struct election *e, const struct metadata_response_partition *p)
{
    return partition_list_has(&e->wanted, p->partition_index) && p->replica_nodes.len > 0 &&
           p->leader_id != p->replica_nodes.at[0];
}

static struct elect_leaders_request_topic_partitions candidates(const struct election *e,
                                                                const struct metadata_response *m)
{
    struct elect_leaders_request_topic_partitions topics =
        elect_leaders_request_topic_partitions_new(e->cli->arena, m->topics.len);
    int32_t len = 0;

    for (int32_t i = 0; i < topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        struct int32_array partitions = int32_array_new(
            e->cli->arena, cli_arguments_match(e->cli, t->name) ? t->partitions.len : 0);
        int32_t count = 0;
        for (int32_t k = 0; k < partitions.len; k++) {
            partitions.at[count] = t->partitions.at[k].partition_index;
            count += needs_election(e, &t->partitions.at[k]);
        }
        topics.at[len].topic = t->name;
        topics.at[len].partitions = (struct int32_array){partitions.at, count};
        len += count > 0;
    }
    topics.len = len;
    return topics;
}

/* NULL: the response does not mention the partition. */
static const struct elect_leaders_response_partition *
result_of(const struct elect_leaders_response *rs, struct bytes topic, int32_t partition)
{
    for (int32_t i = 0; i < rs->replica_election_results.len; i++) {
        const struct elect_leaders_response_replica_election_result *t =
            &rs->replica_election_results.at[i];
        for (int32_t k = 0; bytes_equal(t->topic, topic) && k < t->partition_result.len; k++) {
            if (t->partition_result.at[k].partition_id == partition) {
                return &t->partition_result.at[k];
            }
        }
    }
    return NULL;
}

static void report(struct election *e, struct bytes topic,
                   const struct metadata_response_partition *p,
                   const struct elect_leaders_response *rs)
{
    const struct elect_leaders_response_partition *result =
        result_of(rs, topic, p->partition_index);
    bool dry = cli_has(e->cli, CLI_OPT_DRY_RUN);
    enum kafka_error error = dry              ? KAFKA_NONE
                             : result == NULL ? KAFKA_UNKNOWN_SERVER_ERROR
                                              : result->error_code;

    if (error != KAFKA_NONE && error != KAFKA_ELECTION_NOT_NEEDED) {
        e->exit = cli_fail_kafka(
            e->cli, arena_format(e->cli->arena, "%.*s[%d]", BYTES_ARG(topic), p->partition_index),
            error, result == NULL ? BYTES_NULL : result->error_message);
        e->failed++;
        return;
    }
    cli_cell(e->table, topic);
    cli_cell_number(e->table, p->partition_index);
    cli_cell_known(e->table, p->leader_id);
    cli_cell_number(e->table, p->replica_nodes.at[0]);
    cli_cell(e->table, dry ? BYTES("planned") : BYTES("elected"));
    e->done++;
}

/* Loads the metadata of all topics. Topics given by exact name must exist. */
static int load(struct cli *c, struct metadata_response *m)
{
    struct metadata_response_topic unused;

    CLI_TRY(cli_connect(c));
    for (int i = 0; i < c->argument_count; i++) {
        CLI_TRY(cli_is_glob(c->arguments[i])
                    ? CLI_OK
                    : cluster_topic(c, c->arena, c->arguments[i], &unused));
    }
    return cluster_topics(c, c->arena, NULL, 0, m);
}

int command_partition_elect(struct cli *c)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"FROM", "from", CLI_NUMBER},
                                                {"TO", "to", CLI_NUMBER},
                                                {"RESULT", "result", CLI_TEXT}};
    struct election e = {.cli = c};
    struct metadata_response m = {0};
    struct elect_leaders_request rq;
    struct elect_leaders_response rs = {0};
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_ELECT_LEADERS, .request = &rq, .response = &rs};

    CLI_TRY(cli_partitions(c, &e.wanted));
    CLI_TRY(load(c, &m));
    elect_leaders_request_init(&rq);
    rq.timeout_ms = call.wait_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX);
    rq.topic_partitions = candidates(&e, &m);
    if (rq.topic_partitions.len == 0 && c->format == CLI_TABLE) {
        cli_note(c, "every partition is already led by its preferred replica");
        return CLI_OK;
    }
    if (rq.topic_partitions.len > 0 && !cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(cli_send(c, &call, "leader election"));
        CLI_TRY(cli_check_kafka(c, BYTES("leader election"), rs.error_code, BYTES_NULL));
    }
    e.table = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < m.topics.len; i++) {
        const struct metadata_response_topic *t = &m.topics.at[i];
        for (int32_t k = 0; k < t->partitions.len; k++) {
            if (needs_election(&e, &t->partitions.at[k]) && cli_arguments_match(c, t->name)) {
                report(&e, t->name, &t->partitions.at[k], &rs);
            }
        }
    }
    return cli_table_end_partly(e.table, e.done, e.failed, e.exit);
}

/* tools/admin/remote_logs.c: sends DescribeRemoteLogs, and turns its failures into findings.
 *
 * Only a cluster with tiered topics is asked, because Kafka and older versions of Weir close the connection on this request.
 */
#include "tools/admin/remote_logs.h"

#include "tools/admin/backup_status.h"
#include "tools/admin/health.h"
#include "tools/records/json_file.h"

#define STATE_TOPIC BYTES("__remote_log_state")

static bool ask(struct cli *c, int32_t broker, struct string_array topics,
                struct describe_remote_logs_response *out)
{
    struct describe_remote_logs_request request = {.topics = topics};
    struct client_call call = {.broker = broker,
                               .api = API_DESCRIBE_REMOTE_LOGS,
                               .request = &request,
                               .response = out,
                               .changes_nothing = true};

    return client_do(c->client, &call, c->arena) == OK;
}

static bool leads_earlier_partition(const struct metadata_response_topic *topic, int32_t at)
{
    for (int32_t i = 0; i < at; i++) {
        if (topic->partitions.at[i].leader_id == topic->partitions.at[at].leader_id) {
            return true;
        }
    }
    return false;
}

const struct describe_remote_logs_response_partition *
remote_logs_of_topic(struct cli *c, const struct metadata_response_topic *topic)
{
    int32_t count = topic->partitions.len;
    struct describe_remote_logs_response_partition *all =
        ARENA_ARRAY(c->arena, struct describe_remote_logs_response_partition, count);
    struct describe_remote_logs_response response;
    struct bytes name = topic->name;

    for (int32_t i = 0; all != NULL && i < count; i++) {
        all[i] = (struct describe_remote_logs_response_partition){.partition_index = i,
                                                                  .leader_epoch = -1,
                                                                  .local_start_offset = -1,
                                                                  .local_bytes = -1,
                                                                  .log_start_offset = -1,
                                                                  .remote_end_offset = -1,
                                                                  .remote_bytes = -1,
                                                                  .remote_objects = -1,
                                                                  .missing_offsets = -1,
                                                                  .lag_bytes = -1,
                                                                  .lag_ms = -1,
                                                                  .delete_lag_offsets = -1};
    }
    for (int32_t i = 0; all != NULL && i < count; i++) {
        int32_t leader = topic->partitions.at[i].leader_id;

        if (leader < 0 || leads_earlier_partition(topic, i) ||
            !ask(c, leader, (struct string_array){&name, 1}, &response) ||
            response.topics.len != 1) {
            continue;
        }
        for (int32_t k = 0; k < response.topics.at[0].partitions.len; k++) {
            const struct describe_remote_logs_response_partition *p =
                &response.topics.at[0].partitions.at[k];

            if (p->partition_index >= 0 && p->partition_index < count &&
                p->leader_epoch >= all[p->partition_index].leader_epoch) {
                all[p->partition_index] = *p;
            }
        }
    }
    return all;
}

/* ---- printing ---- */

static const struct cli_column columns[] = {
    {"PARTITION", "partition", CLI_NUMBER},     {"LOCAL-START", "local_start", CLI_NUMBER},
    {"LOCAL-SIZE", "local_bytes", CLI_SIZE},    {"REMOTE-END", "remote_end", CLI_NUMBER},
    {"REMOTE-SIZE", "remote_bytes", CLI_SIZE},  {"OBJECTS", "objects", CLI_NUMBER},
    {"UPLOAD-LAG", "lag_bytes", CLI_SIZE},      {"LAG-TIME", "lag_ms", CLI_DURATION},
    {"MISSING", "missing_offsets", CLI_NUMBER}, {"TIERING", "state", CLI_TEXT},
};

enum { NUMBER_COLUMNS = COUNT_OF(columns) - 1 };

static int64_t number_at(const struct describe_remote_logs_response_partition *p, int column)
{
    const int64_t numbers[NUMBER_COLUMNS] = {
        p->partition_index, p->local_start_offset, p->local_bytes, p->remote_end_offset,
        p->remote_bytes,    p->remote_objects,     p->lag_bytes,   p->lag_ms,
        p->missing_offsets};

    return numbers[column];
}

int remote_logs_print(struct cli *c, const struct describe_remote_logs_response_partition *logs,
                      int32_t count)
{
    (void)fputc('\n', cli_out(c));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < count; i++) {
        for (int k = 0; k < NUMBER_COLUMNS; k++) {
            if (number_at(&logs[i], k) >= 0) {
                cli_cell_number(t, number_at(&logs[i], k));
            } else {
                cli_cell_none(t);
            }
        }
        cli_cell(t, logs[i].state);
    }
    int exit = cli_table_end(t);

    for (int32_t i = 0; i < count; i++) {
        if (logs[i].failure.at != NULL &&
            (i == 0 || !bytes_equal(logs[i].failure, logs[i - 1].failure))) {
            cli_note(c, "warning: partition %d: %.*s", i, BYTES_ARG(logs[i].failure));
        }
    }
    return exit;
}

void remote_log_print_json(FILE *out, const struct describe_remote_logs_response_partition *log)
{
    struct json_out o = json_file(out);

    json_out_open(&o, NULL, '{');
    json_out_nullable_member(&o, "state", log->state);
    json_out_nullable_member(&o, "failure", log->failure);
    for (int k = 1; k < NUMBER_COLUMNS; k++) {
        if (number_at(log, k) >= 0) {
            json_out_int_member(&o, columns[k].key, number_at(log, k));
        } else {
            json_out_null_member(&o, columns[k].key);
        }
    }
    json_out_close(&o, '}');
}

/* ---- health ---- */

/* A check of the store would pass if the cause names another remedy. */
static bool names_command(struct cli *c, struct bytes cause)
{
    const char *text = cli_cstr(c->arena, cause);

    return text != NULL && strstr(text, "'weir ") != NULL;
}

static void add_finding(struct findings *f, int32_t node, const char *what, struct bytes cause)
{
    finding_add(f, &(struct finding){.check = "remote",
                                     .wrong = true,
                                     .what = arena_format(f->cli->arena, "node %d %s: %.*s", node,
                                                          what, BYTES_ARG(cause)),
                                     .advice = names_command(f->cli, cause)
                                                   ? BYTES_NULL
                                                   : BYTES("run 'weir remote check'")});
}

static void check_node(struct findings *f, int32_t node, struct health_problem *missing)
{
    struct cli *c = f->cli;
    struct describe_remote_logs_response response;
    struct health_problem failing = {0};
    const struct describe_remote_logs_response_partition *oldest = NULL;
    struct bytes oldest_topic = BYTES_NULL;
    bool has_other_causes = false;

    if (!ask(c, node, (struct string_array){NULL, -1}, &response)) {
        add_finding(f, node, "did not report on tiered storage", bytes_of(err_reason()));
        return;
    }
    for (const struct describe_remote_logs_response_topic *t = response.topics.at;
         t != NULL && t < response.topics.at + response.topics.len; t++) {
        for (int32_t i = 0; i < t->partitions.len; i++) {
            const struct describe_remote_logs_response_partition *p = &t->partitions.at[i];

            if (p->failure.at != NULL) {
                health_problem_add(c->arena, &failing, t->name, p->partition_index);
                has_other_causes |= oldest != NULL && !bytes_equal(p->failure, oldest->failure);
                oldest = oldest == NULL || p->failing_ms > oldest->failing_ms ? p : oldest;
                oldest_topic = oldest == p ? t->name : oldest_topic;
            }
            if (p->missing_offsets > 0) {
                health_problem_add(c->arena, missing, t->name, p->partition_index);
            }
        }
    }
    if (oldest != NULL) {
        /* If the partitions fail for different reasons, name the partition. Its error may advise a trim, which
         * must not be applied to the other partitions. */
        struct bytes cause =
            !has_other_causes
                ? oldest->failure
                : arena_format(
                      c->arena, "for %.*s[%d]: %.*s; 'weir topic describe' shows the other causes",
                      BYTES_ARG(oldest_topic), oldest->partition_index, BYTES_ARG(oldest->failure));

        health_problem_report(
            f, &failing,
            (struct finding){
                .check = "remote",
                .wrong = true,
                .what = arena_format(c->arena, "tiered storage fails on node %d (%.*s)", node,
                                     BYTES_ARG(cause)),
                .advice = arena_format(
                    c->arena, "%srecords that are not uploaded stay on the disk, which may fill up",
                    names_command(c, oldest->failure) ? "" : "run 'weir remote check'; "),
                .since_ms = env_wall_ms(c->env) - oldest->failing_ms});
    }
    if (oldest == NULL && !response.has_store && response.topics.len > 0) {
        add_finding(f, node, "cannot lead tiered partitions", BYTES("weir.remote.url is not set"));
    }
    if (response.delete_failure.at != NULL) {
        add_finding(f, node, "cannot finish deleting a topic's objects", response.delete_failure);
    }
    if (response.backup_failure.at != NULL) {
        add_finding(f, node, "cannot write the cluster's heartbeat or snapshot",
                    response.backup_failure);
    }
}

void remote_logs_check(struct findings *f, const struct cluster_nodes *n)
{
    struct health_problem missing = {0};
    bool is_used = false;

    for (int32_t i = 0; i < n->metadata.topics.len; i++) {
        is_used = is_used || (n->metadata.topics.at[i].is_internal &&
                              bytes_equal(n->metadata.topics.at[i].name, STATE_TOPIC));
    }
    if (is_used) {
        backup_check(f);
    }
    for (int32_t i = 0; is_used && i < n->count; i++) {
        if (n->at[i].state == NODE_UP) {
            check_node(f, n->at[i].id, &missing);
        }
    }
    health_problem_report(
        f, &missing,
        (struct finding){.check = "remote",
                         .wrong = true,
                         .what = BYTES("records are neither on disk nor in the object store"),
                         .advice = BYTES("consumers stop at the gap; move them past it with 'weir "
                                         "group seek', or use 'weir topic trim'")});
}

/* tools/commands/cmd_remote_check.c: `weir remote check`.
 *
 * Each broker tries its own store. Then one of them writes an object that all others must find, because brokers with different stores
 * would each pass alone and then lose each other's data.
 */
#include "tools/cli/cli_internal.h"

#include "base/sort.h"
#include "schema/check_object_store.h"
#include "tools/admin/cluster.h"
#include "tools/admin/nodes.h"

#include <stdlib.h>

struct trial {
    int32_t broker; /* must be first, for sorting */
    int64_t took_ms;
    struct check_object_store_response result;
};

static bool has_passed(const struct trial *t)
{
    return t->result.failed_step.at == NULL;
}

/* Keeps the broker's first failure. Returns an exit code only if the whole command must end. */
static int ask(struct cli *c, struct trial *t, struct check_object_store_request request)
{
    struct check_object_store_response response;
    struct client_call call = {.broker = t->broker,
                               .api = API_CHECK_OBJECT_STORE,
                               .request = &request,
                               .response = &response};

    request.timeout_ms = call.wait_ms = (int32_t)MIN(client_timeout_ms(c->client), INT32_MAX / 2);
    if (client_do(c->client, &call, c->arena) != OK) {
        const char *why =
            client_was_dropped(c->client)
                ? "the broker does not know this request: it needs a newer version of Weir"
                : err_reason();
        response = (struct check_object_store_response){
            .failed_step = BYTES("request"), .problem = arena_copy(c->arena, bytes_of(why))};
    } else if (response.error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, BYTES("object store"), response.error_code, BYTES_NULL);
    }
    t->result = has_passed(t) ? response : t->result;
    return CLI_OK;
}

static int try_each(struct cli *c, struct trial *trials, int32_t count)
{
    for (int32_t i = 0; i < count; i++) {
        uint64_t began_us = env_now_us(c->env);
        CLI_TRY(ask(c, &trials[i],
                    (struct check_object_store_request){.probe_id = (int64_t)env_random(c->env),
                                                        .writes = true,
                                                        .reads = true,
                                                        .deletes = true}));
        trials[i].took_ms = (int64_t)((env_now_us(c->env) - began_us) / US_PER_MS);
    }
    return CLI_OK;
}

static int try_together(struct cli *c, struct trial *trials, int32_t count)
{
    const int64_t id = (int64_t)env_random(c->env);
    struct trial *writer = trials, *end = trials + count;

    while (writer < end && !has_passed(writer)) {
        writer++;
    }
    if (end - writer < 2) {
        return CLI_OK;
    }
    CLI_TRY(ask(c, writer, (struct check_object_store_request){.probe_id = id, .writes = true}));
    for (struct trial *t = writer + 1; t < end && has_passed(writer); t++) {
        if (!has_passed(t)) {
            continue;
        }
        CLI_TRY(ask(c, t, (struct check_object_store_request){.probe_id = id, .reads = true}));
        if (t->result.is_missing) {
            t->result.problem = arena_format(
                c->arena, "it does not see what broker %d wrote: give all brokers the same store",
                writer->broker);
        }
    }
    return ask(c, writer, (struct check_object_store_request){.probe_id = id, .deletes = true});
}

static int print(struct cli *c, const struct trial *trials, int32_t count)
{
    static const struct cli_column columns[] = {{"BROKER", "broker", CLI_NUMBER},
                                                {"OK", "ok", CLI_BOOLEAN},
                                                {"TIME", "time_ms", CLI_DURATION},
                                                {"FAILED-STEP", "failed_step", CLI_TEXT},
                                                {"PROBLEM", "problem", CLI_TEXT}};
    struct cli_table *table = cli_table_begin(c, columns, COUNT_OF(columns));
    bool all_passed = true;

    for (const struct trial *t = trials; t < trials + count; t++) {
        all_passed &= has_passed(t);
        cli_cell_number(table, t->broker);
        cli_cell(table, bytes_of(has_passed(t) ? "true" : "false"));
        cli_cell_number(table, t->took_ms);
        if (has_passed(t)) {
            cli_cell_none(table);
            cli_cell_none(table);
        } else {
            cli_cell(table, t->result.failed_step);
            cli_cell(table, t->result.problem);
        }
    }
    CLI_TRY(cli_table_end(table));
    return all_passed ? CLI_OK : CLI_CHECK;
}

int command_remote_check(struct cli *c)
{
    struct metadata_response m = {0};

    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topics(c, c->arena, &BYTES_NULL, 0, &m));
    struct trial *trials = ARENA_ARRAY(c->arena, struct trial, m.brokers.len);
    if (trials == NULL || m.brokers.len == 0) {
        return cli_fail(c, CLI_REFUSED, "%s",
                        trials == NULL ? "out of memory" : "the cluster reports no brokers");
    }
    for (int32_t i = 0; i < m.brokers.len; i++) {
        trials[i].broker = m.brokers.at[i].node_id;
    }
    qsort(trials, (size_t)m.brokers.len, sizeof(*trials), sort_compare_i32);
    CLI_TRY(try_each(c, trials, m.brokers.len));
    CLI_TRY(try_together(c, trials, m.brokers.len));
    int exit = print(c, trials, m.brokers.len);

    return cluster_report_fenced(c) > 0 && exit == CLI_OK ? CLI_PARTLY : exit;
}

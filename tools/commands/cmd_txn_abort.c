/* tools/commands/cmd_txn_abort.c: `weir txn abort` aborts open transactions.
 *
 * If a coordinator knows the transaction, InitProducerId with the same transactional id makes it abort the transaction and fence
 * the producer. No coordinator will ever end a Forgotten transaction, so for those the command writes an abort marker to each
 * partition itself.
 */
#include "tools/cli/cli_internal.h"

#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/write_txn_markers.h"
#include "tools/admin/txn_view.h"

#include <stdio.h>

enum { TIMEOUT_MS = 60000 }; /* default transaction timeout sent in InitProducerId */
enum { KEY_TYPE_TRANSACTION = 1, FIND_ONE_KEY_VERSION = 3 };

static bool is_forgotten(const struct txn_view_one *one)
{
    return one->id.at == NULL;
}

static bool is_ongoing(const struct txn_view_one *one)
{
    return is_forgotten(one) || bytes_equal(one->state, BYTES("Ongoing"));
}

/* ---- through the coordinator ---- */

static bool is_retriable(enum kafka_error e)
{
    return e == KAFKA_CONCURRENT_TRANSACTIONS || e == KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
}

static bool coordinator_is_gone(enum err e, const struct init_producer_id_response *rs)
{
    return e == ERR_CLOSED || (e == OK && (rs->error_code == KAFKA_NOT_COORDINATOR ||
                                           rs->error_code == KAFKA_COORDINATOR_NOT_AVAILABLE));
}

/* Returns the current coordinator of the id, or `before` if none is known yet. */
static int32_t find_coordinator_again(struct cli *c, struct bytes id, int32_t before)
{
    struct find_coordinator_request rq;
    struct find_coordinator_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_FIND_COORDINATOR,
                               .version_max = FIND_ONE_KEY_VERSION,
                               .request = &rq,
                               .response = &rs};

    find_coordinator_request_init(&rq);
    rq.key = id;
    rq.key_type = KEY_TYPE_TRANSACTION;
    return client_do(c->client, &call, c->arena) == OK && rs.error_code == KAFKA_NONE ? rs.node_id
                                                                                      : before;
}

static int abort_known(struct cli *c, const struct txn_view_one *one)
{
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;
    struct client_call call = {
        .broker = one->coordinator, .api = API_INIT_PRODUCER_ID, .request = &rq, .response = &rs};
    struct client_retry retry = {0};
    enum err e;

    init_producer_id_request_init(&rq);
    rq.transactional_id = one->id;
    rq.transaction_timeout_ms = one->timeout_ms > 0 ? one->timeout_ms : TIMEOUT_MS;
    bool is_gone = false;
    do {
        if (is_gone) {
            call.broker = find_coordinator_again(c, one->id, call.broker);
        }
        e = client_do(c->client, &call, c->arena);
        is_gone = coordinator_is_gone(e, &rs);
    } while ((is_gone || (e == OK && is_retriable(rs.error_code))) &&
             client_retry(c->client, &retry));
    CLI_TRY(cli_check(c, e, "abort"));
    return rs.error_code == KAFKA_NONE
               ? CLI_OK
               : cli_fail_kafka(c, txn_name(c, one), rs.error_code, BYTES_NULL);
}

/* ---- by writing markers directly ---- */

static enum kafka_error error_in(const struct write_txn_markers_response *rs)
{
    return rs->markers.len == 1 && rs->markers.at[0].topics.len == 1 &&
                   rs->markers.at[0].topics.at[0].partitions.len == 1
               ? rs->markers.at[0].topics.at[0].partitions.at[0].error_code
               : KAFKA_UNKNOWN_SERVER_ERROR;
}

static int write_end(struct cli *c, const struct txn_place *p)
{
    struct write_txn_markers_request rq;
    struct write_txn_markers_response rs;
    struct client_call call = {
        .broker = p->leader, .api = API_WRITE_TXN_MARKERS, .request = &rq, .response = &rs};

    write_txn_markers_request_init(&rq);
    rq.markers = write_txn_markers_request_markers_new(c->arena, 1);
    if (rq.markers.len == 0) {
        return CLI_REFUSED;
    }
    struct write_txn_markers_request_marker *marker = &rq.markers.at[0];
    marker->producer_id = p->producer_id;
    marker->producer_epoch = p->producer_epoch;
    marker->coordinator_epoch = MAX(p->coordinator_epoch, 0);
    marker->topics = write_txn_markers_request_topics_new(c->arena, 1);
    if (marker->topics.len == 0) {
        return CLI_REFUSED;
    }
    marker->topics.at[0].name = p->topic;
    marker->topics.at[0].partition_indexes = int32_array_new(c->arena, 1);
    if (marker->topics.at[0].partition_indexes.len == 0) {
        return CLI_REFUSED;
    }
    marker->topics.at[0].partition_indexes.at[0] = p->partition;
    CLI_TRY(cli_send(c, &call, "abort"));
    return error_in(&rs) == KAFKA_NONE
               ? CLI_OK
               : cli_fail_kafka(
                     c, arena_format(c->arena, "%.*s[%d]", BYTES_ARG(p->topic), p->partition),
                     error_in(&rs), BYTES_NULL);
}

static int abort_forgotten(struct cli *c, const struct txn_view_one *one)
{
    int exit = CLI_OK;

    for (int32_t i = 0; i < one->place_count; i++) {
        int this = write_end(c, &one->places[i]);

        exit = exit == CLI_OK ? this : exit;
    }
    return exit;
}

/* ---- the command ---- */

static void print_plan(struct cli *c, const struct txn_view *v, FILE *to)
{
    for (int32_t i = 0; i < v->count; i++) {
        const struct txn_view_one *one = &v->at[i];

        (void)fprintf(to, "%.*s: %.*s, %d partition%s, %" PRId64 " record%s blocked\n",
                      BYTES_ARG(txn_name(c, one)), BYTES_ARG(cli_plain(c->arena, one->state)),
                      one->place_count, one->place_count == 1 ? "" : "s", one->waiting,
                      one->waiting == 1 ? "" : "s");
    }
}

/* Keeps the selected transactions that can be aborted. Prints an error for each of the others, and returns their count. */
static int keep_open(struct cli *c, struct txn_view *v, int64_t hanging_ms)
{
    const bool may_misjudge =
        v->hides_ids || (v->hides_coordinators && cli_has(c, CLI_OPT_HANGING));
    int32_t kept = 0;
    int refused = 0;

    for (int32_t i = 0; i < v->count; i++) {
        const struct txn_view_one *one = &v->at[i];

        if (!txn_is_named(c, one) || !txn_matches_hanging(c, one, hanging_ms)) {
            continue;
        }
        if (is_forgotten(one) && may_misjudge) {
            cli_note(c,
                     "%.*s: its transaction may be running; to check that, you need Describe on "
                     "all transactional ids and on the topic __transaction_state",
                     BYTES_ARG(txn_name(c, one)));
            refused++;
        } else if (is_ongoing(one)) {
            v->at[kept++] = *one;
        } else {
            cli_note(c,
                     one->since_ms >= 0 ? "%.*s: it is already being committed or aborted, "
                                          "and ends when all its markers are written"
                                        : "%.*s: it has no open transaction",
                     BYTES_ARG(txn_name(c, one)));
            refused++;
        }
    }
    v->count = kept;
    return refused;
}

static int abort_all(struct cli *c, const struct txn_view *v, int failed)
{
    static const struct cli_column columns[] = {{"TXN-ID", "transactional_id", CLI_TEXT},
                                                {"PRODUCER", "producer_id", CLI_NUMBER},
                                                {"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    int exit = CLI_REFUSED, done = 0;

    for (int32_t i = 0; i < v->count; i++) {
        const struct txn_view_one *one = &v->at[i];
        int this = is_forgotten(one) ? abort_forgotten(c, one) : abort_known(c, one);

        if (this != CLI_OK) {
            exit = this;
            failed++;
            continue;
        }
        cli_cell(t, one->id);
        cli_cell_number(t, one->producer_id);
        cli_cell(t, BYTES("aborted"));
        done++;
    }
    return cli_table_end_partly(t, done, failed, exit);
}

/* Counts __consumer_offsets as unknown if the user cannot see it. A transaction that hangs there blocks its group. */
static int check_offsets_topic(struct cli *c, struct txn_view *v)
{
    const struct bytes topic = BYTES("__consumer_offsets");
    struct metadata_response m;

    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, &topic, 1, &m), "metadata"));
    if (m.topics.len > 0 && m.topics.at[0].error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
        cli_note(c, "cannot look for hanging offset commits: you need Read on __consumer_offsets");
        v->unknown++;
    }
    return CLI_OK;
}

int command_txn_abort(struct cli *c)
{
    const bool only_hanging = cli_has(c, CLI_OPT_HANGING);
    struct txn_view v;
    int64_t hanging_ms;

    if (!cli_duration(c, CLI_OPT_HANGING, 0, &hanging_ms)) {
        return CLI_USAGE;
    }
    if (c->argument_count == 0 && !cli_has(c, CLI_OPT_PRODUCER) && !only_hanging) {
        return cli_fail(c, CLI_USAGE,
                        "name the transaction: weir txn abort TXN-ID, or --producer ID\n"
                        "  list transactions with 'weir txn list'");
    }
    CLI_TRY(cli_connect(c));
    CLI_TRY(txn_view_load(c, &v));
    if (only_hanging) {
        CLI_TRY(check_offsets_topic(c, &v));
    }
    const int refused = keep_open(c, &v, hanging_ms) + (only_hanging ? v.unknown : 0);

    if (v.count == 0 && refused == 0 && only_hanging) {
        (void)fprintf(stderr, "No transaction is hanging in the topics that you may describe.\n");
        return c->format == CLI_TABLE ? CLI_OK : abort_all(c, &v, 0);
    }
    if (v.count == 0) {
        return refused > 0 ? CLI_REFUSED : txn_not_found(c);
    }
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        print_plan(c, &v, stdout);
        return refused > 0 ? CLI_PARTLY : CLI_OK;
    }
    if (!cli_has(c, CLI_OPT_YES) && c->terminal_in) {
        print_plan(c, &v, stderr);
    }
    CLI_TRY(cli_confirm(c, "Abort the open transactions and fence their producers"));
    return abort_all(c, &v, refused);
}

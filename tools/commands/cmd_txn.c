/* tools/commands/cmd_txn.c: `weir txn list` and `weir txn describe` show transactions and the records that they block.
 *
 * FORMAT   STATE is the coordinator's state, or Forgotten if a transaction is open in a partition but no coordinator knows it.
 *          SINCE is when the transaction began; for a Forgotten one, when its producer last wrote.
 *          BLOCKS counts the records from the transaction's first on, which read_committed consumers cannot read yet.
 *          describe prints a line and a partition table per transaction; other formats have one row per partition.
 * HANGING  --hanging selects transactions that are open for longer than its value, and are Forgotten or past their timeout.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/group_text.h"
#include "tools/admin/txn_view.h"
#include "tools/cli/cli_position.h"

#include <stdio.h>

/* Connects, and loads the transactions that match the command line. Returns an exit code. */
static int load(struct cli *c, struct txn_view *v)
{
    int32_t kept = 0;

    CLI_TRY(cli_connect(c));
    CLI_TRY(txn_view_load(c, v));
    for (int32_t i = 0; i < v->count; i++) {
        if (txn_is_named(c, &v->at[i])) {
            v->at[kept++] = v->at[i];
        }
    }
    v->count = kept;
    return CLI_OK;
}

/* Returns the number of records that a transaction blocks in these partitions. Returns -1 if the number is unknown, because one of the
 * partitions may not have responded. */
static int64_t blocked_by(const struct txn_view *v, const struct txn_place *places, int32_t count)
{
    int64_t sum = 0;

    for (int32_t i = 0; i < count; i++) {
        if (v->unknown > 0 && places[i].first_offset < 0) {
            return -1;
        }
        sum += places[i].waiting;
    }
    return sum;
}

int command_txn_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"TXN-ID", "transactional_id", CLI_TEXT},
                                                {"PRODUCER", "producer_id", CLI_NUMBER},
                                                {"EPOCH", "producer_epoch", CLI_NUMBER},
                                                {"STATE", "state", CLI_TEXT},
                                                {"SINCE", "since", CLI_TIME},
                                                {"PARTITIONS", "partitions", CLI_NUMBER},
                                                {"BLOCKS", "blocks", CLI_NUMBER}};
    struct txn_view v;
    int64_t hanging_ms;

    if (!cli_duration(c, CLI_OPT_HANGING, 0, &hanging_ms)) {
        return CLI_USAGE;
    }
    CLI_TRY(load(c, &v));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    int shown = 0;
    for (int32_t i = 0; i < v.count; i++) {
        const struct txn_view_one *one = &v.at[i];

        if (!txn_matches_hanging(c, one, hanging_ms)) {
            continue;
        }
        cli_cell(t, one->id);
        cli_cell_number(t, one->producer_id);
        cli_cell_known(t, one->producer_epoch);
        cli_cell(t, one->state);
        cli_cell_known(t, one->since_ms);
        cli_cell_number(t, one->place_count);
        cli_cell_known(t, blocked_by(&v, one->places, one->place_count));
        shown++;
    }
    return cli_table_end_partly(t, shown, v.unknown, CLI_PARTLY);
}

/* ---- describe ---- */

static const struct cli_column place_columns[] = {{"TXN-ID", "transactional_id", CLI_TEXT},
                                                  {"PRODUCER", "producer_id", CLI_NUMBER},
                                                  {"EPOCH", "producer_epoch", CLI_NUMBER},
                                                  {"STATE", "state", CLI_TEXT},
                                                  {"SINCE", "since", CLI_TIME},
                                                  {"TIMEOUT", "timeout_ms", CLI_DURATION},
                                                  {"TOPIC", "topic", CLI_TEXT},
                                                  {"PARTITION", "partition", CLI_NUMBER},
                                                  {"FIRST", "first_offset", CLI_NUMBER},
                                                  {"LAST-WRITE", "last_write", CLI_TIME},
                                                  {"BLOCKS", "blocks", CLI_NUMBER}};

enum { COLUMNS_OF_TRANSACTION = 6 };

static void add_place(struct cli_table *t, const struct txn_view *v, const struct txn_place *p)
{
    cli_cell(t, p->topic);
    cli_cell_number(t, p->partition);
    cli_cell_known(t, p->first_offset);
    cli_cell_known(t, p->written_ms);
    cli_cell_known(t, blocked_by(v, p, 1));
}

static void add_transaction(struct cli_table *t, const struct txn_view_one *one)
{
    cli_cell(t, one->id);
    cli_cell_number(t, one->producer_id);
    cli_cell_known(t, one->producer_epoch);
    cli_cell(t, one->state);
    cli_cell_known(t, one->since_ms);
    cli_cell_known(t, one->timeout_ms);
}

static int print_for_programs(struct cli *c, const struct txn_view *v)
{
    struct cli_table *t = cli_table_begin(c, place_columns, COUNT_OF(place_columns));

    for (int32_t i = 0; i < v->count; i++) {
        for (int32_t k = 0; k < v->at[i].place_count; k++) {
            add_transaction(t, &v->at[i]);
            add_place(t, v, &v->at[i].places[k]);
        }
        if (v->at[i].place_count == 0) {
            add_transaction(t, &v->at[i]);
            for (size_t k = COLUMNS_OF_TRANSACTION; k < COUNT_OF(place_columns); k++) {
                cli_cell_none(t);
            }
        }
    }
    return cli_table_end_partly(t, v->count, v->unknown, CLI_PARTLY);
}

static int print_for_people(struct cli *c, const struct txn_view *v, const struct txn_view_one *one)
{
    char since[MOMENT_TEXT_BYTES], timeout[DURATION_TEXT_BYTES];

    (void)printf("%.*s: %.*s", BYTES_ARG(txn_name(c, one)),
                 BYTES_ARG(cli_plain(c->arena, one->state)));
    if (one->since_ms >= 0) {
        moment_text(one->since_ms, since);
        (void)printf(" since %s", since);
    }
    if (one->id.at != NULL) {
        (void)printf(", producer %" PRId64 " epoch %d", one->producer_id, one->producer_epoch);
    }
    if (one->timeout_ms >= 0) {
        duration_text(one->timeout_ms, timeout);
        (void)printf(", timeout %s", timeout);
    }
    (void)printf("\n");
    if (one->place_count == 0) {
        return CLI_OK;
    }
    struct cli_table *t = cli_table_begin(c, place_columns + COLUMNS_OF_TRANSACTION,
                                          (int)COUNT_OF(place_columns) - COLUMNS_OF_TRANSACTION);
    for (int32_t i = 0; i < one->place_count; i++) {
        add_place(t, v, &one->places[i]);
    }
    return cli_table_end(t);
}

int command_txn_describe(struct cli *c)
{
    struct txn_view v;

    CLI_TRY(load(c, &v));
    if (v.count == 0 && (c->argument_count > 0 || cli_has(c, CLI_OPT_PRODUCER))) {
        return v.unknown > 0 ? CLI_PARTLY
                             : txn_not_found(c); /* txn_view_load() printed the cause */
    }
    if (c->format != CLI_TABLE) {
        return print_for_programs(c, &v);
    }
    for (int32_t i = 0; i < v.count; i++) {
        (void)fputs(i == 0 ? "" : "\n", stdout);
        CLI_TRY(print_for_people(c, &v, &v.at[i]));
    }
    return v.unknown > 0 ? CLI_PARTLY : CLI_OK;
}

/* tools/commands/cmd_backup.c: `weir backup enable | disable | status | list | verify | purge`.
 *
 * The cluster does the work, so a verification or purge continues if the command is interrupted.
 */
#include "tools/cli/cli_internal.h"

#include "schema/alter_backup.h"
#include "schema/list_backups.h"
#include "tools/admin/backup_status.h"
#include "tools/admin/remote_topics.h"
#include "tools/admin/tiered_erasure.h"

enum {
    POLL_MS = 200,
    PROGRESS_US = 5 * US_PER_S,
    PATIENCE_US = 120 * US_PER_S,
    STATUS_BYTES = 1 << 20
};

static struct bytes topic_of(const struct cli *c)
{
    return c->argument_count > 0 ? c->arguments[0] : BYTES("");
}

static int describe(struct cli *c, struct describe_backup_response *out)
{
    struct describe_backup_request request = {.with_details = true, .topic = topic_of(c)};

    CLI_TRY(cli_check(c, backup_status_query(c, &request, c->arena, out), "backup"));
    return cli_check_kafka(c, BYTES("backup"), out->error_code, out->error_message);
}

static int alter(struct cli *c, const char *action, int64_t keep_ms,
                 struct alter_backup_response *out)
{
    struct alter_backup_request request = {
        .action = bytes_of(action), .keep_ms = keep_ms, .topic = topic_of(c)};

    CLI_TRY(cli_call(c, API_ALTER_BACKUP, &request, out, "backup"));
    return cli_check_kafka(c, BYTES("backup"), out->error_code, out->error_message);
}

static bool is_in(const struct describe_backup_response *d, const char *state)
{
    return bytes_equal(d->state, bytes_of(state));
}

static int print_result(struct cli *c, const char *result)
{
    static const struct cli_column columns[] = {{"RESULT", "result", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, bytes_of(result));
    return cli_table_end(t);
}

/* A confirmation of the copy would apply the request to the original's backup. */
static int refuse_if_copy(struct cli *c, const struct describe_backup_response *d)
{
    return !d->may_be_copy
               ? CLI_OK
               : cli_fail(c, CLI_REFUSED,
                          "this cluster has no access to the store yet, and may be a copy; try "
                          "again in two minutes, and see 'weir backup status' if it persists");
}

int command_backup_enable(struct cli *c)
{
    struct describe_backup_response d;
    struct alter_backup_response response;
    int64_t keep_ms;

    if (!cli_duration(c, CLI_OPT_KEEP, 0, &keep_ms)) {
        return CLI_USAGE;
    }
    if (cli_has(c, CLI_OPT_KEEP) && keep_ms <= 0) {
        return cli_fail(c, CLI_USAGE, "--keep needs a time such as 12h or 7d");
    }
    CLI_TRY(backup_connect(c));
    CLI_TRY(describe(c, &d));
    if (!is_in(&d, "off") && keep_ms != 0 && keep_ms < d.keep_ms) {
        CLI_TRY(refuse_if_copy(c, &d));
        CLI_TRY(cli_confirm(
            c, cli_cstr(c->arena,
                        arena_format(c->arena, "Delete the checkpoints that are older than %s",
                                     cli_time_span(c->arena, keep_ms)))));
    }
    CLI_TRY(alter(c, "enable", keep_ms, &response));
    if (!d.has_key) {
        cli_note(c, "weir.backup.key is not set, so the backup leaves out " BACKUP_LEFT_OUT);
    }
    if (d.checkpoint_ms == 0) {
        cli_note(c, "'weir backup status' shows when the first checkpoint is complete");
    }
    return print_result(c, "enabled");
}

int command_backup_disable(struct cli *c)
{
    struct alter_backup_response response;

    CLI_TRY(backup_connect(c));
    CLI_TRY(alter(c, "disable", 0, &response));
    cli_note(c, "the newest checkpoint stays in the object store until 'weir backup purge --all'");
    return print_result(c, "disabled");
}

static void cell_bool(struct cli_table *t, bool value)
{
    cli_cell(t, value ? BYTES("true") : BYTES("false"));
}

int command_backup_status(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"STATE", "state", CLI_TEXT},
        {"AGE", "age_ms", CLI_DURATION},
        {"KEEP", "keep_ms", CLI_DURATION},
        {"CHECKPOINTS", "checkpoints", CLI_NUMBER},
        {"DAMAGED", "damaged", CLI_NUMBER},
        {"OLDEST", "oldest_ms", CLI_TIME},
        {"SIZE", "bytes", CLI_SIZE},
        {"SHARED", "shared_bytes", CLI_SIZE},
        /* A table leaves out the rest. */
        {"NAME", "name", CLI_TEXT},
        {"NEWEST", "checkpoint_ms", CLI_TIME},
        {"LATE", "late", CLI_BOOLEAN},
        {"LEFT OUT", "left_out", CLI_TEXT},
        {"FAILURE", "failure", CLI_TEXT},
    };
    enum { TABLE_COLUMNS = 8 };
    struct describe_backup_response d;

    CLI_TRY(backup_connect(c));
    CLI_TRY(describe(c, &d));
    struct cli_table *t = cli_table_begin(
        c, columns, c->format == CLI_TABLE ? TABLE_COLUMNS : (int)COUNT_OF(columns));

    cli_cell(t, d.state);
    cli_cell_known(t, d.checkpoint_ms == 0 ? -1 : d.age_ms);
    cli_cell_known(t, is_in(&d, "off") ? -1 : d.keep_ms);
    cli_cell_known(t, d.has_details ? d.checkpoint_count : -1);
    cli_cell_number(t, d.damaged_count);
    cli_cell_known(t, d.oldest_ms == 0 ? -1 : d.oldest_ms);
    cli_cell_known(t, d.has_details ? d.bytes : -1);
    cli_cell_known(t, d.has_details ? d.shared_bytes : -1);
    if (c->format != CLI_TABLE) {
        cli_cell(t, is_in(&d, "off") || d.name.len == 0 ? BYTES_NULL : d.name);
        cli_cell_known(t, d.checkpoint_ms == 0 ? -1 : d.checkpoint_ms);
        cell_bool(t, d.is_late);
        cli_cell(t, d.lacks_secrets ? BYTES(BACKUP_LEFT_OUT) : BYTES_NULL);
        cli_cell(t, d.failure.len > 0 ? d.failure : BYTES_NULL);
        return cli_table_end(t);
    }
    CLI_TRY(cli_table_end(t));
    if (d.lacks_secrets) {
        cli_note(c, "weir.backup.key is not set, so the backup leaves out " BACKUP_LEFT_OUT);
    }
    if (d.failure.len > 0) {
        cli_note(c, "the backup is delayed: %.*s", BYTES_ARG(d.failure));
    }
    return CLI_OK;
}

int command_backup_list(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"TIME", "time_ms", CLI_TIME}, {"TOPICS", "topics", CLI_NUMBER},
        {"SIZE", "bytes", CLI_SIZE},   {"STATE", "state", CLI_TEXT},
        {"OWN", "own", CLI_BOOLEAN},   {"CLUSTER", "cluster", CLI_TEXT},
    };
    struct list_backups_request request = {
        .name = cli_has(c, CLI_OPT_FROM) ? cli_value(c, CLI_OPT_FROM) : BYTES("")};
    struct list_backups_response response;
    int status = CLI_OK;

    CLI_TRY(backup_connect(c));
    CLI_TRY(remote_call(c, API_LIST_BACKUPS, &request, &response));
    CLI_TRY(cli_check_kafka(c, BYTES("cannot list the backups"), response.error_code,
                            response.error_message));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < response.backups.len; i++) {
        const struct list_backups_response_backup *b = &response.backups.at[i];

        if (b->failure.len > 0) {
            status =
                cli_fail(c, CLI_PARTLY, "%.*s: %.*s", BYTES_ARG(b->name), BYTES_ARG(b->failure));
        }
        for (int32_t n = 0; n < b->checkpoints.len; n++) {
            const struct list_backups_response_checkpoint *k = &b->checkpoints.at[n];
            const char *intact = k->lacks_secrets ? "without secrets" : "complete";

            intact = k->is_purged ? "partly purged" : intact;
            cli_cell_number(t, k->taken_ms);
            cli_cell_number(t, k->topic_count);
            cli_cell_number(t, k->bytes);
            cli_cell(t, bytes_of(k->is_damaged ? "damaged" : intact));
            cell_bool(t, b->is_own);
            cli_cell(t, b->name);
        }
    }
    CLI_TRY(cli_table_end(t));
    return status;
}

/* ---- long work ---- */

enum work { WORK_VERIFY, WORK_PURGE, WORK_ERASE };

static bool is_finished(const struct describe_backup_response *d, enum work work, int32_t number)
{
    return work == WORK_ERASE ? is_in(d, "off")
                              : (work == WORK_VERIFY ? d->verified : d->purged) >= number;
}

static void show_progress(struct cli *c, const struct describe_backup_response *d, enum work work,
                          struct arena *arena)
{
    if (d->failure.len > 0) {
        cli_note(c, "waiting: %.*s", BYTES_ARG(d->failure));
    } else if (!d->has_details) {
        cli_note(c, "waiting for the broker that writes the backup");
    } else if (work == WORK_VERIFY) {
        cli_note(c, "verified %s of %s", cli_size(arena, d->verified_bytes),
                 cli_size(arena, d->bytes));
    } else if (d->sparse_pack_count > 0) {
        cli_note(c, "%d objects are left to rewrite", d->sparse_pack_count);
    } else {
        cli_note(c, "erasing");
    }
}

static int await(struct cli *c, enum work work, int32_t number, struct arena *arena)
{
    struct describe_backup_request request = {.with_details = true, .topic = BYTES("")};
    const uint64_t began_us = env_now_us(c->env);
    uint64_t working_us = began_us, shown_us = began_us;
    struct describe_backup_response d;

    while (env_now_us(c->env) - working_us < PATIENCE_US) {
        arena_reset(arena);
        if (backup_status_query(c, &request, arena, &d) != OK) {
            d = (struct describe_backup_response){0};
        }
        CLI_TRY(cli_check_kafka(c, BYTES("backup"), d.error_code, d.error_message));
        if (is_finished(&d, work, number)) {
            return CLI_OK;
        }
        if (work == WORK_PURGE && is_in(&d, "disabled")) {
            return cli_fail(c, CLI_PARTLY, "the backup was disabled before the purge had finished");
        }
        if (work == WORK_ERASE && (is_in(&d, "disabled") || is_in(&d, "enabled")) &&
            env_now_us(c->env) - began_us >= PROGRESS_US) { /* a broker's metadata may lag */
            return cli_fail(
                c, CLI_PARTLY,
                "the erasure was cancelled, or has not begun; see 'weir backup status'");
        }
        working_us = d.has_details && d.failure.len == 0 ? env_now_us(c->env) : working_us;
        if (env_now_us(c->env) - shown_us >= PROGRESS_US) {
            shown_us = env_now_us(c->env);
            show_progress(c, &d, work, arena);
        }
        if (!client_wait(c->client, POLL_MS)) {
            break;
        }
    }
    return cli_fail(
        c, CLI_PARTLY,
        "the work is not finished, and continues when the cluster can; see 'weir backup status'");
}

static int run_work(struct cli *c, enum work work)
{
    static const char *const actions[] = {"verify", "purge", "erase"};
    struct alter_backup_response response;
    struct arena arena;

    CLI_TRY(alter(c, actions[work], 0, &response));
    arena_init(&arena, STATUS_BYTES);
    int status = await(c, work, response.number, &arena);

    arena_deinit(&arena);
    return status;
}

int command_backup_verify(struct cli *c)
{
    struct describe_backup_response d;
    struct findings f;

    CLI_TRY(backup_connect(c));
    CLI_TRY(run_work(c, WORK_VERIFY));
    CLI_TRY(describe(c, &d));
    if (!d.has_verified) {
        return cli_fail(
            c, CLI_PARTLY,
            "the broker that has verified the backup no longer writes it; run the command again");
    }
    findings_begin(c, &f);
    for (int32_t i = 0; i < d.bad_objects.len; i++) {
        finding_add(
            &f,
            &(struct finding){
                .check = "object",
                .wrong = true,
                .what = arena_format(c->arena, "%.*s is missing or damaged",
                                     BYTES_ARG(d.bad_objects.at[i])),
                .advice =
                    d.damaged_count == 0
                        ? BYTES("the backup is repaired; find out what changes the object store")
                        : BYTES("put it back if you have a copy, and verify again")});
    }
    for (int32_t i = 0; i < d.losses.len; i++) {
        finding_add(&f, &(struct finding){.check = "loss",
                                          .wrong = true,
                                          .what = arena_format(c->arena, "not repaired: %.*s",
                                                               BYTES_ARG(d.losses.at[i]))});
    }
    finding_add(&f, &(struct finding){.check = "checkpoints",
                                      .wrong = d.damaged_count > 0 || d.checkpoint_count == 0,
                                      .what = arena_format(
                                          c->arena, "%d of %d checkpoints are intact; %s were read",
                                          d.checkpoint_count - d.damaged_count, d.checkpoint_count,
                                          cli_size(c->arena, d.verified_bytes))});
    return findings_end(&f);
}

static int preview_purge(struct cli *c, const struct describe_backup_response *d)
{
    CLI_TRY(refuse_if_copy(c, d));
    if (cli_has(c, CLI_OPT_ALL)) {
        cli_note(c, "this erases the whole backup, including the newest checkpoint");
        return is_in(d, "enabled") ? cli_fail(c, CLI_REFUSED, "run 'weir backup disable' first")
                                   : CLI_OK;
    }
    if (!d->has_details) {
        return cli_fail(c, CLI_REFUSED,
                        "no broker is writing a backup; after a restart, try again in two minutes, "
                        "or see 'weir backup status'");
    }
    if (!d->may_alter) {
        return cli_fail(c, CLI_DENIED, "a purge needs Alter on the cluster");
    }
    if (c->argument_count > 0 && !d->has_topic) {
        return cli_fail(c, CLI_NOT_FOUND, "the backup has no records of the topic '%.*s'",
                        BYTES_ARG(topic_of(c)));
    }
    for (int32_t i = 0; i < d->deleted_topics.len; i++) {
        cli_note(c, "the backup has deleted records of '%.*s'", BYTES_ARG(d->deleted_topics.at[i]));
    }
    cli_note(c,
             "this erases %s that only older checkpoints have, and all other records that were "
             "trimmed or compacted away",
             cli_size(c->arena, d->deleted_bytes));
    if (c->argument_count > 0) {
        cli_note(c,
                 "the %d existing checkpoints then lack those records, or the whole topic if it is "
                 "compacted or its tiering was turned off",
                 d->checkpoint_count);
    } else {
        cli_note(c, "one new checkpoint replaces all %d, so no earlier time can be restored",
                 d->checkpoint_count);
    }
    return CLI_OK;
}

static int report_purge(struct cli *c)
{
    struct describe_backup_response d;

    CLI_TRY(describe(c, &d));
    if (!d.has_details && !cli_has(c, CLI_OPT_ALL)) {
        return cli_fail(c, CLI_PARTLY, "the result of the purge is unknown; run the command again");
    }
    for (int32_t i = 0; i < d.remains.len; i++) {
        cli_note(c, "%.*s", BYTES_ARG(d.remains.at[i]));
    }
    const bool is_whole = tiered_erasure_await(c, topic_of(c)) && d.remains.len == 0;

    CLI_TRY(print_result(c, is_whole ? "purged" : "partly purged"));
    return is_whole ? CLI_OK : CLI_PARTLY;
}

int command_backup_purge(struct cli *c)
{
    struct describe_backup_response d;

    if (c->argument_count > 0 && (cli_has(c, CLI_OPT_ALL) || topic_of(c).len == 0)) {
        return cli_fail(c, CLI_USAGE, "name one topic, or use --all without a topic");
    }
    CLI_TRY(backup_connect(c));
    CLI_TRY(describe(c, &d));
    CLI_TRY(preview_purge(c, &d));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print_result(c, "planned");
    }
    CLI_TRY(cli_confirm(c, "Erase this data from the backup for good"));
    CLI_TRY(run_work(c, cli_has(c, CLI_OPT_ALL) ? WORK_ERASE : WORK_PURGE));
    return report_purge(c);
}

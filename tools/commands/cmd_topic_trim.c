/* tools/commands/cmd_topic_trim.c: `weir topic trim` deletes the oldest records of topics with DeleteRecords.
 *
 * WHY      Data that must be erased, or a full disk, cannot wait for retention.
 * FORMAT   START is the new log start offset, and DELETED its distance from the old one. A position outside the log is
 *          clamped to its start or end.
 * CORRUPT  A log whose end is hidden by corruption reports no end offset. Only `--to end` trims it, and the plan has no START for it.
 * WAITING  A tiered partition times out while its object store is slow, or is being checked after a restart. Its trim is then repeated.
 * FAILURE  Partitions fail independently, each with a line on standard error. The exit code shows whether all or some failed.
 */
#include "tools/cli/cli_internal.h"

#include "schema/delete_records.h"
#include "tools/admin/cluster.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/partition_list.h"

#include <stdio.h>

enum { TO_HIGH_WATERMARK = -1, PATIENCE_TIMEOUTS = 5, ROUND_MS = 2000 };

struct cut {
    struct bytes topic;
    int32_t partition, leader;
    int64_t start, to; /* start: -1 if the end is hidden */
    enum kafka_error error;
    bool is_done; /* not part of the next round of requests */
};

struct trimming {
    struct cli *cli;
    struct cli_position to;
    struct partition_list partitions;
    struct cut *cuts; /* grouped by topic */
    int32_t count;
};

/* ---- the plan ---- */

static int query_offsets(struct cli *c, const struct metadata_response_topic *topic, int64_t at,
                         struct cluster_offset **out)
{
    *out = cluster_offsets_of(c->arena, topic, at);
    enum err e = *out == NULL ? fail(ERR_NOMEM, "out of memory for offsets")
                              : cluster_offsets(c->client, c->arena, *out, topic->partitions.len,
                                                CLUSTER_READ_ALL);

    return cli_check(c, e, "offsets");
}

static int fail_partition(struct cli *c, struct bytes topic, int32_t partition,
                          enum kafka_error error)
{
    struct bytes why = BYTES_NULL;

    if (client_is_denial(error)) {
        return cli_fail_kafka(c, topic, error, BYTES_NULL);
    }
    if (error == KAFKA_POLICY_VIOLATION) { /* DeleteRecords has no error message field */
        why = arena_format(c->arena,
                           "a topic with cleanup.policy=compact cannot be trimmed\n"
                           "  delete single keys with 'weir produce --tombstone', or allow "
                           "deletion (which also enables retention) "
                           "with 'weir topic alter %.*s -c cleanup.policy=compact,delete'",
                           BYTES_ARG(topic));
    }
    if (error == KAFKA_CORRUPT_MESSAGE) {
        why = BYTES(
            "corruption hides the end of the log\n"
            "  restore its files, or delete all of its records with '--to end'");
    }
    return cli_fail_kafka(c, arena_format(c->arena, "%.*s[%d]", BYTES_ARG(topic), partition), error,
                          why);
}

/* A tiered partition whose end is hidden may know its start only after the trim, so it is asked for its end again. */
static int query_starts(struct trimming *t, const struct metadata_response_topic *topic,
                        const struct cluster_offset *ends, struct cluster_offset **out)
{
    struct cli *c = t->cli;
    struct cluster_offset *starts = cluster_offsets_of(c->arena, topic, CLUSTER_OFFSET_START);

    if (starts == NULL) {
        return cli_check(c, fail(ERR_NOMEM, "out of memory for offsets"), "offsets");
    }
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        starts[i].at = ends[i].error == KAFKA_CORRUPT_MESSAGE ? CLUSTER_OFFSET_END : starts[i].at;
    }
    *out = starts;
    return cli_check(
        c, cluster_offsets(c->client, c->arena, starts, topic->partitions.len, CLUSTER_READ_ALL),
        "offsets");
}

static int plan_topic(struct trimming *t, const struct metadata_response_topic *topic)
{
    struct cluster_offset *starts = NULL, *ends = NULL, *times = NULL;

    CLI_TRY(query_offsets(t->cli, topic, CLUSTER_OFFSET_END, &ends));
    CLI_TRY(query_starts(t, topic, ends, &starts));
    if (t->to.kind == CLI_POSITION_TIME) {
        CLI_TRY(query_offsets(t->cli, topic, t->to.value, &times));
    } else {
        times = ends;
    }
    for (int32_t i = 0; i < topic->partitions.len; i++) {
        if (!partition_list_has(&t->partitions, starts[i].partition)) {
            continue;
        }
        const bool is_hidden =
            t->to.kind == CLI_POSITION_END && ends[i].error == KAFKA_CORRUPT_MESSAGE;
        enum kafka_error error = ends[i].error != KAFKA_NONE ? ends[i].error : times[i].error;

        error = error == KAFKA_NONE ? starts[i].error : error;
        if (error != KAFKA_NONE && !is_hidden) {
            return fail_partition(t->cli, topic->name, starts[i].partition, error);
        }
        t->cuts[t->count++] = (struct cut){
            .topic = topic->name,
            .partition = starts[i].partition,
            .leader = starts[i].leader,
            .start = MIN(starts[i].offset, ends[i].offset), /* the start was queried later */
            .to = is_hidden
                      ? TO_HIGH_WATERMARK
                      : position_resolve(&t->to, starts[i].offset, ends[i].offset, times[i].offset),
            .error = KAFKA_UNKNOWN_SERVER_ERROR}; /* kept if no response mentions the partition */
    }
    return CLI_OK;
}

static int plan(struct trimming *t)
{
    struct cli *c = t->cli;
    struct metadata_response_topic *topics =
        ARENA_ARRAY(c->arena, struct metadata_response_topic, c->argument_count);
    int32_t count = 0;

    for (int i = 0; topics != NULL && i < c->argument_count; i++) {
        CLI_TRY(cluster_topic(c, c->arena, c->arguments[i], &topics[i]));
        count += topics[i].partitions.len;
    }
    t->cuts = ARENA_ARRAY(c->arena, struct cut, count);
    if (topics == NULL || t->cuts == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory for the plan");
    }
    for (int i = 0; i < c->argument_count; i++) {
        CLI_TRY(plan_topic(t, &topics[i]));
    }
    return t->count > 0 ? CLI_OK : cli_fail(c, CLI_NOT_FOUND, "none of these partitions exist");
}

static int confirm(const struct trimming *t)
{
    char question[128];
    int64_t records = 0;

    for (int32_t i = 0; i < t->count; i++) {
        if (t->cuts[i].to == TO_HIGH_WATERMARK) {
            return cli_confirm(t->cli,
                               "Permanently delete all records, also those that corruption hides");
        }
        records += t->cuts[i].to - t->cuts[i].start;
    }
    (void)snprintf(question, sizeof(question), "Permanently delete up to %" PRId64 " record%s",
                   records, records == 1 ? "" : "s");
    return cli_confirm(t->cli, question);
}

/* ---- deleting ---- */

static struct delete_records_request_topics topics_of(const struct trimming *t, int32_t leader)
{
    struct arena *arena = t->cli->arena;
    struct delete_records_request_topics topics =
        delete_records_request_topics_new(arena, t->count);
    int32_t len = 0;

    for (int32_t i = 0; i < t->count && topics.len > 0; i++) {
        const struct cut *cut = &t->cuts[i];
        if (cut->leader != leader || cut->is_done) {
            continue;
        }
        struct delete_records_request_topic *last = len == 0 ? NULL : &topics.at[len - 1];
        if (last == NULL || !bytes_equal(last->name, cut->topic)) {
            last = &topics.at[len++];
            last->name = cut->topic;
            last->partitions = delete_records_request_partitions_new(arena, t->count - i);
            if (last->partitions.len == 0) {
                break;
            }
            last->partitions.len = 0;
        }
        last->partitions.at[last->partitions.len++] = (struct delete_records_request_partition){
            .partition_index = cut->partition, .offset = cut->to};
    }
    topics.len = len;
    return topics;
}

static void note(struct trimming *t, struct bytes topic,
                 const struct delete_records_response_partition *p)
{
    for (int32_t i = 0; i < t->count; i++) {
        struct cut *cut = &t->cuts[i];
        if (cut->partition == p->partition_index && bytes_equal(cut->topic, topic)) {
            cut->error = p->error_code;
            cut->to = p->error_code == KAFKA_NONE ? p->low_watermark : cut->to;
        }
    }
}

/* The broker must give up before the client. It gets a short time if its trims can be repeated, because the other leaders wait. */
static int32_t broker_timeout_ms(const struct trimming *t, int32_t leader)
{
    int64_t limit_ms = ROUND_MS;

    for (const struct cut *cut = t->cuts; cut < t->cuts + t->count; cut++) {
        limit_ms = cut->leader == leader && cut->to == TO_HIGH_WATERMARK ? INT32_MAX : limit_ms;
    }
    return (int32_t)MIN(client_timeout_ms(t->cli->client) / 4 * 3, limit_ms);
}

static enum err send_delete_records(struct trimming *t, int32_t leader)
{
    struct client *client = t->cli->client;
    struct delete_records_request rq;
    struct delete_records_response rs;
    struct client_call call = {
        .broker = leader, .api = API_DELETE_RECORDS, .request = &rq, .response = &rs};

    delete_records_request_init(&rq);
    rq.timeout_ms = broker_timeout_ms(t, leader);
    rq.topics = topics_of(t, leader);
    TRY(client_do(client, &call, t->cli->arena));
    for (int32_t i = 0; i < rs.topics.len; i++) {
        for (int32_t j = 0; j < rs.topics.at[i].partitions.len; j++) {
            note(t, rs.topics.at[i].name, &rs.topics.at[i].partitions.at[j]);
        }
    }
    return OK;
}

static bool is_leader_done(const struct trimming *t, int32_t at)
{
    for (int32_t i = 0; i < at; i++) {
        if (t->cuts[i].leader == t->cuts[at].leader && !t->cuts[i].is_done) {
            return true;
        }
    }
    return false;
}

static void note_unconfirmed(const struct trimming *t)
{
    cli_note(t->cli,
             "an unconfirmed trim may be in effect, but a failover or a restore could undo "
             "it\n  follow any advice of 'weir cluster health' about the object store or a "
             "disk, and repeat the trim");
}

/* Sends one request to each leader, and counts the trims to repeat. That of a hidden end is not one, because it would delete new records. */
static int send_round(struct trimming *t, int32_t *left)
{
    for (int32_t i = 0; i < t->count; i++) {
        if (!t->cuts[i].is_done && !is_leader_done(t, i)) {
            const int exit = cli_check(t->cli, send_delete_records(t, t->cuts[i].leader), "trim");

            if (exit != CLI_OK) {
                note_unconfirmed(t);
                return exit;
            }
        }
    }
    *left = 0;
    for (struct cut *cut = t->cuts; cut < t->cuts + t->count; cut++) {
        cut->is_done = cut->error != KAFKA_REQUEST_TIMED_OUT || cut->to == TO_HIGH_WATERMARK;
        *left += !cut->is_done;
    }
    return CLI_OK;
}

static int send_all(struct trimming *t)
{
    struct cli *c = t->cli;
    const uint64_t started_us = env_now_us(c->env);
    int32_t left, shown = 0;

    CLI_TRY(send_round(t, &left));
    while (left > 0 &&
           (int64_t)((env_now_us(c->env) - started_us) / US_PER_MS) / PATIENCE_TIMEOUTS <
               client_timeout_ms(c->client)) {
        if (left != shown) {
            cli_note(c, "waiting for %d of %d partitions to confirm the trim", left, t->count);
            shown = left;
        }
        CLI_TRY(send_round(t, &left));
    }
    return CLI_OK;
}

/* A denial applies to the whole topic, so it is reported once. */
static bool repeats_denial(const struct trimming *t, int32_t at)
{
    return at > 0 && client_is_denial(t->cuts[at].error) &&
           t->cuts[at - 1].error == t->cuts[at].error &&
           bytes_equal(t->cuts[at - 1].topic, t->cuts[at].topic);
}

static int print(struct trimming *t, bool done)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"START", "start", CLI_NUMBER},
                                                {"DELETED", "deleted", CLI_NUMBER}};
    struct cli_table *table = cli_table_begin(t->cli, columns, COUNT_OF(columns));
    int failed = 0, exit = CLI_OK;
    bool is_unconfirmed = false;

    for (int32_t i = 0; i < t->count; i++) {
        const struct cut *cut = &t->cuts[i];
        if (done && cut->error != KAFKA_NONE) {
            exit = repeats_denial(t, i)
                       ? exit
                       : fail_partition(t->cli, cut->topic, cut->partition, cut->error);
            if (cut->to == TO_HIGH_WATERMARK && kafka_error_info(cut->error)->retriable) {
                cli_note(t->cli,
                         "the corrupt end may already be discarded; repeat the command to delete "
                         "the other records");
            }
            is_unconfirmed = is_unconfirmed || cut->error == KAFKA_REQUEST_TIMED_OUT ||
                             cut->error == KAFKA_NOT_LEADER_OR_FOLLOWER;
            failed++;
            continue;
        }
        cli_cell(table, cut->topic);
        cli_cell_number(table, cut->partition);
        if (cut->to == TO_HIGH_WATERMARK) {
            cli_cell_none(table);
            cli_cell_none(table);
        } else {
            cli_cell_number(table, cut->to);
            cli_cell_known(table, cut->start < 0 ? -1 : cut->to - cut->start);
        }
    }
    if (is_unconfirmed) {
        note_unconfirmed(t);
    }
    return cli_table_end_partly(table, t->count - failed, failed, exit);
}

static int take_options(struct trimming *t)
{
    struct cli *c = t->cli;
    struct bytes text = cli_value(c, CLI_OPT_TO);

    if (text.at == NULL) {
        return cli_fail(c, CLI_USAGE,
                        "--to POSITION is required: it names the first record to keep\n"
                        "  for example: %s",
                        c->command->examples[0]);
    }
    if (!cli_position(c, text, &t->to)) {
        return CLI_USAGE;
    }
    return cli_partitions(c, &t->partitions);
}

int command_topic_trim(struct cli *c)
{
    struct trimming t = {.cli = c};

    CLI_TRY(take_options(&t));
    CLI_TRY(cli_connect(c));
    CLI_TRY(plan(&t));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print(&t, false);
    }
    CLI_TRY(confirm(&t));
    CLI_TRY(send_all(&t));
    return print(&t, true);
}

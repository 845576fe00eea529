/* tools/commands/cmd_dlq_redrive.c: `weir dlq redrive`: produces dead letters to the partitions that they came from.
 *
 * Anyone who may write to the dead-letter topic can forge a dead letter, and this command has the rights of the operator. So it
 * reads and writes only topics that the group consumes. It stops at the end offset that the dead-letter topic had at the start,
 * or a record that fails again would loop forever.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "tools/admin/cluster.h"
#include "tools/admin/dead_letter_choice.h"
#include "tools/admin/redrive_buffer.h"
#include "tools/admin/share_group.h"
#include "tools/admin/sqs_redrive.h"

#include <stdio.h>

enum {
    SCRATCH_BYTES_MAX = 64 << 20,
    PROGRESS_US = 2 * US_PER_S,
    LETTERS_PER_COMMIT = 50,
    REASON_BYTES = 400
};

struct redrive {
    struct cli *cli;
    struct dead_letters letters;
    struct dead_letter_choice choice;
    struct describe_share_group_offsets_response_topics
        topics;                     /* the topics that the group consumes */
    struct redrive_target *targets; /* one per topic; its metadata is loaded on first use */
    struct redrive_sender sender;
    struct redrive_buffer buffer;
    struct arena scratch;
    bool dry_run, discards;
    bool has_failed;     /* committing has failed, so do not try it again */
    int32_t uncommitted; /* dead letters since the last commit */
    uint64_t shown_us;
};

static int commit(void *context)
{
    struct redrive *r = context;
    struct cli *c = r->cli;
    int written = redrive_buffer_flush(&r->buffer);
    int exit = r->dry_run ? CLI_OK : redrive_commit(&r->sender);

    if (c->terminal_err && env_now_us(c->env) - r->shown_us > PROGRESS_US) {
        r->shown_us = env_now_us(c->env);
        (void)fprintf(cli_err(c), "%" PRId64 " so far\n", r->sender.counts.redriven);
    }
    r->uncommitted = 0;
    r->has_failed = exit != CLI_OK;
    exit = written != CLI_OK ? written : exit;
    return exit == CLI_OK && r->sender.lock.state != REDRIVE_LOCK_LOST
               ? redrive_lock_renew(&r->sender.lock)
               : exit;
}

/* ---- one dead letter ---- */

static int skip(struct redrive *r, const struct consumed *record, const char *reason,
                const char *detail)
{
    char why[REASON_BYTES];

    (void)snprintf(why, sizeof(why), "%s%s", reason, detail);
    CLI_TRY(redrive_buffer_flush(&r->buffer));
    return redrive_skip(&r->sender, record, bytes_of(why));
}

static int keep(struct redrive *r, const struct consumed *record)
{
    const struct redrive_item item = {.action = REDRIVE_KEEP,
                                      .letter = *record,
                                      .body = *record,
                                      .to = &r->sender.dead_letter_topic,
                                      .partition = record->partition};

    return redrive_buffer_add(&r->buffer, item);
}

static int send_body(struct redrive *r, const struct consumed *record, const struct consumed *body,
                     struct redrive_target *t, const struct dead_letter *letter)
{
    const struct redrive_item item = {.action = REDRIVE_SEND,
                                      .letter = *record,
                                      .body = *body,
                                      .to = t,
                                      .partition = letter->partition};

    return redrive_buffer_add(&r->buffer, item);
}

/* Moves past a dead letter without writing anything. `why_gone` is NULL if the user discards it. */
static int drop(struct redrive *r, const struct consumed *record, const char *why_gone)
{
    struct redrive_item item = {.action = REDRIVE_DROP, .letter = *record};

    CLI_TRY(redrive_check(&r->sender, &item));
    if (!item.is_done && why_gone == NULL) {
        r->sender.counts.redriven++;
    } else if (!item.is_done) {
        dead_letters_report(r->cli, &r->letters, record, bytes_of(why_gone));
        r->sender.counts.gone++;
    }
    return CLI_OK;
}

/* Returns NULL if the group does not consume the topic, or if that is unknown because of *error. */
static struct redrive_target *target_of(const struct redrive *r, struct bytes topic,
                                        enum kafka_error *error)
{
    *error = KAFKA_NONE;
    for (int32_t i = 0; i < r->topics.len; i++) {
        if (bytes_equal(r->topics.at[i].topic_name, topic)) {
            return share_group_has_started(&r->topics.at[i], error) ? &r->targets[i] : NULL;
        }
    }
    return NULL;
}

static int open_target(struct redrive *r, struct redrive_target *t, struct bytes name)
{
    CLI_TRY(cluster_topic(r->cli, r->cli->arena, name, &t->topic));
    t->may_be_queue = share_topic_may_be_queue(r->cli, name);
    if (!t->may_be_queue) {
        cli_note(
            r->cli,
            "warning: %.*s lacks weir.queue=true, so its other share groups get the copies too",
            BYTES_ARG(name));
    }
    return CLI_OK;
}

static int add_foreign(struct redrive *r, const struct consumed *record, struct bytes topic)
{
    struct metadata_response m = {0};
    CLI_TRY(topic.len > TOPIC_NAME_BYTES_MAX ? CLI_OK
                                             : cluster_topics(r->cli, &r->scratch, &topic, 1, &m));
    if (m.topics.len == 1 && m.topics.at[0].error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return drop(r, record, "the topic is gone");
    }
    return skip(r, record,
                "the group does not consume that topic, or this user may not describe it", "");
}

/* Handles a dead letter whose original record could not be read; `e` is the error. */
static int add_unread(struct redrive *r, const struct consumed *record, struct bytes topic,
                      const struct consumer *reader, enum err e)
{
    enum kafka_error error = e == ERR_USAGE ? topic_reader_refused(reader)->error : KAFKA_NONE;

    if (e == ERR_NOT_FOUND || error == KAFKA_OFFSET_OUT_OF_RANGE) {
        return drop(r, record, "its body was not copied, and the original is gone");
    }
    if (e == ERR_LIMIT || e == ERR_CORRUPT || e == ERR_MALFORMED) {
        return skip(r, record, "the original cannot be read: ", err_reason());
    }
    return e == ERR_USAGE ? cli_fail_kafka(r->cli, topic, error, BYTES_NULL)
                          : cli_fail_err(r->cli, e, "redrive");
}

/* A link or a restore also gives a topic a new id, with the same records. Without an id, only the timestamps can show a new topic, and
 * producers choose those. So a dead letter in doubt stays pending. */
static int send_original(struct redrive *r, const struct consumed *record,
                         const struct dead_letter *letter, const struct consumed *original,
                         struct redrive_target *t)
{
    const bool has_id = !uuid_is_zero(letter->topic_id);
    const bool is_in_doubt = has_id ? !uuid_equal(letter->topic_id, t->topic.topic_id)
                                    : original->timestamp_ms > record->timestamp_ms;

    if (is_in_doubt && !cli_has(r->cli, CLI_OPT_FORCE)) {
        return skip(r, record,
                    has_id ? "the topic was created again, or copied from another cluster"
                           : "the record is newer than its dead letter",
                    ", so that offset may hold another record; --force sends it, and --discard "
                    "drops the dead letter");
    }
    return send_body(r, record, original, t, letter);
}

/* Redrives a dead letter without key and value by fetching the original record. */
static int add_original(struct redrive *r, const struct consumed *record,
                        const struct dead_letter *letter, struct redrive_target *t)
{
    struct consumer_partition place = {.index = letter->partition,
                                       .leader = cluster_leader(&t->topic, letter->partition),
                                       .at = letter->offset,
                                       .to = letter->offset + 1};
    struct consumer_options options = {r->cli->client, t->topic.name, t->topic.topic_id, &place, 1,
                                       false};
    struct cluster_offset end = {.topic = t->topic.name,
                                 .partition = place.index,
                                 .leader = place.leader,
                                 .at = CLUSTER_OFFSET_END};
    struct consumer *reader = NULL;
    struct consumed original;
    enum err e = cluster_offsets(r->cli->client, &r->scratch, &end, 1, CLUSTER_READ_ALL);

    e = e == OK && end.error != KAFKA_NONE
            ? client_refused(r->cli->client, "cannot read the offsets", end.error, BYTES_NULL)
            : e;
    e = e == OK ? topic_reader_new(&options, &reader) : e;
    if (e != OK) {
        return cli_fail_err(r->cli, e, cli_cstr(r->cli->arena, t->topic.name));
    }
    place.to = MIN(place.to, end.offset); /* a fetch at the end would wait for ever */
    while ((e = topic_reader_next(reader, &original)) == ERR_AGAIN) {
    }
    int exit = e == OK ? send_original(r, record, letter, &original, t)
                       : add_unread(r, record, t->topic.name, reader, e);

    topic_reader_free(reader);
    return exit;
}

static int send_letter(struct redrive *r, const struct consumed *record,
                       const struct dead_letter *letter)
{
    enum kafka_error error;
    struct redrive_target *t = target_of(r, letter->topic, &error);

    if (t == NULL && error != KAFKA_NONE) {
        return cli_fail_kafka(
            r->cli, letter->topic, error,
            BYTES("cannot tell whether the group consumes this topic; see 'weir cluster health'"));
    }
    if (t == NULL) {
        return add_foreign(r, record, letter->topic);
    }
    CLI_TRY(t->topic.partitions.len == 0 ? open_target(r, t, letter->topic) : CLI_OK);
    if (letter->partition >= t->topic.partitions.len) {
        return drop(r, record, "the partition is gone");
    }
    return record->key.at != NULL || record->value.at != NULL
               ? send_body(r, record, record, t, letter)
               : add_original(r, record, letter, t);
}

static int add_letter(struct redrive *r, const struct consumed *record,
                      const struct dead_letter *letter)
{
    if (!dead_letter_is_chosen(&r->choice, letter)) {
        return keep(r, record);
    }
    if (r->discards) { /* write the buffered dead letters before counting this discard */
        CLI_TRY(redrive_buffer_flush(&r->buffer));
        return drop(r, record, NULL);
    }
    return send_letter(r, record, letter);
}

static int visit(void *context, const struct consumed *record, const struct dead_letter *letter)
{
    struct redrive *r = context;
    struct consumer_partition *p = &r->letters.partitions[record->partition];
    const int32_t per_commit =
        r->sender.has_ranges ? (int32_t)REDRIVE_BUFFER_ITEMS : LETTERS_PER_COMMIT;

    arena_reset(&r->scratch);
    int exit = add_letter(r, record, letter);

    if (exit != CLI_OK) {
        p->at = MIN(p->at, record->offset); /* the dead letter stays pending */
        return exit;
    }
    return !r->discards && ++r->uncommitted == per_commit ? commit(r) : CLI_OK;
}

/* ---- the command ---- */

static int print_counts(const struct redrive *r)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"REDRIVEN", "redriven", CLI_NUMBER},
                                                {"GONE", "gone", CLI_NUMBER},
                                                {"SKIPPED", "skipped", CLI_NUMBER}};
    static const struct cli_column discarded[] = {{"GROUP", "group", CLI_TEXT},
                                                  {"DISCARDED", "discarded", CLI_NUMBER}};
    struct cli *c = r->cli;
    struct cli_table *t = r->discards ? cli_table_begin(c, discarded, COUNT_OF(discarded))
                                      : cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, r->letters.group);
    cli_cell_number(t, r->sender.counts.redriven);
    if (!r->discards) {
        cli_cell_number(t, r->sender.counts.gone);
        cli_cell_number(t, r->sender.counts.skipped);
    }
    int end = cli_table_end(t);

    if (r->sender.counts.repeated > 0) {
        cli_note(c,
                 "another redrive had already handled %" PRId64
                 " dead letters, so they were not sent\n  to repeat them on purpose, reset "
                 "%.*s and add --again%s",
                 r->sender.counts.repeated, BYTES_ARG(r->letters.redrive_group),
                 cli_has(c, CLI_OPT_AGAIN) ? " with a new --id" : "");
    }
    if (r->dry_run) {
        (void)fputs("dry run: nothing was changed\n", cli_err(c));
    } else if (r->sender.counts.skipped > 0) {
        cli_note(c,
                 "fix what made it skip dead letters, and run it again; 'weir dlq show' "
                 "lists the pending ones");
    }
    return end;
}

/* Warns about offsets without a record, and returns true if dead letters were probably lost. Transaction markers leave such
 * offsets too, so they imply a loss only if the topic may be compacted. */
static bool tell_missing(const struct redrive *r)
{
    const struct dead_letters *d = &r->letters;
    enum dead_letters_policy policy = dead_letters_check_policy(r->cli, d->topic.name, "warning: ");

    if (d->missing > 0) {
        cli_note(r->cli,
                 "%" PRId64
                 " of the pending offsets of %.*s have no record; unless they "
                 "were transaction markers, compaction has removed those dead letters",
                 d->missing, BYTES_ARG(d->topic.name));
    }
    return d->missing > 0 && policy != DEAD_LETTERS_KEPT;
}

static bool has_unread(const struct dead_letters *d)
{
    for (int32_t i = 0; i < d->topic.partitions.len; i++) {
        if (d->partitions[i].at < d->partitions[i].to) {
            return true;
        }
    }
    return false;
}

/* Takes the lock, and reads the position again, because other runs may have moved it meanwhile. */
static int lock(struct redrive *r)
{
    struct cli *c = r->cli;
    struct dead_letters now;
    bool has_moved = false;

    CLI_TRY(redrive_lock_take(&r->sender.lock, r->choice.count > 0 || r->sender.variant != 0
                                                   ? REDRIVE_EXCLUSIVE
                                                   : REDRIVE_SHARED));
    CLI_TRY(dead_letters_open(c, r->letters.group, &now));
    if (!uuid_equal(now.topic.topic_id, r->letters.topic.topic_id)) {
        return CLI_OK;
    }
    for (int32_t i = 0; i < MIN(now.topic.partitions.len, r->letters.topic.partitions.len); i++) {
        struct consumer_partition *p = &r->letters.partitions[i];

        if (now.partitions[i].at > p->at) {
            has_moved = true;
            p->at = now.partitions[i].at;
            /* The other run may have appended dead letters again. A discard covers only those that the user has confirmed. */
            p->to = r->discards && r->choice.count == 0 ? MAX(p->to, p->at) : now.partitions[i].to;
        }
    }
    return has_moved ? dead_letter_choice_find(c, &r->letters, &r->choice) : CLI_OK;
}

static int run(struct redrive *r, int64_t count_max)
{
    CLI_TRY(redrive_sender_open(&r->sender));
    CLI_TRY(r->dry_run ? CLI_OK : lock(r));
    dead_letters_warn_deleted(r->cli, &r->letters);
    /* Commit first, to verify that the position can be stored before anything is copied. */
    CLI_TRY(commit(r));
    int exit = dead_letters_read(r->cli, &r->letters,
                                 &(struct dead_letter_visitor){visit, commit, r, count_max});
    int last = r->has_failed ? CLI_OK : commit(r);
    int64_t left_out = r->sender.counts.gone + r->sender.counts.skipped;

    exit = exit == CLI_OK ? last : exit;
    if (exit == CLI_OK && r->cli->embedding != NULL && dead_letters_must_stop(r->cli) &&
        has_unread(&r->letters)) {
        exit = cli_fail(r->cli, CLI_NO_SERVER,
                        "the request took too long; send it again for the rest");
    }
    if (exit != CLI_OK && r->sender.counts.redriven + left_out == 0) {
        return exit;
    }
    int end = print_counts(r);
    bool has_lost = !r->discards && tell_missing(r);

    return env_linux_stop_asked()                       ? CLI_INTERRUPTED
           : exit != CLI_OK || left_out > 0 || has_lost ? CLI_PARTLY
                                                        : end;
}

static int run_for_sqs(struct redrive *r, int64_t count_max)
{
    const struct sqs_redrive job = {&r->letters, &r->choice, count_max, r->discards};
    int exit = sqs_redrive_run(r->cli, &job, &r->sender.counts);

    if (exit == CLI_OK && r->cli->embedding != NULL && dead_letters_must_stop(r->cli)) {
        exit = cli_fail(r->cli, CLI_NO_SERVER,
                        "the request took too long; send it again for the rest");
    } else if (exit == CLI_OK &&
               r->sender.counts.redriven + r->sender.counts.repeated + r->sender.counts.skipped <
                   r->choice.count) {
        exit = cli_fail(r->cli, CLI_NOT_FOUND,
                        "a chosen dead letter is deleted, is hidden, or waits for an earlier "
                        "message of its group");
    }
    if (exit != CLI_OK && r->sender.counts.redriven + r->sender.counts.skipped == 0) {
        return exit;
    }
    int end = print_counts(r);

    return env_linux_stop_asked()                           ? CLI_INTERRUPTED
           : exit != CLI_OK || r->sender.counts.skipped > 0 ? CLI_PARTLY
                                                            : end;
}

static int find_topics(struct redrive *r)
{
    struct cli *c = r->cli;
    enum err e = share_group_describe(c, r->letters.group, -1, &r->topics);

    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, r->letters.group));
    }
    r->targets = ARENA_ARRAY(c->arena, struct redrive_target, r->topics.len);
    return r->targets != NULL ? CLI_OK : cli_no_memory(c);
}

static int32_t variant_of(const struct cli *c)
{
    const struct bytes id = cli_has(c, CLI_OPT_ID) ? cli_value(c, CLI_OPT_ID) : BYTES("");

    return cli_has(c, CLI_OPT_AGAIN) ? 1 + (int32_t)(bytes_hash(id, 0) % REDRIVE_VARIANT_MASK) : 0;
}

int command_dlq_redrive(struct cli *c)
{
    struct redrive r = {.cli = c,
                        .dry_run = cli_has(c, CLI_OPT_DRY_RUN),
                        .discards = cli_has(c, CLI_OPT_DISCARD),
                        .shown_us = env_now_us(c->env)};
    int64_t count_max;

    if (!cli_count(c, &count_max)) {
        return CLI_USAGE;
    }
    if (cli_has(c, CLI_OPT_ID) && !cli_has(c, CLI_OPT_AGAIN)) {
        return cli_fail(c, CLI_USAGE, "--id needs --again");
    }
    CLI_TRY(share_group_connect(c));
    CLI_TRY(dead_letters_open(c, c->arguments[0], &r.letters));
    CLI_TRY(dead_letter_choice_find(c, &r.letters, &r.choice));
    if (!r.discards) {
        CLI_TRY(find_topics(&r));
    } else if (!r.dry_run) {
        CLI_TRY(cli_confirm(c, "Mark the pending dead letters as done without sending them back"));
    }
    client_ignore_stop(c->client); /* Ctrl-C stops between records, and the progress is committed */
    if (c->embedding == NULL && env_linux_on_stop(c->env, client_poller(c->client)) != OK) {
        return cli_fail(c, CLI_REFUSED, "cannot install signal handlers: %s", err_reason());
    }
    if (c->embedding != NULL) {
        c->embedding->relay->may_finish = !r.dry_run;
    }
    if (r.letters.sqs_queue.len > 0 && !r.dry_run) {
        return run_for_sqs(&r, r.choice.count > 0 ? -1 : count_max);
    }
    arena_init(&r.scratch, SCRATCH_BYTES_MAX);
    r.sender = (struct redrive_sender){.cli = c,
                                       .letters = &r.letters,
                                       .scratch = &r.scratch,
                                       .dry_run = r.dry_run,
                                       .variant = variant_of(c)};
    redrive_buffer_init(&r.buffer, &r.sender);
    const int exit = run(&r, r.choice.count > 0 ? -1 : count_max);

    for (int32_t i = 0; i < r.topics.len; i++) {
        redrive_target_close(&r.targets[i]);
    }
    redrive_buffer_deinit(&r.buffer);
    redrive_sender_close(&r.sender);
    arena_deinit(&r.scratch);
    return exit;
}

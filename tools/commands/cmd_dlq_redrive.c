/* tools/commands/cmd_dlq_redrive.c: `weir dlq redrive`: produces dead letters to the partitions that they came from.
 *
 * The position moves only after the copies are stored, so a failure can repeat a record but cannot lose one. It stops at the
 * end that the dead-letter topic had when it began, or a record that fails again would go round for ever.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "protocol/queue_headers.h"
#include "tools/admin/cluster.h"
#include "tools/admin/dead_letters.h"
#include "tools/admin/share_group.h"
#include "tools/client/producer.h"

#include <stdio.h>

enum { RECORD_BYTES_MAX = 1 << 30, PROGRESS_US = 2 * US_PER_S };

/* A topic that dead letters came from. */
struct source {
    struct source *next;
    struct metadata_response_topic topic;
    struct producer *producer; /* NULL: the topic is gone, or this is a dry run */
    bool exists;
};

struct redrive {
    struct cli *cli;
    struct dead_letters letters;
    struct source *sources;
    struct arena record;
    bool dry_run, discards;
    int64_t copied, gone;       /* since the last commit */
    int64_t committed, skipped; /* before it */
    uint64_t shown_us;
};

static int open_source(struct redrive *r, struct source *s)
{
    struct cli *c = r->cli;
    struct producer_options options = {
        .env = c->env, .client = c->client, .topic = &s->topic, .acks = PRODUCER_ACKS_ALL};
    struct metadata_response m;
    struct bytes name = s->topic.name;
    int exit = cluster_topics(c, c->arena, &name, 1, &m);

    if (exit != CLI_OK ||
        (m.topics.len == 1 && m.topics.at[0].error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION)) {
        return exit;
    }
    exit = cluster_topic(c, c->arena, name, &s->topic);
    if (exit != CLI_OK) {
        return exit;
    }
    s->exists = true;
    if (!share_topic_may_be_queue(c, name)) {
        (void)cli_fail(
            c, CLI_OK,
            "warning: %.*s lacks weir.queue=true, so its other share groups get the copies too",
            BYTES_ARG(name));
    }
    enum err e = r->dry_run ? OK : producer_new(&options, &s->producer);
    return e == OK ? CLI_OK : cli_fail_err(c, e, "redrive");
}

/* NULL after an error. */
static struct source *source_of(struct redrive *r, struct bytes topic, int *exit)
{
    struct source *s = r->sources;

    while (s != NULL && !bytes_equal(s->topic.name, topic)) {
        s = s->next;
    }
    if (s != NULL) {
        return s;
    }
    s = ARENA_NEW(r->cli->arena, struct source);
    if (s == NULL) {
        *exit = cli_fail(r->cli, CLI_REFUSED, "out of memory");
        return NULL;
    }
    *s = (struct source){.next = r->sources, .topic.name = arena_copy(r->cli->arena, topic)};
    r->sources = s;
    *exit = open_source(r, s);
    return *exit == CLI_OK ? s : NULL;
}

/* Takes the result of producer_add() or producer_flush(). */
static int check(struct redrive *r, const struct source *s, enum err e)
{
    const struct producer_outcome *o = producer_outcome(s->producer);

    if (o->failed > 0) {
        int exit = cli_fail_kafka(r->cli, s->topic.name, o->error, bytes_of(o->message));
        return e == ERR_CLOSED ? CLI_NO_SERVER : exit;
    }
    return e == OK ? CLI_OK : cli_fail_err(r->cli, e, "redrive");
}

static int copy(struct redrive *r, const struct source *s, int32_t partition,
                const struct consumed *from)
{
    struct bytes rest = from->headers;
    int32_t count = 0;

    r->copied++;
    if (r->dry_run) {
        return CLI_OK;
    }
    arena_reset(&r->record);
    struct record_header *headers =
        ARENA_ARRAY(&r->record, struct record_header, from->header_count + 1);
    if (headers == NULL) {
        return cli_fail(r->cli, CLI_REFUSED, "out of memory for a record");
    }
    while (record_header_next(&rest, &headers[count])) {
        count += dead_letter_keeps_header(headers[count].key);
    }
    headers[count++] = (struct record_header){BYTES(QUEUE_HEADER_ONLY_GROUP), r->letters.group};
    struct producer_record record = {
        env_wall_ms(r->cli->env), from->key, from->value, headers, count, partition};
    return check(r, s, producer_add(s->producer, &record));
}

static int report_gone(struct redrive *r, const struct dead_letter *letter, const char *why)
{
    r->gone++;
    return cli_fail(r->cli, CLI_OK, "%.*s[%d] @ %" PRId64 " cannot be redriven: %s",
                    BYTES_ARG(letter->topic), letter->partition, letter->offset, why);
}

/* For a dead letter without a body. */
static int copy_original(struct redrive *r, const struct source *s,
                         const struct dead_letter *letter)
{
    struct consumer_partition place = {.index = letter->partition,
                                       .leader =
                                           s->topic.partitions.at[letter->partition].leader_id,
                                       .at = letter->offset,
                                       .to = letter->offset + 1};
    struct consumer_options options = {r->cli->client, s->topic.name, s->topic.topic_id, &place, 1,
                                       false};
    struct cluster_offset end = {.topic = s->topic.name,
                                 .partition = place.index,
                                 .leader = place.leader,
                                 .at = CLUSTER_OFFSET_END};
    struct consumer *reader = NULL;
    struct consumed original;

    arena_reset(&r->record);
    enum err e = cluster_offsets(r->cli->client, &r->record, &end, 1, CLUSTER_READ_ALL);
    e = e == OK && end.error != KAFKA_NONE
            ? client_refused(r->cli->client, "cannot read the offsets", end.error, BYTES_NULL)
            : e;
    e = e == OK ? topic_reader_new(&options, &reader) : e;
    if (e != OK) {
        return cli_fail_err(r->cli, e, cli_cstr(r->cli->arena, s->topic.name));
    }
    place.to = MIN(place.to, end.offset); /* a fetch at the end would wait for ever */
    while ((e = topic_reader_next(reader, &original)) == ERR_AGAIN) {
    }
    enum kafka_error error = e == ERR_USAGE ? topic_reader_refused(reader)->error : KAFKA_NONE;
    int exit = e == OK ? copy(r, s, letter->partition, &original)
               : e == ERR_NOT_FOUND || error == KAFKA_OFFSET_OUT_OF_RANGE
                   ? report_gone(r, letter, "its body was not copied, and the original is gone")
               : e == ERR_USAGE ? cli_fail_kafka(r->cli, s->topic.name, error, BYTES_NULL)
                                : cli_fail_err(r->cli, e, "redrive");
    topic_reader_free(reader);
    return exit;
}

static int visit(void *context, const struct consumed *record, const struct dead_letter *letter)
{
    struct redrive *r = context;
    int exit = CLI_OK;

    if (r->discards) {
        r->copied++;
        return CLI_OK;
    }
    const struct source *s = source_of(r, letter->topic, &exit);
    if (s == NULL) {
        return exit;
    }
    if (!s->exists || letter->partition >= s->topic.partitions.len) {
        return report_gone(r, letter, "the partition is gone");
    }
    bool has_body = record->key.at != NULL || record->value.at != NULL;
    return has_body ? copy(r, s, letter->partition, record) : copy_original(r, s, letter);
}

static int commit(void *context)
{
    struct redrive *r = context;
    struct cli *c = r->cli;
    int exit = CLI_OK;

    for (const struct source *s = r->sources; s != NULL && exit == CLI_OK; s = s->next) {
        exit = s->producer == NULL ? CLI_OK : check(r, s, producer_flush(s->producer));
    }
    exit = exit == CLI_OK && !r->dry_run ? dead_letters_commit(c, &r->letters) : exit;
    if (exit == CLI_OK) {
        r->committed += r->copied;
        r->skipped += r->gone;
        r->copied = r->gone = 0;
    }
    if (c->terminal_err && env_now_us(c->env) - r->shown_us > PROGRESS_US) {
        r->shown_us = env_now_us(c->env);
        (void)fprintf(cli_err(r->cli), "%" PRId64 " so far\n", r->committed);
    }
    return exit;
}

static int run(struct redrive *r, int64_t count_max)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"REDRIVEN", "redriven", CLI_NUMBER},
                                                {"GONE", "gone", CLI_NUMBER}};
    static const struct cli_column discarded[] = {{"GROUP", "group", CLI_TEXT},
                                                  {"DISCARDED", "discarded", CLI_NUMBER}};
    struct cli *c = r->cli;
    /* Committing first shows that the position can be stored, before anything is copied. */
    int exit = commit(r);

    exit = exit == CLI_OK
               ? dead_letters_read(c, &r->letters,
                                   &(struct dead_letter_visitor){visit, commit, r, count_max})
               : exit;
    exit = exit == CLI_OK ? commit(r) : exit;
    if (exit != CLI_OK && r->committed == 0) {
        return exit;
    }
    struct cli_table *t = r->discards ? cli_table_begin(c, discarded, COUNT_OF(discarded))
                                      : cli_table_begin(c, columns, COUNT_OF(columns));
    cli_cell(t, r->letters.group);
    cli_cell_number(t, r->committed);
    if (!r->discards) {
        cli_cell_number(t, r->skipped);
    }
    int end = cli_table_end(t);
    if (r->dry_run) {
        (void)fputs("dry run: nothing was changed\n", cli_err(r->cli));
    }
    return env_linux_stop_asked()             ? CLI_INTERRUPTED
           : exit != CLI_OK || r->skipped > 0 ? CLI_PARTLY
                                              : end;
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
    int exit = share_group_connect(c);
    exit = exit == CLI_OK ? dead_letters_open(c, c->arguments[0], &r.letters) : exit;
    if (exit == CLI_OK && r.discards && !r.dry_run) {
        exit = cli_confirm(c, "Mark the pending dead letters as done without sending them back");
    }
    if (exit != CLI_OK) {
        return exit;
    }
    client_ignore_stop(c->client); /* Ctrl-C stops between records, and commits those before */
    if (c->embedding == NULL && env_linux_on_stop(c->env, client_poller(c->client)) != OK) {
        return cli_fail(c, CLI_REFUSED, "cannot install signal handlers: %s", err_reason());
    }
    arena_init(&r.record, RECORD_BYTES_MAX);
    exit = run(&r, count_max);
    for (const struct source *s = r.sources; s != NULL; s = s->next) {
        if (s->producer != NULL) {
            producer_free(s->producer);
        }
    }
    arena_deinit(&r.record);
    return exit;
}

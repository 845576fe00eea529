/* tools/commands/cmd_produce.c: `weir produce`: records from arguments, files, lines or JSON lines.
 *
 * WHY      The shortest way from a text to a record; with jsonl, the other half of `weir consume -o jsonl`.
 * FORMAT   A record's key decides its partition as in the Java producer, or by --partitioner; records without one share a
 *          partition as long as their batch lasts. -p N sends all of them there; "partition" in a JSON line counts unless -p
 *          says N or "auto".
 *          --input '%k %v' cuts lines into fields (tools/records/record_form.h).
 * OWNER    One thread. A line's memory goes once it is in a batch.
 * FAILURE  The first record that is refused ends the reading; what was sent before stays sent (exit 6). A Ctrl-C
 *          sends what was read.
 * LIMITS   INPUT_LINE_BYTES_MAX; LINE_BYTES_MAX for what a line becomes.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "base/env_linux_stream.h"
#include "protocol/queue_headers.h"
#include "protocol/record_batch.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"
#include "tools/admin/share_group.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/input.h"
#include "tools/client/producer.h"
#include "tools/records/record_form.h"
#include "tools/records/record_json.h"

#include <stdio.h>

enum {
    LINE_BYTES_MAX = 256 << 20,
    HEADERS_MAX = 128,
    QUEUE_HEADERS_MAX = 4,
    LINGER_US = 5000,
    PROGRESS_FIRST_US = 1000000,
    PROGRESS_EACH_US = 250000,
    PARTITION_AUTO = -2, /* -p auto: by key, whatever a JSON line says */
    PARTITION_ALL = -3,  /* -p all */
    /* 2001 to 2033 in seconds */
    SECONDS_FIRST = 1000000000,
    SECONDS_LAST = 2000000000,
};

struct produce {
    struct cli *cli;
    struct metadata_response_topic topic;
    struct producer *producer;
    struct arena line; /* of the record at hand */
    bool json;
    bool tombstones;          /* --tombstone: an empty value is null */
    struct record_form *form; /* --input '%k %v'; NULL: none */
    int32_t partition;        /* -1: not said */
    int file_count;           /* of --file */
    struct bytes key;
    struct record_header headers[HEADERS_MAX];
    int32_t header_count;
    struct record_header queue_headers[QUEUE_HEADERS_MAX]; /* from --delay and the like */
    int32_t queue_header_count;
    int64_t ttl_ms; /* -1: none */
    int64_t due_ms; /* of --at; 0: none */
    int64_t delay_ms;
    int64_t line_count;
    bool told_seconds;
    bool has_guessed; /* a tombstone's partition came from the default partitioner */
    uint64_t began_us, shown_us;
    /* by partition, of what was stored */
    struct stored {
        int64_t count, first, last;
    } * stored;
    int32_t newest; /* partition of the newest batch */
};

/* ---- options ---- */

static int take_partition(struct produce *p, struct producer_options *o)
{
    struct bytes hash = cli_value(p->cli, CLI_OPT_PARTITIONER);
    struct bytes text = cli_value(p->cli, CLI_OPT_PARTITIONS);
    int64_t n = PRODUCER_PARTITION_BY_KEY;

    if (bytes_equal(text, BYTES("auto")) || (text.at == NULL && hash.at != NULL)) {
        n = PARTITION_AUTO;
    } else if (bytes_equal(text, BYTES("all"))) {
        n = PARTITION_ALL;
    } else if (text.at != NULL && (bytes_to_i64(text, &n) != OK || n < 0 || n > INT32_MAX)) {
        return cli_fail(p->cli, CLI_USAGE, "-p %.*s: expected a partition number, auto or all",
                        BYTES_ARG(text));
    }
    p->partition = (int32_t)n;
    o->partitioner = partitioner_find(hash);
    if (hash.at != NULL && o->partitioner == NULL) {
        return cli_fail(p->cli, CLI_USAGE, "--partitioner %.*s: expected " PARTITIONER_NAMES,
                        BYTES_ARG(hash));
    }
    if (hash.at != NULL && n != PARTITION_AUTO) {
        return cli_fail(p->cli, CLI_USAGE,
                        "--partitioner and -p %.*s cannot be combined: both choose the partition",
                        BYTES_ARG(text));
    }
    return CLI_OK;
}

static int take_files(struct produce *p)
{
    struct cli *c = p->cli;
    struct bytes unused;

    while (cli_value_at(c, CLI_OPT_FILE, p->file_count, &unused)) {
        p->file_count++;
    }
    return p->file_count > 0 &&
                   (c->argument_count > 1 || cli_has(c, CLI_OPT_INPUT) || p->tombstones)
               ? cli_fail(c, CLI_USAGE,
                          "--file sends a whole file as one record, so it cannot be combined with "
                          "VALUE, --input or --tombstone\n"
                          "  to send each line of a file, use: weir produce TOPIC < FILE")
               : CLI_OK;
}

static int take_headers(struct produce *p)
{
    struct bytes text;

    for (int i = 0; cli_value_at(p->cli, CLI_OPT_HEADER, i, &text); i++) {
        ptrdiff_t equals = bytes_find(text, '=');
        if (equals < 0) {
            return cli_fail(p->cli, CLI_USAGE, "-H %.*s: expected NAME=VALUE", BYTES_ARG(text));
        }
        if (i == HEADERS_MAX) {
            return cli_fail(p->cli, CLI_USAGE, "more than %d headers", HEADERS_MAX);
        }
        p->headers[i].key = bytes_slice(text, 0, (size_t)equals);
        p->headers[i].value = bytes_slice(text, (size_t)equals + 1, text.len);
        p->header_count = i + 1;
    }
    return CLI_OK;
}

static void add_queue_header(struct produce *p, const char *name, struct bytes value)
{
    p->queue_headers[p->queue_header_count++] = (struct record_header){bytes_of(name), value};
}

static int take_queue_options(struct produce *p)
{
    struct cli *c = p->cli;
    struct bytes at = cli_value(c, CLI_OPT_AT);
    int64_t priority;

    if (!cli_number(c, CLI_OPT_PRIORITY, 0, &priority) ||
        !cli_duration(c, CLI_OPT_DELAY, 0, &p->delay_ms) ||
        !cli_duration(c, CLI_OPT_TTL, -1, &p->ttl_ms)) {
        return CLI_USAGE;
    }
    if (priority < 0 || priority > QUEUE_PRIORITY_MAX) {
        return cli_fail(c, CLI_USAGE, "--priority: expected 0 (lowest) to %d", QUEUE_PRIORITY_MAX);
    }
    if (at.at != NULL && cli_has(c, CLI_OPT_DELAY)) {
        return cli_fail(c, CLI_USAGE, "--at and --delay cannot be combined");
    }
    if (at.at != NULL && moment_parse(bytes_slice(at, bytes_starts_with(at, BYTES("@")), at.len),
                                      env_wall_ms(c->env), &p->due_ms) != OK) {
        return cli_fail(c, CLI_USAGE,
                        "--at %.*s: expected a time in UTC, such as 2027-01-31T08:00Z",
                        BYTES_ARG(at));
    }
    if (at.at != NULL) {
        add_queue_header(p, QUEUE_HEADER_DUE, arena_format(c->arena, "%" PRId64, p->due_ms));
    }
    if (cli_has(c, CLI_OPT_DELAY)) {
        add_queue_header(p, QUEUE_HEADER_DELAY, arena_format(c->arena, "%" PRId64, p->delay_ms));
    }
    if (cli_has(c, CLI_OPT_PRIORITY)) {
        add_queue_header(p, QUEUE_HEADER_PRIORITY, arena_format(c->arena, "%" PRId64, priority));
    }
    if (cli_has(c, CLI_OPT_ID) && c->argument_count - 1 + p->file_count != 1) {
        return cli_fail(c, CLI_USAGE,
                        "--id needs exactly one VALUE or --file, because further records would "
                        "count as duplicates");
    }
    if (cli_has(c, CLI_OPT_ID)) {
        add_queue_header(p, QUEUE_HEADER_ID, cli_value(c, CLI_OPT_ID));
    }
    return CLI_OK;
}

/* Other topics store the headers and ignore them, so a delayed job would run at once. */
static int check_queue_topic(struct produce *p)
{
    struct cli *c = p->cli;
    struct configs_target topic = {CONFIGS_TOPIC, p->topic.name, CLIENT_ANY_BROKER};
    struct describe_configs_response_config window;

    if ((p->queue_header_count > 0 || p->ttl_ms >= 0) && !share_topic_may_be_queue(c, topic.name)) {
        return cli_fail(
            c, CLI_REFUSED,
            "%.*s is not a queue topic, so it would ignore delay, priority, id and expiry\n"
            "  make it one with: weir topic alter %.*s -c weir.queue=true",
            BYTES_ARG(topic.name), BYTES_ARG(topic.name));
    }
    if (cli_has(c, CLI_OPT_ID) &&
        configs_find(c, &topic, BYTES("weir.queue.dedup.ms"), &window) == OK &&
        bytes_equal(window.value, BYTES("0"))) {
        return cli_fail(c, CLI_REFUSED,
                        "%.*s does not remove duplicates, so it would ignore --id\n"
                        "  switch that on with: weir topic alter %.*s -c weir.queue.dedup.ms=5m",
                        BYTES_ARG(topic.name), BYTES_ARG(topic.name));
    }
    return CLI_OK;
}

static int take_acks(struct cli *c, int16_t *out)
{
    struct bytes acks = cli_value(c, CLI_OPT_ACKS);

    *out = PRODUCER_ACKS_ALL;
    if (bytes_equal(acks, BYTES("1")) || bytes_equal(acks, BYTES("0"))) {
        *out = (int16_t)(acks.at[0] - '0');
        return CLI_OK;
    }
    if (acks.at == NULL || bytes_equal(acks, BYTES("all")) || bytes_equal(acks, BYTES("-1"))) {
        return CLI_OK;
    }
    return cli_fail(c, CLI_USAGE, "--acks %.*s: expected all, 1 or 0", BYTES_ARG(acks));
}

static int take_options(struct produce *p, struct producer_options *o)
{
    struct bytes input = cli_value(p->cli, CLI_OPT_INPUT);
    struct bytes codec = cli_value(p->cli, CLI_OPT_CODEC);

    p->json = bytes_equal(input, BYTES("jsonl"));
    p->key = cli_value(p->cli, CLI_OPT_KEY);
    p->tombstones = cli_has(p->cli, CLI_OPT_TOMBSTONE);
    if (bytes_find(input, '%') >= 0) {
        if (record_form_new(p->cli->arena, input, &p->form) != OK) {
            return cli_fail(p->cli, CLI_USAGE, "--input %.*s: %s", BYTES_ARG(input), err_reason());
        }
    } else if (input.at != NULL && !p->json && !bytes_equal(input, BYTES("lines"))) {
        return cli_fail(p->cli, CLI_USAGE,
                        "--input %.*s: expected lines, jsonl or a pattern such as '%%k %%v'",
                        BYTES_ARG(input));
    }
    o->codec = CODEC_NONE;
    if (codec.at != NULL && codec_of_name(codec, &o->codec) != OK) {
        return cli_fail(p->cli, CLI_USAGE, "-z %.*s: expected none, gzip, snappy, lz4 or zstd",
                        BYTES_ARG(codec));
    }
    for (int i = 1; p->tombstones && input.at == NULL && i < p->cli->argument_count; i++) {
        if (p->cli->arguments[i].len > 0) {
            return cli_fail(p->cli, CLI_USAGE,
                            "a tombstone has no value: name its key with -k KEY");
        }
    }
    int exit = take_acks(p->cli, &o->acks);
    exit = exit == CLI_OK ? take_partition(p, o) : exit;
    exit = exit == CLI_OK ? take_files(p) : exit;
    exit = exit == CLI_OK ? take_queue_options(p) : exit;
    return exit == CLI_OK ? take_headers(p) : exit;
}

/* ---- records ---- */

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    struct produce *p = context;
    struct stored *s = &p->stored[partition];

    s->first = s->count == 0 ? offset : s->first;
    s->last = offset < 0 ? -1 : offset + count - 1;
    s->count += count;
    p->newest = partition;
}

static int32_t partition_of(const struct produce *p, const struct record_json *json)
{
    if (p->partition >= 0) {
        return p->partition;
    }
    return p->partition == PARTITION_AUTO || json->partition < 0 ? PRODUCER_PARTITION_BY_KEY
                                                                 : json->partition;
}

/* Other programs write seconds, which are taken for milliseconds of January 1970. Said once; it may be meant. */
static void check_time(struct produce *p, int64_t timestamp_ms)
{
    if (timestamp_ms >= SECONDS_FIRST && timestamp_ms <= SECONDS_LAST && !p->told_seconds) {
        p->told_seconds = true;
        (void)fprintf(stderr,
                      "record %" PRId64 ": the timestamp %" PRId64
                      " is in 1970; timestamps are in milliseconds, not seconds\n",
                      p->line_count, timestamp_ms);
    }
}

/* The queue options follow the record's own headers. --ttl counts from the time at which the record is due. */
static enum err add_queue_headers(struct produce *p, struct producer_record *r)
{
    if (p->queue_header_count == 0 && p->ttl_ms < 0) {
        return OK;
    }
    struct record_header *all =
        ARENA_ARRAY(&p->line, struct record_header, r->header_count + QUEUE_HEADERS_MAX);
    if (all == NULL) {
        return fail(ERR_NOMEM, "out of memory for headers");
    }
    for (int32_t i = 0; i < r->header_count + p->queue_header_count; i++) {
        all[i] = i < r->header_count ? r->headers[i] : p->queue_headers[i - r->header_count];
    }
    r->headers = all;
    r->header_count += p->queue_header_count;
    if (p->ttl_ms >= 0) {
        int64_t expires_ms = MAX(env_wall_ms(p->cli->env), p->due_ms);
        if (__builtin_add_overflow(expires_ms, p->delay_ms, &expires_ms) ||
            __builtin_add_overflow(expires_ms, p->ttl_ms, &expires_ms)) {
            return fail(ERR_USAGE, "--ttl is too long");
        }
        all[r->header_count++] = (struct record_header){
            BYTES(QUEUE_HEADER_EXPIRES), arena_format(&p->line, "%" PRId64, expires_ms)};
    }
    return OK;
}

/* A tombstone removes its key only from its own partition, and which one has the key depends on the client that wrote it. */
static enum err add_to_all_partitions(struct produce *p, struct producer_record *r)
{
    if (r->key.at == NULL || r->value.at != NULL) {
        return fail(
            ERR_USAGE,
            "-p all is only for tombstones, which have a key and no value: use -k KEY --tombstone");
    }
    for (r->partition = 0; r->partition < p->topic.partitions.len; r->partition++) {
        TRY(producer_add(p->producer, r));
    }
    return OK;
}

/* One value, or one line of JSON. ERR_MALFORMED, and what producer_add() says. */
static enum err add(struct produce *p, struct bytes text)
{
    struct record_json json = {.partition = -1,
                               .timestamp_ms = -1,
                               .key = p->key,
                               .value = p->tombstones && p->form != NULL
                                            ? BYTES_NULL
                                            : text, /* if the pattern has no %v */
                               .headers = p->headers,
                               .header_count = p->header_count};

    arena_reset(&p->line);
    if (p->json || p->form != NULL) {
        TRY(p->json ? record_json_parse(&p->line, text, &json)
                    : record_form_read(p->form, &p->line, text, &json));
        json.key = p->key.at == NULL ? json.key : p->key;
        if (json.header_count == 0) {
            json.headers = p->headers;
            json.header_count = p->header_count;
        }
        check_time(p, json.timestamp_ms);
    }
    struct producer_record r = {
        .timestamp_ms = json.timestamp_ms >= 0 ? json.timestamp_ms : env_wall_ms(p->cli->env),
        .key = json.key,
        .value = p->tombstones && json.value.len == 0 ? BYTES_NULL : json.value,
        .headers = json.headers,
        .header_count = json.header_count,
        .partition = partition_of(p, &json)};
    TRY(add_queue_headers(p, &r));
    p->has_guessed =
        p->has_guessed || (p->partition == PRODUCER_PARTITION_BY_KEY && json.partition < 0 &&
                           r.key.at != NULL && r.value.at == NULL);
    enum err e = p->partition == PARTITION_ALL ? add_to_all_partitions(p, &r)
                                               : producer_add(p->producer, &r);

    if (e == ERR_USAGE && json.partition >= 0 && !cli_has(p->cli, CLI_OPT_PARTITIONS)) {
        return fail(ERR_USAGE,
                    "%s\n"
                    "  use '-p auto' to partition by key, or 'weir topic add-partitions' to keep "
                    "the input's partition numbers",
                    err_reason());
    }
    return e;
}

/* "orders[2] @ 1042" */
static void print_newest(const struct produce *p)
{
    const struct stored *s = &p->stored[p->newest];

    if (s->last < 0) {
        (void)printf("%.*s[%d] sent\n", BYTES_ARG(p->topic.name), p->newest);
    } else {
        (void)printf("%.*s[%d] @ %" PRId64 "\n", BYTES_ARG(p->topic.name), p->newest, s->last);
    }
}

static double rate(const struct produce *p)
{
    uint64_t us = MAX(env_now_us(p->cli->env) - p->began_us, 1u);

    return (double)producer_outcome(p->producer)->sent * 1e6 / (double)us;
}

static void show_progress(struct produce *p)
{
    uint64_t now = env_now_us(p->cli->env);

    if (p->cli->terminal_err && !p->cli->terminal_in && now - p->began_us > PROGRESS_FIRST_US &&
        now - p->shown_us > PROGRESS_EACH_US) {
        p->shown_us = now;
        (void)fprintf(stderr, "\r%" PRId64 " sent, %.1f/s ", producer_outcome(p->producer)->sent,
                      rate(p));
    }
}

/* `-k KEY --tombstone` describes a whole record, so no input is needed. */
static bool reads_input(const struct produce *p)
{
    return p->cli->argument_count == 1 && p->file_count == 0 &&
           (!p->tombstones || p->key.at == NULL || cli_has(p->cli, CLI_OPT_INPUT));
}

static enum err flush(struct produce *p)
{
    bool any = producer_has_pending(p->producer);
    enum err e = producer_flush(p->producer);

    if (e == OK && any && p->cli->terminal_in && reads_input(p) &&
        producer_outcome(p->producer)->failed == 0) {
        print_newest(p);
    }
    return e;
}

/* Standard input to its end. */
static enum err add_input(struct produce *p, struct input *in)
{
    enum err e = OK;

    while (e == OK && producer_outcome(p->producer)->failed == 0) {
        struct bytes line;
        int64_t wait_us = producer_has_pending(p->producer) ? LINGER_US : -1;
        e = input_line(in, wait_us, env_linux_stop_asked, &line);
        if (e == ERR_AGAIN) {
            e = flush(p);
            continue;
        }
        if (e == OK) {
            p->line_count++;
            e = add(p, line);
            e = e == ERR_MALFORMED && bytes_trim(line).len == 0 ? OK : e; /* no record */
        }
        show_progress(p);
    }
    return e == ERR_NOT_FOUND || (e == ERR_CLOSED && env_linux_stop_asked()) ? OK : e;
}

/* The bytes are not examined: a byte-order mark and a final newline belong to the value. */
static enum err add_file(struct produce *p, struct bytes path)
{
    const char *name = bytes_equal(path, BYTES("-")) ? "/dev/stdin" : cli_cstr(p->cli->arena, path);
    struct buf content;

    buf_init(&content, INPUT_LINE_BYTES_MAX);
    enum err e = env_linux_read_stream(name, &content);
    if (e == OK) {
        e = add(p, content.len == 0 ? BYTES("") : buf_view(&content));
    } else if (e == ERR_LIMIT) {
        e = fail(ERR_USAGE, "%s is larger than %d MiB", name, INPUT_LINE_BYTES_MAX >> 20);
    } else {
        e = fail(ERR_USAGE, "%s", err_reason());
    }
    buf_deinit(&content);
    return e;
}

static enum err add_all(struct produce *p)
{
    struct input *in;
    enum err e = OK;

    if (p->file_count > 0) {
        struct bytes path;
        for (int i = 0; e == OK && cli_value_at(p->cli, CLI_OPT_FILE, i, &path); i++) {
            p->line_count++;
            e = add_file(p, path);
        }
        return e;
    }
    if (p->cli->argument_count > 1) {
        for (int i = 1; i < p->cli->argument_count && e == OK; i++) {
            p->line_count++;
            e = add(p, p->cli->arguments[i]);
        }
        return e;
    }
    if (!reads_input(p)) {
        p->line_count++;
        return add(p, BYTES_NULL);
    }
    TRY(env_linux_on_stop(p->cli->env, client_poller(p->cli->client)));
    TRY(input_new(p->cli->env, client_poller(p->cli->client), &in));
    e = add_input(p, in);
    input_free(in);
    return e;
}

/* ---- the end ---- */

static int print_table(struct produce *p)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"FIRST", "first", CLI_NUMBER},
                                                {"LAST", "last", CLI_NUMBER},
                                                {"RECORDS", "records", CLI_NUMBER}};
    struct cli_table *t = cli_table_begin(p->cli, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < p->topic.partitions.len; i++) {
        const struct stored *s = &p->stored[i];
        if (s->count == 0) {
            continue;
        }
        cli_cell(t, p->topic.name);
        cli_cell_number(t, i);
        if (s->first < 0 || s->last < 0) {
            cli_cell_none(t);
            cli_cell_none(t);
        } else {
            cli_cell_number(t, s->first);
            cli_cell_number(t, s->last);
        }
        cli_cell_number(t, s->count);
    }
    return cli_table_end(t);
}

static int print_end(struct produce *p)
{
    const struct producer_outcome *o = producer_outcome(p->producer);
    bool typed = p->cli->terminal_in && reads_input(p); /* told line by line */

    if (p->shown_us > 0) {
        (void)fputc('\r', stderr);
    }
    if (cli_has(p->cli, CLI_OPT_OUTPUT)) {
        return print_table(p);
    }
    if (o->sent + o->failed == 1 && o->sent == 1 && !typed) {
        print_newest(p);
    } else if (!typed) {
        (void)printf("%" PRId64 " sent, %" PRId64 " failed, %.1f/s\n", o->sent, o->failed, rate(p));
    }
    return fflush(stdout) == 0 ? CLI_OK : CLI_REFUSED;
}

/* What went wrong, if anything: `e` of sending, `exit` of reading. */
static int judge(struct produce *p, enum err e, int exit)
{
    const struct producer_outcome *o = producer_outcome(p->producer);

    if (o->failed > 0) {
        struct bytes what =
            arena_format(p->cli->arena, "%.*s[%d]", BYTES_ARG(p->topic.name), o->partition);
        exit = cli_fail_kafka(p->cli, what, o->error, bytes_of(o->message));
        exit = e == ERR_CLOSED ? CLI_NO_SERVER : exit;
    } else if (e != OK) {
        exit = cli_fail_err(p->cli, e, "produce");
    }
    return exit != CLI_OK && o->sent > 0 ? CLI_PARTLY : exit;
}

static int run(struct produce *p)
{
    enum err e = add_all(p);
    int exit = CLI_OK;

    if ((e == ERR_MALFORMED || e == ERR_USAGE || e == ERR_LIMIT) && p->line_count == 0) {
        exit = cli_fail(p->cli, CLI_USAGE, "cannot read the input: %s", err_reason());
        e = OK;
    } else if (e == ERR_MALFORMED || e == ERR_USAGE || e == ERR_LIMIT) {
        exit = cli_fail(p->cli, CLI_USAGE, "record %" PRId64 ": %s", p->line_count, err_reason());
        e = OK; /* those before it are sent */
    }
    e = e == OK ? flush(p) : e;
    exit = judge(p, e, exit);
    int end = print_end(p);
    exit = exit == CLI_OK ? end : exit;
    if (exit == CLI_OK && p->has_guessed && p->topic.partitions.len > 1) {
        (void)cli_fail(p->cli, CLI_OK,
                       "tombstones went to the partition that a Java producer chooses; other "
                       "clients may have put the key elsewhere\n"
                       "  -p all reaches the key in every partition");
    }
    return exit == CLI_OK && env_linux_stop_asked() ? CLI_INTERRUPTED : exit;
}

int command_produce(struct cli *c)
{
    struct producer_options o = {.env = c->env, .on_sent = on_sent};
    struct produce *p = ARENA_NEW(c->arena, struct produce);

    if (p == NULL) {
        return cli_fail(c, CLI_REFUSED, "out of memory");
    }
    p->cli = c;
    int exit = take_options(p, &o);
    exit = exit == CLI_OK ? cli_connect(c) : exit;
    exit = exit == CLI_OK ? cluster_topic_or_new(c, c->arena, c->arguments[0], &p->topic) : exit;
    exit = exit == CLI_OK ? check_queue_topic(p) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    o.client = c->client;
    o.topic = &p->topic;
    o.context = p;
    p->stored = ARENA_ARRAY(c->arena, struct stored, p->topic.partitions.len);
    enum err e =
        p->stored == NULL ? fail(ERR_NOMEM, "out of memory") : producer_new(&o, &p->producer);
    if (e != OK) {
        return cli_fail_err(c, e, "produce");
    }
    p->began_us = env_now_us(c->env);
    arena_init(&p->line, LINE_BYTES_MAX);
    exit = run(p);
    arena_deinit(&p->line);
    producer_free(p->producer);
    return exit;
}

/* tools/commands/produce_options.c: validates the options of `weir produce`.
 *
 * The queue options become record headers. The header for --ttl is computed for each record, because expiry depends on the send time.
 */
#include "tools/commands/produce_internal.h"

#include "protocol/queue_headers.h"
#include "tools/admin/configs.h"
#include "tools/admin/share_group.h"
#include "tools/cli/cli_position.h"
#include "tools/records/record_form.h"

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

/* A topic that is not a queue ignores the queue headers, so a delayed job would run at once. */
int produce_check_queue_topic(struct produce *p)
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

static int take_schema(struct produce *p, bool is_key)
{
    const char *side = is_key ? "key" : "value";
    struct schema_name *name = is_key ? &p->encoder.key : &p->encoder.value;
    struct bytes text = cli_value(p->cli, is_key ? CLI_OPT_KEY_SCHEMA : CLI_OPT_VALUE_SCHEMA);

    if (text.at != NULL && schema_name_parse(text, name) != OK) {
        return cli_fail(p->cli, CLI_USAGE, "--%s-schema %.*s: %s", side, BYTES_ARG(text),
                        err_reason());
    }
    name->message = cli_value(p->cli, is_key ? CLI_OPT_KEY_MESSAGE : CLI_OPT_VALUE_MESSAGE);
    return name->message.at != NULL && text.at == NULL
               ? cli_fail(p->cli, CLI_USAGE, "--%s-message needs --%s-schema", side, side)
               : CLI_OK;
}

static int check_schema(struct produce *p, bool is_key)
{
    enum err e = record_encoder_check(&p->encoder, is_key);
    const char *option = is_key ? "--key-schema" : "--value-schema";

    if (p->encoder.is_denied) {
        return cli_fail(p->cli, CLI_DENIED, "%s: %s", option, err_reason());
    }
    return cli_check(p->cli, e, option);
}

int produce_check_schemas(struct produce *p)
{
    if (!cli_has(p->cli, CLI_OPT_KEY_SCHEMA) && !cli_has(p->cli, CLI_OPT_VALUE_SCHEMA)) {
        return CLI_OK;
    }
    CLI_TRY(schema_lookup_open(&p->schemas));
    CLI_TRY(check_schema(p, true));
    return check_schema(p, false);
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

int produce_take_options(struct produce *p, struct producer_options *o)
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
    CLI_TRY(take_acks(p->cli, &o->acks));
    CLI_TRY(take_partition(p, o));
    CLI_TRY(take_files(p));
    CLI_TRY(take_schema(p, true));
    CLI_TRY(take_schema(p, false));
    CLI_TRY(take_queue_options(p));
    return take_headers(p);
}

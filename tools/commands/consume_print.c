/* tools/commands/consume_print.c: the output of `weir consume`.
 *
 * FORMAT   Without -o, prints one value per line. -o json and -o jsonl print objects (tools/records/record_json.h). -o csv prints the
 *          same fields without the record headers. -o can also be a pattern (tools/records/record_pattern.h).
 * NULL     JSON prints a null key or value as null. The other formats print --null TEXT. That defaults to "<null>" on a terminal
 *          and to nothing elsewhere, so that the placeholder never ends up in the data of a pipeline.
 */
#include "tools/commands/consume_internal.h"

#include "tools/records/record_pattern.h"

#include <stdio.h>

void consume_print_begin(const struct consume *k)
{
    if (k->cli->format == CLI_CSV) {
        cli_print_csv_begin(k->cli);
        (void)fputs("topic,partition,offset,timestamp,key,value\r\n", stdout);
    }
    (void)fputs(k->cli->format == CLI_JSON ? "[" : "", stdout);
}

void consume_print_end(const struct consume *k)
{
    (void)fputs(k->cli->format == CLI_JSON ? "]\n" : "", stdout);
}

static struct bytes or_null_text(const struct consume *k, struct bytes b)
{
    return b.at == NULL ? k->null_text : b;
}

static void print_csv(const struct consume *k, const struct record_json *r)
{
    cli_print_csv_cell(k->cli, r->topic);
    (void)printf(",%d,%" PRId64 ",%" PRId64 ",", r->partition, r->offset, r->timestamp_ms);
    cli_print_csv_cell(k->cli, or_null_text(k, record_json_shown_key(r)));
    (void)putchar(',');
    cli_print_csv_cell(k->cli, or_null_text(k, record_json_shown_value(r)));
    (void)fputs("\r\n", stdout);
}

static void print_value(struct consume *k, const struct record_json *r)
{
    struct bytes text = or_null_text(k, record_json_shown_value(r));

    if (text.at == NULL && !k->explained_null) {
        k->explained_null = true;
        (void)fputs(
            "weir: tombstones (null values) are printed as empty lines; use --null TEXT or -o "
            "jsonl to tell them apart\n",
            stderr);
    }
    if (text.len > 0) {
        (void)fwrite(text.at, 1, text.len, stdout);
    }
    (void)putchar('\n');
}

static enum err print_record(struct consume *k, const struct record_json *r)
{
    switch (k->cli->format) {
    case CLI_JSON:
        (void)fputs(k->count == 1 ? "" : ",\n ", stdout);
        return record_json_print(stdout, &k->record, r);
    case CLI_JSONL:
        TRY(record_json_print(stdout, &k->record, r));
        (void)putchar('\n');
        return OK;
    case CLI_CSV:
        print_csv(k, r);
        return OK;
    case CLI_PATTERN:
        return record_pattern_print(stdout, &k->record, k->cli->pattern, r, k->null_text);
    case CLI_TABLE:
    case CLI_NAME:
        print_value(k, r);
        return OK;
    }
    UNREACHABLE();
}

enum err consume_print(struct consume *k, struct bytes topic, const struct consumed *record)
{
    struct record_json r = {.topic = topic,
                            .partition = record->partition,
                            .offset = record->offset,
                            .timestamp_ms = record->timestamp_ms,
                            .key = record->key,
                            .value = record->value,
                            .header_count = record->header_count};

    arena_reset(&k->record);
    k->read_count++;
    record_decoder_run(k->decoder, topic, record, &r);
    if (k->has_filter && !consume_filter_matches(k, record, &r) && !k->record.exhausted) {
        return OK;
    }
    r.headers = consumed_headers(&k->record, record);
    if (r.headers == NULL || k->record.exhausted) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    k->count++;
    return print_record(k, &r);
}

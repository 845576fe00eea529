/* tools/commands/cmd_dlq.c: `weir dlq list` and `weir dlq show`.
 *
 * Neither changes anything. A table shortens long values; the formats for programs have whole records.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/dead_letters.h"
#include "tools/admin/group_text.h"
#include "tools/admin/share_group.h"
#include "tools/records/json_file.h"
#include "tools/records/record_json.h"
#include "tools/registry/record_decoder.h"

#include <stdio.h>

enum { TABLE_ROWS = 100, TABLE_TEXT_BYTES = 60, RECORD_BYTES_MAX = 1 << 30 };

/* ---- list ---- */

/* Adds the group's row. Sets *may_share if the topic has records and is not named after the group. Counting only the group's own
 * dead letters would require reading them all, and Read permission on the topic. Returns CLI_PARTLY if the topic is
 * unavailable; the row then has no counts. */
static int add_group(struct cli *c, struct cli_table *t, struct bytes group, bool *may_share)
{
    struct dead_letters d;
    int64_t records = 0;
    int exit = dead_letters_open(c, group, &d);

    if (exit != CLI_OK && exit != CLI_DENIED && d.topic.partitions.len > 0) {
        cli_cell(t, group);
        cli_cell(t, d.topic.name);
        cli_cell_none(t);
        cli_cell_none(t);
        return CLI_PARTLY;
    }
    CLI_TRY(exit);
    for (int32_t i = 0; i < d.topic.partitions.len; i++) {
        records += d.partitions[i].end - d.partitions[i].start;
    }
    if (records > 0 &&
        !bytes_equal(d.topic.name, arena_format(c->arena, "dlq.%.*s", BYTES_ARG(group)))) {
        *may_share = true;
    }
    if (d.pending > 1) { /* compaction may have removed some dead letters */
        (void)dead_letters_check_policy(c, d.topic.name, "warning: the counts may be too high: ");
    }
    cli_cell(t, group);
    cli_cell(t, d.topic.name);
    cli_cell_number(t, d.pending);
    cli_cell_number(t, records);
    return CLI_OK;
}

int command_dlq_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"TOPIC", "topic", CLI_TEXT},
                                                {"PENDING", "pending", CLI_NUMBER},
                                                {"RECORDS", "records", CLI_NUMBER}};
    struct group_view v;
    bool may_share = false;
    int exit = CLI_OK, done = 0;

    CLI_TRY(share_group_connect(c));
    CLI_TRY(group_view_load(c, 0, &v));
    int failed = group_view_tell(c, &v, &exit);
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < v.count; i++) {
        struct bytes topic = BYTES_NULL, group = v.groups[i].name;
        if (v.groups[i].type != GROUP_SHARE ||
            bytes_starts_with(group, BYTES(DEAD_LETTERS_GROUP_PREFIX))) {
            continue;
        }
        int result = dead_letters_topic(c, group, &topic);
        result = result == CLI_OK && topic.len > 0 ? add_group(c, t, group, &may_share) : result;
        done += (result == CLI_OK || result == CLI_PARTLY) && topic.len > 0;
        failed += result != CLI_OK;
        exit = result != CLI_OK ? result : exit;
    }
    exit = cli_table_end_partly(t, done, failed, exit);
    if (may_share && c->format == CLI_TABLE) {
        cli_note(c,
                 "if groups share a topic, PENDING and RECORDS include each other's dead letters\n"
                 "  see a group's own with: weir dlq show GROUP");
    }
    return exit;
}

/* ---- show ---- */

struct show {
    struct cli *cli;
    struct dead_letters letters;
    struct cli_table *table; /* NULL for JSON output */
    struct record_decoder *decoder;
    struct arena record;
    int64_t count;
};

static struct bytes cell_of(struct show *s, struct bytes text)
{
    enum { CONTINUATION_MASK = 0xc0, CONTINUATION = 0x80 };
    size_t len = TABLE_TEXT_BYTES;

    if (s->cli->format != CLI_TABLE || text.len <= len) {
        return arena_copy(s->cli->arena, text);
    }
    while (len > 0 && (text.at[len] & CONTINUATION_MASK) == CONTINUATION) {
        len--;
    }
    return arena_format(s->cli->arena, "%.*s...", (int)len, (const char *)text.at);
}

static int add_row(void *context, const struct consumed *record, const struct dead_letter *letter)
{
    struct show *s = context;
    struct record_json json = {.key = record->key, .value = record->value};

    record_decoder_run(s->decoder, letter->topic, record, &json);
    cli_cell(s->table, cell_of(s, letter->topic));
    cli_cell_number(s->table, letter->partition);
    cli_cell_number(s->table, letter->offset);
    cli_cell_known(s->table, record->timestamp_ms);
    cli_cell_known(s->table, letter->delivery_count);
    cli_cell(s->table, cell_of(s, record_json_shown_key(&json)));
    cli_cell(s->table, cell_of(s, record_json_shown_value(&json)));
    cli_cell(s->table, cell_of(s, letter->message));
    s->count++;
    return CLI_OK;
}

static int print_object(void *context, const struct consumed *r, const struct dead_letter *letter)
{
    struct show *s = context;
    FILE *out = cli_out(s->cli);
    struct json_out o = json_file(out);
    bool lines = s->cli->format == CLI_JSONL;

    arena_reset(&s->record);
    struct record_json json = {.topic = s->letters.topic.name,
                               .partition = r->partition,
                               .offset = r->offset,
                               .timestamp_ms = r->timestamp_ms,
                               .key = r->key,
                               .value = r->value,
                               .headers = consumed_headers(&s->record, r),
                               .header_count = r->header_count};
    record_decoder_run(s->decoder, letter->topic, r, &json);
    json_out_text(&o, lines ? "" : s->count == 0 ? "[" : ",\n ");
    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "topic", letter->topic);
    json_out_int_member(&o, "partition", letter->partition);
    json_out_int_member(&o, "offset", letter->offset);
    if (letter->delivery_count < 0) {
        json_out_null_member(&o, "delivery_count");
    } else {
        json_out_int_member(&o, "delivery_count", letter->delivery_count);
    }
    json_out_nullable_member(&o, "reason", letter->message);
    json_out_nullable_member(&o, "history", letter->history);
    json_out_key(&o, "dead_letter");
    if (json.headers == NULL || record_json_print(out, &s->record, &json) != OK) {
        return cli_fail(s->cli, CLI_REFUSED, "out of memory for a record");
    }
    json_out_close(&o, '}');
    json_out_text(&o, lines ? "\n" : "");
    s->count++;
    return ferror(out) == 0 ? CLI_OK : CLI_REFUSED;
}

static int show_table(struct show *s, int64_t count_max)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"OFFSET", "offset", CLI_NUMBER},
                                                {"FAILED-AT", "failed_at", CLI_TIME},
                                                {"ATTEMPTS", "delivery_count", CLI_NUMBER},
                                                {"KEY", "key", CLI_TEXT},
                                                {"VALUE", "value", CLI_TEXT},
                                                {"REASON", "reason", CLI_TEXT}};
    bool bounded = count_max < 0 && s->cli->format == CLI_TABLE;

    s->table = cli_table_begin(s->cli, columns, COUNT_OF(columns));
    int exit = dead_letters_read(
        s->cli, &s->letters,
        &(struct dead_letter_visitor){add_row, NULL, s, bounded ? TABLE_ROWS : count_max});
    exit = cli_table_end_partly(s->table, (int)MIN(s->count, 1), exit != CLI_OK, exit);
    if (bounded && s->count == TABLE_ROWS) {
        cli_note(s->cli, "these are the first %d; use -n or -o jsonl for more", TABLE_ROWS);
    }
    return exit;
}

int command_dlq_show(struct cli *c)
{
    struct show s = {.cli = c};
    int64_t count_max;

    if (!cli_count(c, &count_max)) {
        return CLI_USAGE;
    }
    CLI_TRY(share_group_connect(c));
    CLI_TRY(dead_letters_open(c, c->arguments[0], &s.letters));
    CLI_TRY(record_decoder_open(c, &s.decoder));
    if (!cli_has(c, CLI_OPT_ALL)) {
        dead_letters_warn_deleted(c, &s.letters);
    }
    for (int32_t i = 0; cli_has(c, CLI_OPT_ALL) && i < s.letters.topic.partitions.len; i++) {
        s.letters.partitions[i].at = s.letters.partitions[i].start;
    }
    if (c->format != CLI_JSON && c->format != CLI_JSONL) {
        return record_decoder_close(s.decoder, show_table(&s, count_max));
    }
    arena_init(&s.record, RECORD_BYTES_MAX);
    int exit = dead_letters_read(c, &s.letters,
                                 &(struct dead_letter_visitor){print_object, NULL, &s, count_max});
    arena_deinit(&s.record);
    if (c->format == CLI_JSON) {
        (void)puts(s.count == 0 ? "[]" : "]");
    }
    return record_decoder_close(s.decoder, exit);
}

/* tools/commands/cmd_share_inflight.c: `weir share status` and `weir share inflight`: queue depths, and unfinished records.
 *
 * Both use Weir's tagged fields of DescribeShareGroupOffsets. Kafka ignores those, so status shows only its lag there.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/group_text.h"
#include "tools/admin/share_group.h"

enum { RECORDS_DEFAULT = 100, RECORDS_MAX = 10000 };

struct report {
    struct cli *cli;
    struct cli_table *table;
    int32_t records_max;
    void (*add)(struct report *r, const struct group_view_group *g, struct bytes topic,
                const struct describe_share_group_offsets_response_partition *p);
    bool for_people;
    struct bytes advice; /* the advice that was printed last */
    int done, failed, exit;
};

static void add_place(struct report *r, const struct group_view_group *g, struct bytes topic,
                      int32_t partition)
{
    cli_cell(r->table, g->name);
    cli_cell(r->table, topic);
    cli_cell_number(r->table, partition);
}

/* Prints the advice, unless it repeats the previous partition's. */
static void advise(struct report *r, const struct group_view_group *g, struct bytes advice)
{
    if (advice.len > 0 && !bytes_equal(advice, r->advice)) {
        cli_note(r->cli, "%.*s: %.*s", BYTES_ARG(g->name), BYTES_ARG(advice));
        r->advice = advice;
    }
}

static void add_depths(struct report *r, const struct group_view_group *g, struct bytes topic,
                       const struct describe_share_group_offsets_response_partition *p)
{
    add_place(r, g, topic, p->partition_index);
    cli_cell_known(r->table, p->lag);
    cli_cell_known(r->table, p->weir_ready);
    cli_cell_known(r->table, p->weir_locked);
    cli_cell_known(r->table, p->weir_waiting);
    cli_cell_known(r->table, p->weir_scheduled);
    cli_cell_known(r->table, p->weir_dead_letters_pending);
    cli_cell_known(r->table, p->weir_oldest_ready_ms);
    group_cell_text(r->table, p->weir_stopped);
    if (r->for_people) {
        advise(r, g, p->weir_advice);
    } else {
        group_cell_text(r->table, p->weir_advice);
        group_cell_text(r->table, p->weir_owner);
    }
    r->done++;
}

static void add_unknown_depths(struct report *r, const struct group_view_group *g,
                               struct bytes topic, int32_t partition)
{
    const struct describe_share_group_offsets_response_partition unknown = {
        .partition_index = partition,
        .lag = -1,
        .weir_ready = -1,
        .weir_locked = -1,
        .weir_waiting = -1,
        .weir_scheduled = -1,
        .weir_dead_letters_pending = -1,
        .weir_oldest_ready_ms = -1};

    add_depths(r, g, topic, &unknown);
}

static bool is_unavailable(enum kafka_error error)
{
    return !client_is_denial(error) && error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION &&
           error != KAFKA_UNKNOWN_TOPIC_ID;
}

static const struct group_member *member_of(const struct group_view_group *g, struct bytes id)
{
    for (int32_t i = 0; i < g->member_count; i++) {
        if (bytes_equal(g->members[i].id, id)) {
            return &g->members[i];
        }
    }
    return NULL;
}

static void add_records(struct report *r, const struct group_view_group *g, struct bytes topic,
                        const struct describe_share_group_offsets_response_partition *p)
{
    static const char *const states[] = {"ready", "locked", "waiting", "dead letter"};
    bool more = p->weir_has_more;
    int32_t rows = 0;

    if (p->weir_locked < 0 && p->start_offset >= 0) {
        r->failed++;
        r->exit = cli_fail(r->cli, CLI_REFUSED,
                           "%.*s[%d]: the broker does not report records in flight; only Weir does",
                           BYTES_ARG(topic), p->partition_index);
        return;
    }
    for (int32_t i = 0; i < p->weir_records.len; i++) {
        const struct describe_share_group_offsets_response_record_range *range =
            &p->weir_records.at[i];
        const struct group_member *m = member_of(g, range->member_id);
        int64_t offset = range->first_offset;
        for (; offset <= range->last_offset && offset < INT64_MAX && rows < r->records_max;
             offset++, rows++) {
            add_place(r, g, topic, p->partition_index);
            cli_cell_number(r->table, offset);
            cli_cell(r->table,
                     bytes_of((uint8_t)range->state < COUNT_OF(states) ? states[range->state]
                                                                       : "unknown"));
            cli_cell_number(r->table, range->delivery_count);
            cli_cell_known(r->table, range->remaining_ms);
            group_cell_text(r->table, range->member_id);
            group_cell_text(r->table, m == NULL ? BYTES_NULL : m->client_id);
            group_cell_text(r->table, m == NULL ? BYTES_NULL : m->host);
        }
        more = more || offset <= range->last_offset;
    }
    if (more) {
        cli_note(r->cli, "%.*s[%d] has more than %d unfinished records; -n shows up to %d",
                 BYTES_ARG(topic), p->partition_index, rows, RECORDS_MAX);
    }
    r->done++;
}

static void add_group(struct report *r, const struct group_view_group *g)
{
    struct cli *c = r->cli;
    struct describe_share_group_offsets_response_topics topics = {0};
    enum err e = share_group_describe(c, g->name, r->records_max, &topics);

    r->advice = BYTES_NULL;
    if (e != OK) {
        r->failed++;
        r->exit = cli_fail_err(c, e, cli_cstr(c->arena, g->name));
        return;
    }
    for (int32_t i = 0; i < topics.len; i++) {
        for (int32_t k = 0; k < topics.at[i].partitions.len; k++) {
            const struct describe_share_group_offsets_response_partition *p =
                &topics.at[i].partitions.at[k];
            if (p->error_code == KAFKA_NONE) {
                r->add(r, g, topics.at[i].topic_name, p);
                continue;
            }
            if (r->add == add_depths && is_unavailable(p->error_code)) {
                add_unknown_depths(r, g, topics.at[i].topic_name, p->partition_index);
            }
            r->failed++;
            r->exit =
                cli_fail_kafka(c,
                               arena_format(c->arena, "%.*s[%d]",
                                            BYTES_ARG(topics.at[i].topic_name), p->partition_index),
                               p->error_code, p->error_message);
        }
    }
}

static bool is_named_in_full(const struct cli *c, struct bytes group)
{
    for (int i = 0; i < c->argument_count; i++) {
        if (bytes_equal(c->arguments[i], group)) {
            return true;
        }
    }
    return false;
}

static int report(struct report *r, const struct cli_column *columns, int column_count)
{
    struct cli *c = r->cli;
    struct group_view v;

    CLI_TRY(share_group_connect(c));
    CLI_TRY(group_view_load(c, r->records_max > 0 ? GROUP_VIEW_MEMBERS : 0, &v));
    r->failed = group_view_tell(c, &v, &r->exit);
    r->table = cli_table_begin(c, columns, column_count);
    for (int32_t i = 0; i < v.count; i++) {
        const struct group_view_group *g = &v.groups[i];
        if (g->type == GROUP_SHARE && g->error == KAFKA_NONE) {
            add_group(r, g);
        } else if (g->type != GROUP_SHARE && is_named_in_full(c, g->name)) {
            r->failed++;
            r->exit = cli_fail(c, CLI_USAGE, "%.*s is not a share group; see 'weir group lag'",
                               BYTES_ARG(g->name));
        }
    }
    return cli_table_end_partly(r->table, r->done, r->failed, r->exit);
}

int command_share_status(struct cli *c)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"LAG", "lag", CLI_NUMBER},
                                                {"READY", "ready", CLI_NUMBER},
                                                {"LOCKED", "locked", CLI_NUMBER},
                                                {"WAITING", "waiting", CLI_NUMBER},
                                                {"SCHEDULED", "scheduled", CLI_NUMBER},
                                                {"TO-DLQ", "dead_letters_pending", CLI_NUMBER},
                                                {"OLDEST-READY", "oldest_ready_ms", CLI_DURATION},
                                                {"STOPPED", "stopped", CLI_TEXT},
                                                {"ADVICE", "advice", CLI_TEXT},
                                                {"OWNER", "owner", CLI_TEXT}};
    enum { COLUMNS_FOR_PROGRAMS = 2 }; /* the table format omits the last two columns */
    struct report r = {.cli = c, .add = add_depths, .for_people = c->format == CLI_TABLE};

    return report(&r, columns, (int)COUNT_OF(columns) - (r.for_people ? COLUMNS_FOR_PROGRAMS : 0));
}

int command_share_inflight(struct cli *c)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"OFFSET", "offset", CLI_NUMBER},
                                                {"STATE", "state", CLI_TEXT},
                                                {"ATTEMPTS", "delivery_count", CLI_NUMBER},
                                                {"REMAINING", "remaining_ms", CLI_DURATION},
                                                {"MEMBER", "member", CLI_TEXT},
                                                {"CLIENT", "client", CLI_TEXT},
                                                {"HOST", "host", CLI_TEXT}};
    int64_t count;

    if (!cli_number(c, CLI_OPT_COUNT, RECORDS_DEFAULT, &count)) {
        return CLI_USAGE;
    }
    if (count < 1 || count > RECORDS_MAX) {
        return cli_fail(c, CLI_USAGE, "-n: expected 1 to %d", RECORDS_MAX);
    }
    return report(&(struct report){.cli = c, .records_max = (int32_t)count, .add = add_records},
                  columns, COUNT_OF(columns));
}

/* tools/commands/cmd_group_describe.c: `weir group describe` and `weir group members`: a group whole, or who is in it.
 *
 * FORMAT   describe, for eyes: a line of summary, the members, the offsets. json and jsonl: an object for each group with
 *          both as arrays. csv and name: the offsets alone.
 *          EPOCH is the member's own; a classic group's generation is not told by the protocol.
 */
#include "tools/cli/cli_internal.h"

#include "tools/admin/group_streams.h"
#include "tools/admin/group_text.h"
#include "tools/admin/group_unknown.h"
#include "tools/records/json_file.h"

#include <stdio.h>

/* ---- offsets ---- */

static struct cli_table *offsets_begin(struct cli *c, bool with_group)
{
    static const struct cli_column columns[] = {{"GROUP", "group", CLI_TEXT},
                                                {"TOPIC", "topic", CLI_TEXT},
                                                {"PARTITION", "partition", CLI_NUMBER},
                                                {"COMMITTED", "committed", CLI_NUMBER},
                                                {"END", "end", CLI_NUMBER},
                                                {"LAG", "lag", CLI_NUMBER},
                                                {"LAG-TIME", "lag_ms", CLI_DURATION},
                                                {"METADATA", "metadata", CLI_TEXT},
                                                {"MEMBER", "member", CLI_TEXT}};
    int skip = with_group ? 0 : 1;

    return cli_table_begin(c, columns + skip, (int)COUNT_OF(columns) - skip);
}

static void offsets_add(struct cli_table *t, const struct group_view_group *g, bool with_group)
{
    for (int32_t i = 0; i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];
        if (with_group) {
            cli_cell(t, g->name);
        }
        cli_cell(t, o->topic);
        cli_cell_number(t, o->partition);
        cli_cell_known(t, o->committed);
        cli_cell_known(t, o->end);
        cli_cell_known(t, o->lag);
        cli_cell_known(t, o->lag_time_ms);
        group_cell_text(t, o->metadata);
        group_cell_text(t, o->member == NULL ? BYTES_NULL : o->member->id);
    }
}

/* ---- for eyes ---- */

static int print_summary(struct cli *c, const struct group_view_group *g)
{
    (void)printf("%.*s: %s, %.*s", BYTES_ARG(cli_plain(c->arena, g->name)),
                 group_type_name(g->type), BYTES_ARG(g->state));
    if (g->member_count >= 0) {
        (void)printf(", %d member%s", g->member_count, g->member_count == 1 ? "" : "s");
    }
    (void)printf(", coordinator %d\n", g->coordinator);
    if (g->protocol_type.len > 0) {
        (void)printf("  protocol %.*s\n", BYTES_ARG(cli_plain(c->arena, g->protocol_type)));
    }
    if (g->assignor.len > 0) {
        (void)printf("  assignor %.*s\n", BYTES_ARG(cli_plain(c->arena, g->assignor)));
    }
    if (g->epoch >= 0) {
        (void)printf("  epoch %d, assignment epoch %d\n", g->epoch, g->assignment_epoch);
    }
    if (g->streams != NULL) {
        group_streams_print_status(c, g);
    }
    return CLI_OK;
}

static int print_text(struct cli *c, const struct group_view_group *g)
{
    int exit = print_summary(c, g);

    if (g->member_count > 0) {
        struct cli_table *members = group_members_begin(c, false);
        (void)putchar('\n');
        group_members_add(c, members, g, false);
        exit = cli_table_end(members);
    }
    if (exit == CLI_OK && g->streams != NULL) {
        exit = group_streams_print_tables(c, g);
    }
    if (exit == CLI_OK && g->offset_count > 0) {
        struct cli_table *offsets = offsets_begin(c, false);
        (void)putchar('\n');
        offsets_add(offsets, g, false);
        exit = cli_table_end(offsets);
    }
    return exit;
}

/* ---- for programs ---- */

static void print_text_or_null(struct json_out *out, const char *name, struct bytes text)
{
    json_out_nullable_member(out, name, text.len == 0 ? BYTES_NULL : text);
}

static void print_number_or_null(struct json_out *out, const char *name, int64_t n)
{
    if (n < 0) {
        json_out_null_member(out, name);
    } else {
        json_out_int_member(out, name, n);
    }
}

static void print_places(struct json_out *out, const char *name, const struct group_places *p)
{
    json_out_open(out, name, '[');
    for (int32_t i = 0; i < p->len; i++) {
        json_out_open(out, NULL, '{');
        json_out_string_member(out, "topic", p->at[i].topic);
        json_out_int_member(out, "partition", p->at[i].partition);
        json_out_close(out, '}');
    }
    json_out_close(out, ']');
}

static void print_topics(struct json_out *out, const struct string_array *topics)
{
    json_out_open(out, "topics", '[');
    for (int32_t i = 0; i < topics->len; i++) {
        json_out_string_member(out, NULL, topics->at[i]);
    }
    json_out_close(out, ']');
}

static void print_member(struct json_out *out, const struct group_view_group *g, int32_t at)
{
    const struct group_member *m = &g->members[at];

    json_out_open(out, NULL, '{');
    json_out_string_member(out, "member", m->id);
    print_text_or_null(out, "instance", m->instance);
    print_text_or_null(out, "client", m->client_id);
    print_text_or_null(out, "host", m->host);
    print_number_or_null(out, "epoch", m->epoch);
    print_topics(out, &m->topics);
    print_text_or_null(out, "pattern", m->pattern);
    print_places(out, "partitions", &m->assigned);
    if (m->has_target) {
        print_places(out, "target", &m->target);
    } else {
        json_out_null_member(out, "target");
    }
    if (g->streams != NULL) {
        group_streams_print_member_json(out, g, at);
    }
    json_out_close(out, '}');
}

static void print_offset(struct json_out *out, const struct group_offset *o)
{
    json_out_open(out, NULL, '{');
    json_out_string_member(out, "topic", o->topic);
    json_out_int_member(out, "partition", o->partition);
    print_number_or_null(out, "committed", o->committed);
    print_number_or_null(out, "end", o->end);
    print_number_or_null(out, "lag", o->lag);
    print_number_or_null(out, "lag_ms", o->lag_time_ms);
    print_text_or_null(out, "metadata", o->metadata);
    print_text_or_null(out, "member", o->member == NULL ? BYTES_NULL : o->member->id);
    json_out_close(out, '}');
}

static void print_object(struct json_out *out, const struct group_view_group *g)
{
    json_out_open(out, NULL, '{');
    json_out_string_member(out, "group", g->name);
    json_out_string_member(out, "type", bytes_of(group_type_name(g->type)));
    print_text_or_null(out, "state", g->state);
    print_text_or_null(out, "protocol", g->protocol_type);
    print_text_or_null(out, "assignor", g->assignor);
    print_number_or_null(out, "coordinator", g->coordinator);
    print_number_or_null(out, "epoch", g->epoch);
    print_number_or_null(out, "assignment_epoch", g->assignment_epoch);
    print_number_or_null(out, "lag", group_lag(g));
    print_number_or_null(out, "lag_ms", group_lag_time_ms(g));
    if (g->streams != NULL) {
        group_streams_print_json(out, g);
    }
    json_out_open(out, "members", '[');
    for (int32_t i = 0; i < g->member_count; i++) {
        print_member(out, g, i);
    }
    json_out_close(out, ']');
    json_out_open(out, "offsets", '[');
    for (int32_t i = 0; i < g->offset_count; i++) {
        print_offset(out, &g->offsets[i]);
    }
    json_out_close(out, ']');
    json_out_close(out, '}');
}

/* ---- the commands ---- */

static int print_all(struct cli *c, const struct group_view *v)
{
    int exit = CLI_OK;

    for (int32_t i = 0; i < v->count && exit == CLI_OK; i++) {
        if (c->format == CLI_JSON || c->format == CLI_JSONL) {
            (void)fputs(c->format == CLI_JSONL ? "" : i == 0 ? "[" : ",\n ", cli_out(c));
            struct json_out out = json_file(cli_out(c));
            print_object(&out, &v->groups[i]);
            (void)fputs(c->format == CLI_JSONL ? "\n" : "", cli_out(c));
        } else {
            (void)fputs(i == 0 ? "" : "\n", stdout);
            exit = print_text(c, &v->groups[i]);
        }
    }
    if (c->format == CLI_JSON) {
        (void)puts(v->count == 0 ? "[]" : "]");
    }
    return exit;
}

static int print_names(struct cli *c, const struct group_view *v)
{
    for (int32_t i = 0; c->format == CLI_NAME && i < v->count; i++) {
        (void)fwrite(v->groups[i].name.at, 1, v->groups[i].name.len, stdout);
        (void)putchar('\n');
    }
    if (c->format == CLI_NAME) {
        return CLI_OK;
    }
    struct cli_table *t = offsets_begin(c, true);
    for (int32_t i = 0; i < v->count; i++) {
        offsets_add(t, &v->groups[i], true);
    }
    return cli_table_end(t);
}

int command_group_describe(struct cli *c)
{
    struct group_view v;
    int exit = cli_connect(c), end;

    exit = exit == CLI_OK
               ? group_view_load(c, GROUP_VIEW_EMPTY | GROUP_VIEW_OFFSETS | GROUP_VIEW_TIMES, &v)
               : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    int failed = group_view_tell(c, &v, &exit);
    if (v.count == 0 && failed > 0) {
        return exit;
    }
    end = c->format == CLI_CSV || c->format == CLI_NAME ? print_names(c, &v) : print_all(c, &v);
    if (c->format != CLI_NAME) {
        failed += group_report_unmeasured(c, v.groups, v.count);
        (void)group_report_untimed(c, v.groups, v.count);
    }
    return end == CLI_OK && failed > 0 ? CLI_PARTLY : end;
}

int command_group_members(struct cli *c)
{
    struct group_view v;
    int exit = cli_connect(c);

    exit = exit == CLI_OK ? group_view_load(c, GROUP_VIEW_MEMBERS, &v) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    int failed = group_view_tell(c, &v, &exit);
    bool with_group = c->format != CLI_NAME && (v.count > 1 || c->format != CLI_TABLE);
    struct cli_table *t = group_members_begin(c, with_group);
    for (int32_t i = 0; i < v.count; i++) {
        group_members_add(c, t, &v.groups[i], with_group);
    }
    return cli_table_end_partly(t, v.count, failed, exit);
}

/* tools/commands/cmd_schema_diff.c: `weir schema diff`.
 *
 * The verdicts are computed here, whatever the subject's level is.
 */
#include "tools/cli/cli_internal.h"

#include "tools/commands/schema_command.h"
#include "tools/registry/line_diff.h"
#include "tools/registry/schema_verdict.h"

enum { CONTEXT_LINES = 3 };

struct side {
    int32_t version;   /* 0 for a file */
    struct bytes path; /* null for a version */
    const struct schema *schema;
    struct bytes text;
};

struct comparison {
    struct side from, to;
    struct line_diff diff;
    struct schema_problems backward, forward;
};

static struct side side_of(struct bytes argument)
{
    struct side side = {0};

    side.path = schema_version_parse(argument, &side.version) ? BYTES_NULL : argument;
    return side;
}

static int choose_sides(struct cli *c, struct registry_client *r, struct comparison *m)
{
    const struct side latest = {.version = -1};
    struct version_list versions;

    if (c->argument_count > 1) {
        struct side first = side_of(c->arguments[1]);
        bool is_one_file = c->argument_count == 2 && first.path.at != NULL;

        m->from = is_one_file ? latest : first;
        m->to = c->argument_count > 2 ? side_of(c->arguments[2]) : is_one_file ? first : latest;
        return CLI_OK;
    }
    CLI_TRY(
        registry_check(r, schema_fetch_numbers(r, c->arena, c->arguments[0], false, &versions)));
    if (versions.count < 2) {
        return cli_fail(c, CLI_NOT_FOUND, "subject %.*s %s", BYTES_ARG(c->arguments[0]),
                        versions.count == 0
                            ? "does not exist"
                            : "has only one version; name a file to compare it with");
    }
    m->from.version = versions.at[versions.count - 2];
    m->to.version = versions.at[versions.count - 1];
    return CLI_OK;
}

static int load_side(struct cli *c, struct registry_client *r, struct side *side)
{
    if (side->path.at != NULL) {
        struct schema_files files = {.cli = c, .registry = r};
        int exit = schema_files_load(&files, c->arguments[0], side->path);

        if (exit != CLI_OK) {
            return exit == CLI_CHECK ? CLI_REFUSED : exit;
        }
        side->schema = files.root->schema;
    } else {
        const struct schema_link wanted = {.subject = c->arguments[0], .version = side->version};
        struct registry_version v;

        CLI_TRY(
            registry_check(r, schema_fetch_version(r, c->arena, &wanted, side->version > 0, &v)));
        CLI_TRY(registry_check(r, schema_fetch_parse(r, c->arena, &v, &side->schema)));
        side->version = v.version;
    }
    side->text = schema_indented(c->arena, side->schema);
    return side->text.at != NULL
               ? CLI_OK
               : cli_fail(c, CLI_REFUSED, "cannot print the schema: %s", err_reason());
}

/* ---- human-readable output ---- */

static void print_side(const struct cli *c, const char *mark, const struct side *side)
{
    if (side->path.at != NULL) {
        (void)printf("%s %.*s\n", mark, BYTES_ARG(cli_plain(c->arena, side->path)));
    } else {
        (void)printf("%s %.*s version %d\n", mark, BYTES_ARG(cli_plain(c->arena, c->arguments[0])),
                     side->version);
    }
}

static bool is_near_change(const struct line_diff *diff, int32_t index)
{
    for (int32_t i = MAX(index - CONTEXT_LINES, 0); i <= index + CONTEXT_LINES && i < diff->count;
         i++) {
        if (diff->lines[i].change != ' ') {
            return true;
        }
    }
    return false;
}

static void print_verdict(const struct cli *c, const char *question,
                          const struct schema_problems *problems)
{
    (void)printf("%s: %s\n", question, problems->count == 0 ? "yes" : "no");
    for (int32_t i = 0; i < problems->count; i++) {
        (void)printf("  %.*s\n", BYTES_ARG(cli_plain(c->arena, problems->texts[i])));
    }
}

static void print_text(const struct cli *c, const struct comparison *m)
{
    int32_t line = 1;

    print_side(c, "---", &m->from);
    print_side(c, "+++", &m->to);
    for (int32_t i = 0; i < m->diff.count; line += m->diff.lines[i++].change != '-') {
        if (!is_near_change(&m->diff, i)) {
            continue;
        }
        if (i > 0 && !is_near_change(&m->diff, i - 1)) {
            (void)printf("@@ line %d @@\n", line);
        }
        (void)putchar(m->diff.lines[i].change);
        schema_print_text(stdout, m->diff.lines[i].text);
        (void)putchar('\n');
    }
    (void)puts(m->diff.has_changes ? "" : "No differences.\n");
    print_verdict(c, "Backward compatible (the new schema reads old data)", &m->backward);
    print_verdict(c, "Forward compatible (the old schema reads new data)", &m->forward);
}

/* ---- machine-readable output ---- */

static struct bytes lines_json(struct arena *arena, const struct line_diff *diff)
{
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '[');
    for (int32_t i = 0; i < diff->count; i++) {
        json_out_open(o, NULL, '{');
        json_out_string_member(o, "change", bytes_of((char[]){diff->lines[i].change, 0}));
        json_out_string_member(o, "text", diff->lines[i].text);
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
    return registry_json_end(&json, arena);
}

static int print_row(struct cli *c, const struct comparison *m)
{
    static const struct cli_column columns[] = {
        {"SUBJECT", "subject", CLI_TEXT},
        {"FROM", "from", CLI_NUMBER},
        {"TO", "to", CLI_NUMBER},
        {"BACKWARD", "backward", CLI_BOOLEAN},
        {"FORWARD", "forward", CLI_BOOLEAN},
        {"BACKWARD-PROBLEMS", "backward_problems", CLI_DOCUMENT},
        {"FORWARD-PROBLEMS", "forward_problems", CLI_DOCUMENT},
        {"LINES", "lines", CLI_DOCUMENT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    schema_subject_cell(c, t, c->arguments[0]);
    cli_cell(t, m->from.version > 0 ? arena_format(c->arena, "%d", m->from.version) : BYTES_NULL);
    cli_cell(t, m->to.version > 0 ? arena_format(c->arena, "%d", m->to.version) : BYTES_NULL);
    cli_cell(t, m->backward.count == 0 ? BYTES("true") : BYTES("false"));
    cli_cell(t, m->forward.count == 0 ? BYTES("true") : BYTES("false"));
    cli_cell(t, schema_problems_json(c->arena, &m->backward));
    cli_cell(t, schema_problems_json(c->arena, &m->forward));
    cli_cell(t, lines_json(c->arena, &m->diff));
    return cli_table_end(t);
}

static int compare(struct cli *c, struct comparison *m)
{
    struct schema_comparison direction = {
        .reader = m->to.schema, .writer = m->from.schema, .reader_is_newer = true};

    CLI_TRY(schema_verdict_compare(c, &direction, BYTES(""), &m->backward));
    direction = (struct schema_comparison){.reader = m->from.schema, .writer = m->to.schema};
    CLI_TRY(schema_verdict_compare(c, &direction, BYTES(""), &m->forward));
    if (line_diff_make(c->arena, m->from.text, m->to.text, &m->diff) != OK) {
        return cli_fail(c, CLI_REFUSED, "%s", err_reason());
    }
    return CLI_OK;
}

static int diff(struct cli *c, struct registry_client *r)
{
    struct comparison m = {0};

    CLI_TRY(choose_sides(c, r, &m));
    CLI_TRY(load_side(c, r, &m.from));
    CLI_TRY(load_side(c, r, &m.to));
    CLI_TRY(compare(c, &m));
    if (!schema_prints_text(c)) {
        return print_row(c, &m);
    }
    print_text(c, &m);
    return CLI_OK;
}

int command_schema_diff(struct cli *c)
{
    return schema_command_run(c, diff);
}

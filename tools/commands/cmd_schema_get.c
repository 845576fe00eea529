/* tools/commands/cmd_schema_get.c: `weir schema get`.
 *
 * For people it prints only the schema, so the output can be saved as a file.
 */
#include "tools/cli/cli_internal.h"

#include "tools/commands/schema_command.h"

static int fetch_by_id(struct cli *c, struct registry_client *r, struct registry_version *out)
{
    struct bytes text = cli_value(c, CLI_OPT_ID),
                 subject = c->argument_count > 0 ? c->arguments[0] : BYTES("");
    struct bytes encoded = registry_escape(c->arena, subject);
    struct registry_call call = {.method = "GET"};
    int64_t id = -1;

    if (c->argument_count > 1) {
        return cli_fail(c, CLI_USAGE, "give either --id or a version");
    }
    if (text.len == UUID_DASHED_BYTES) {
        call.target = registry_target(c->arena, "/schemas/guids/", text, "");
    } else if (bytes_to_i64(text, &id) == OK && id >= 0 && id <= INT32_MAX) {
        call.target = arena_format(c->arena, "/schemas/ids/%d%s%.*s", (int)id,
                                   subject.len > 0 ? "?subject=" : "", BYTES_ARG(encoded));
    } else {
        return cli_fail(c, CLI_USAGE, "--id %.*s: expected a schema id or a GUID", BYTES_ARG(text));
    }
    CLI_TRY(
        registry_ask(r, c->arena, &call, arena_format(c->arena, "schema %.*s", BYTES_ARG(text))));
    CLI_TRY(registry_check(r, registry_version_read(c->arena, call.json, out)));

    out->id = id >= 0 ? (int32_t)id : out->id;
    out->subject = out->subject.len > 0 || subject.len == 0 ? out->subject : subject;
    return CLI_OK;
}

static int fetch_by_subject(struct cli *c, struct registry_client *r, struct registry_version *out)
{
    struct schema_link wanted;

    CLI_TRY(schema_arguments(c, &wanted));
    wanted.version = wanted.version == 0 ? -1 : wanted.version;
    return registry_check(
        r, schema_fetch_version(r, c->arena, &wanted, cli_has(c, CLI_OPT_DELETED), out));
}

static void number_cell(struct cli_table *t, int32_t number, bool is_known)
{
    if (is_known) {
        cli_cell_number(t, number);
    } else {
        cli_cell_none(t);
    }
}

static int print_row(struct cli *c, const struct registry_version *v, struct bytes indented)
{
    static const struct cli_column columns[] = {{"SUBJECT", "subject", CLI_TEXT},
                                                {"VERSION", "version", CLI_NUMBER},
                                                {"ID", "id", CLI_NUMBER},
                                                {"GUID", "guid", CLI_TEXT},
                                                {"TYPE", "type", CLI_TEXT},
                                                {"REFERENCES", "references", CLI_DOCUMENT},
                                                {"METADATA", "metadata", CLI_DOCUMENT},
                                                {"RULE-SET", "rule_set", CLI_DOCUMENT},
                                                {"SCHEMA", "schema", CLI_TEXT},
                                                {"INDENTED", "indented", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    schema_subject_cell(c, t, v->subject);
    number_cell(t, v->version, v->version > 0);
    number_cell(t, v->id, v->id >= 0);
    cli_cell(t, v->guid);
    cli_cell(t, v->type);
    cli_cell(t, registry_links_json(c->arena, v));
    cli_cell(t, v->metadata);
    cli_cell(t, v->rule_set);
    cli_cell(t, v->text);
    cli_cell(t, indented);
    return cli_table_end(t);
}

static int get(struct cli *c, struct registry_client *r)
{
    struct registry_version v = {.id = -1};
    const struct schema *schema = NULL;

    CLI_TRY(cli_has(c, CLI_OPT_ID) ? fetch_by_id(c, r, &v) : fetch_by_subject(c, r, &v));
    struct bytes text = schema_fetch_parse(r, c->arena, &v, &schema) == OK
                            ? schema_indented(c->arena, schema)
                            : BYTES_NULL;
    if (text.at == NULL) {
        cli_note(c, "warning: the schema is shown as it is stored: %s", err_reason());
        text = v.text;
    }
    if (!schema_prints_text(c)) {
        return print_row(c, &v, text);
    }
    schema_print_text(stdout, bytes_trim(text));
    (void)putchar('\n');
    return CLI_OK;
}

int command_schema_get(struct cli *c)
{
    if (c->argument_count == 0 && !cli_has(c, CLI_OPT_ID)) {
        return cli_fail(c, CLI_USAGE,
                        "name a subject, or give --id; 'weir schema list' shows the subjects");
    }
    return schema_command_run(c, get);
}

/* tools/commands/cmd_schema_config.c: `weir schema config`.
 *
 * It applies the changes, and then shows what the registry reports.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/registry/client/registry_contents.h"
#include "tools/commands/schema_command.h"
#include "tools/registry/schema_verdict.h"

#include <ctype.h>

struct setting {
    const char *name; /* for --unset, and the member in a PUT request */
    enum cli_option option;
    const char *route, *query, *member;
    const char *values; /* the allowed values, each surrounded by spaces */
};

/* Without `force`, entering IMPORT mode fails if there are subjects, and erases the soft-deleted ones. */
static const struct setting settings[] = {
    {"compatibility", CLI_OPT_COMPATIBILITY, "/config/", "", "compatibilityLevel",
     " NONE BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE "},
    {"mode", CLI_OPT_MODE, "/mode/", "?force=true", "mode",
     " READWRITE READONLY READONLY_OVERRIDE IMPORT "}};

enum { LEVEL, MODE };

struct change {
    struct bytes value; /* null: not set */
    bool is_unset;
};

static int read_change(const struct cli *c, const struct setting *s, struct change *out)
{
    struct bytes text = cli_value(c, s->option), name;
    char *word = ARENA_ARRAY(c->arena, char, text.len + sizeof("  "));

    for (int n = 0; cli_value_at(c, CLI_OPT_UNSET, n, &name); n++) {
        out->is_unset |= bytes_equal(name, bytes_of(s->name));
        if (!bytes_equal(name, bytes_of(settings[LEVEL].name)) &&
            !bytes_equal(name, bytes_of(settings[MODE].name))) {
            return cli_fail(c, CLI_USAGE, "--unset %.*s: use compatibility or mode",
                            BYTES_ARG(name));
        }
    }
    if (text.at == NULL || word == NULL) {
        return CLI_OK;
    }
    word[0] = word[text.len + 1] = ' ';
    for (size_t i = 0; i < text.len; i++) {
        word[i + 1] = (char)(isalpha(text.at[i]) ? toupper(text.at[i]) : '_');
    }
    if (strstr(s->values, word) == NULL) {
        return cli_fail(c, CLI_USAGE, "--%s %.*s: use one of%.*s", s->name, BYTES_ARG(text),
                        (int)strlen(s->values) - 1, s->values);
    }
    out->value = bytes_slice(bytes_of(word), 1, text.len);
    return out->is_unset
               ? cli_fail(c, CLI_USAGE, "give either --%s or --unset %s", s->name, s->name)
               : CLI_OK;
}

static int apply(struct cli *c, struct registry_client *r, struct bytes subject,
                 const struct setting *s, struct change change)
{
    if (change.is_unset && subject.len == 0 && s == &settings[MODE]) {
        change = (struct change){
            .value = BYTES("READWRITE")}; /* the API cannot delete the global mode */
    }
    struct registry_call call = {
        .method = change.is_unset ? "DELETE" : "PUT",
        .target = registry_target(c->arena, s->route, subject, change.is_unset ? "" : s->query)};

    if (change.value.at != NULL) {
        call.body = registry_json_object(c->arena, s->name, change.value);
    } else if (!change.is_unset) {
        return CLI_OK;
    }
    CLI_TRY(registry_check(r, registry_send(r, c->arena, &call)));
    return call.status == REGISTRY_OK || (change.is_unset && schema_fetch_is_absent(&call))
               ? CLI_OK
               : registry_fail_reply(r, &call,
                                     arena_format(c->arena, "cannot change the %s", s->name));
}

static int show(struct cli *c, struct registry_client *r, struct bytes subject)
{
    static const struct cli_column columns[] = {{"SUBJECT", "subject", CLI_TEXT},
                                                {"COMPATIBILITY", "compatibility", CLI_TEXT},
                                                {"FROM", "compatibility_from", CLI_TEXT},
                                                {"MODE", "mode", CLI_TEXT},
                                                {"FROM", "mode_from", CLI_TEXT}};
    struct schema_setting found[COUNT_OF(settings)];

    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        CLI_TRY(schema_setting_fetch(c, r, settings[i].route, subject, &found[i]));
    }
    if (found[LEVEL].json == NULL) {
        return cli_fail(c, CLI_NOT_FOUND, "%s has no such settings; check its URL and the subject",
                        registry_name(r));
    }
    bool is_global = subject.len == 0 || bytes_equal(subject, REGISTRY_GLOBAL_CONTEXT);
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    schema_subject_cell(c, t, subject.len > 0 ? subject : BYTES_NULL);
    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        struct bytes value = json_tree_string(json_tree_get(found[i].json, settings[i].member));

        cli_cell(t, value);
        cli_cell(t, value.at == NULL                ? BYTES_NULL
                    : found[i].is_own && !is_global ? BYTES("subject")
                                                    : BYTES("default"));
    }
    return cli_table_end(t);
}

static int configure(struct cli *c, struct registry_client *r)
{
    struct bytes subject = c->argument_count > 0 ? c->arguments[0] : BYTES("");
    struct change changes[COUNT_OF(settings)] = {0};

    CLI_TRY(read_change(c, &settings[LEVEL], &changes[LEVEL]));
    CLI_TRY(read_change(c, &settings[MODE], &changes[MODE]));
    /* The compatibility level cannot be changed in a read-only mode. So change the level before entering such a
     * mode, and after leaving it. */
    size_t first = bytes_starts_with(changes[MODE].value, BYTES("READONLY")) ? LEVEL : MODE;
    CLI_TRY(apply(c, r, subject, &settings[first], changes[first]));
    CLI_TRY(apply(c, r, subject, &settings[1 - first], changes[1 - first]));
    return show(c, r, subject);
}

int command_schema_config(struct cli *c)
{
    return schema_command_run(c, configure);
}

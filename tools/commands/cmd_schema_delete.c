/* tools/commands/cmd_schema_delete.c: `weir schema delete`.
 *
 * The API deletes permanently only what is soft-deleted already, so --permanent sends two requests.
 */
#include "tools/cli/cli_internal.h"

#include "tools/commands/schema_command.h"

/* Narrows the list to the wanted version, if one is named. */
static enum err find_versions(struct cli *c, struct registry_client *r, struct schema_link *wanted,
                              struct version_list *out)
{
    bool is_permanent = cli_has(c, CLI_OPT_PERMANENT);

    /* "latest" never means a deleted version. */
    TRY(schema_fetch_numbers(r, c->arena, wanted->subject, is_permanent && wanted->version >= 0,
                             out));
    if (wanted->version == 0 || out->count == 0) {
        return OK;
    }
    wanted->version = wanted->version < 0 ? out->at[out->count - 1] : wanted->version;
    out->count = version_list_has(out, wanted->version);
    out->at[0] = wanted->version;
    return OK;
}

/* "Not found" counts as success: the request may have been repeated. */
static int send_delete(struct cli *c, struct registry_client *r, const struct schema_link *wanted,
                       const char *query)
{
    enum { SUBJECT_NOT_SOFT_DELETED = 40405, VERSION_NOT_SOFT_DELETED = 40407 };
    struct registry_call call = {
        .method = "DELETE",
        .target = wanted->version > 0
                      ? registry_version_target(c->arena, wanted->subject, wanted->version, query)
                      : registry_target(c->arena, "/subjects/", wanted->subject, query)};

    CLI_TRY(registry_check(r, registry_send(r, c->arena, &call)));
    bool is_gone = schema_fetch_is_absent(&call) && call.error_code != SUBJECT_NOT_SOFT_DELETED &&
                   call.error_code != VERSION_NOT_SOFT_DELETED;
    return call.status == REGISTRY_OK || is_gone ? CLI_OK
                                                 : registry_fail_reply(r, &call, wanted->subject);
}

static int confirm_and_delete(struct cli *c, struct registry_client *r,
                              const struct schema_link *wanted, int32_t count)
{
    bool is_permanent = cli_has(c, CLI_OPT_PERMANENT);
    struct bytes subject = cli_plain(c->arena, wanted->subject);
    struct bytes what =
        wanted->version > 0
            ? arena_format(c->arena, "version %d of %.*s", wanted->version, BYTES_ARG(subject))
            : arena_format(c->arena, "%.*s with its %d version%s", BYTES_ARG(subject), count,
                           count == 1 ? "" : "s");
    const char *how =
        is_permanent ? " permanently, so that its records can no longer be decoded" : "";
    struct bytes question = arena_format(c->arena, "Delete %.*s%s", BYTES_ARG(what), how);

    CLI_TRY(cli_confirm(c, cli_cstr(c->arena, question)));
    CLI_TRY(send_delete(c, r, wanted, ""));
    return is_permanent ? send_delete(c, r, wanted, "?permanent=true") : CLI_OK;
}

static int delete_versions(struct cli *c, struct registry_client *r)
{
    static const struct cli_column columns[] = {{"SUBJECT", "subject", CLI_TEXT},
                                                {"VERSION", "version", CLI_NUMBER},
                                                {"DELETED", "deleted", CLI_TEXT}};
    struct schema_link wanted;
    struct version_list versions = {0};

    CLI_TRY(schema_arguments(c, &wanted));
    CLI_TRY(registry_check(r, find_versions(c, r, &wanted, &versions)));
    if (versions.count == 0 && !cli_has(c, CLI_OPT_IF_EXISTS)) {
        return cli_fail(c, CLI_NOT_FOUND, "%s %.*s does not exist%s",
                        wanted.version > 0 ? "this version of" : "subject",
                        BYTES_ARG(wanted.subject),
                        cli_has(c, CLI_OPT_PERMANENT) ? "" : ", or is soft-deleted already");
    }
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        (void)fputs("dry run: nothing was deleted\n", cli_err(c));
    } else if (versions.count > 0) {
        CLI_TRY(confirm_and_delete(c, r, &wanted, versions.count));
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < versions.count; i++) {
        schema_subject_cell(c, t, wanted.subject);
        cli_cell_number(t, versions.at[i]);
        cli_cell(t, cli_has(c, CLI_OPT_PERMANENT) ? BYTES("permanent") : BYTES("soft"));
    }
    return cli_table_end(t);
}

int command_schema_delete(struct cli *c)
{
    return schema_command_run(c, delete_versions);
}

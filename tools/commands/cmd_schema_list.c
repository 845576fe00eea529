/* tools/commands/cmd_schema_list.c: `weir schema list`.
 *
 * The subjects are listed first, then their version numbers if those are needed, and then each row's version is fetched. The HTTP
 * API fetches only the rows of its page.
 */
#include "tools/cli/cli_internal.h"

#include "base/array.h"
#include "base/mem.h"
#include "tools/cli/cli_page.h"
#include "tools/cli/cli_pattern.h"
#include "tools/commands/schema_command.h"

enum { ROWS_MAX = 20 * 1000 * 1000 };

struct row {
    struct bytes subject;
    int32_t version; /* -1: the latest */
    bool is_deleted;
};

struct listing {
    struct cli *cli;
    struct registry_client *registry;
    struct subject_list subjects;
    struct version_list *live, *all; /* one list per subject, without and with deleted versions */
    bool reads_deleted;              /* the current batch fills `all` instead of `live` */
    ARRAY_OF(struct row) rows;
    size_t first_row;
    struct cli_table *table;
};

static bool matches(const struct cli *c, struct bytes subject, struct bytes pattern)
{
    return bytes_equal(subject, pattern) || (c->embedding == NULL && cli_is_glob(pattern) &&
                                             cli_glob_matches(c->arena, pattern, subject));
}

/* A name without wildcards must exist. */
static int select_subjects(struct listing *l)
{
    const struct cli *c = l->cli;
    const struct cli_page *page = cli_page_of(c);
    bool is_found[CLI_ARGUMENTS_MAX] = {false};
    size_t kept = 0;

    for (size_t i = 0; i < l->subjects.count; i++) {
        bool is_wanted = c->argument_count == 0;

        for (int n = 0; n < c->argument_count; n++) {
            bool is_match = matches(c, l->subjects.at[i], c->arguments[n]);
            is_found[n] |= is_match;
            is_wanted |= is_match;
        }
        if (is_wanted && (page == NULL || cli_text_contains(l->subjects.at[i], page->search))) {
            l->subjects.at[kept++] = l->subjects.at[i];
        }
    }
    l->subjects.count = kept;
    for (int n = 0; n < c->argument_count; n++) {
        if (!is_found[n] && (c->embedding != NULL || !cli_is_glob(c->arguments[n]))) {
            return cli_fail(c, CLI_NOT_FOUND, "subject %.*s does not exist",
                            BYTES_ARG(c->arguments[n]));
        }
    }
    return CLI_OK;
}

static enum err prepare_numbers(void *context, size_t index, struct arena *arena,
                                struct registry_call *call)
{
    const struct listing *l = context;

    schema_fetch_numbers_call(arena, l->subjects.at[index], l->reads_deleted, call);
    return OK;
}

static enum err take_numbers(void *context, size_t index, const struct registry_call *call)
{
    const struct listing *l = context;

    return schema_fetch_numbers_take(l->registry, l->cli->arena, call,
                                     l->reads_deleted ? &l->all[index] : &l->live[index]);
}

static enum err add_row(struct listing *l, struct row row)
{
    struct row *added = ARRAY_ADD(ARRAY_HEAP, &l->rows);

    if (added == NULL) {
        return fail(ERR_NOMEM, "out of memory for the list");
    }
    *added = row;
    return OK;
}

static enum err choose_rows(struct listing *l)
{
    const struct registry_batch numbers = {
        .count = l->subjects.count, .context = l, .prepare = prepare_numbers, .take = take_numbers};
    bool with_all = cli_has(l->cli, CLI_OPT_ALL), with_deleted = cli_has(l->cli, CLI_OPT_DELETED);

    l->live = ARENA_ARRAY(l->cli->arena, struct version_list, l->subjects.count);
    l->all =
        with_deleted ? ARENA_ARRAY(l->cli->arena, struct version_list, l->subjects.count) : l->live;
    if (l->live == NULL || l->all == NULL) {
        return fail(ERR_NOMEM, "out of memory for the list");
    }
    l->reads_deleted = true;
    TRY(with_deleted ? registry_send_batch(l->registry, &numbers) : OK);
    l->reads_deleted = false;
    TRY(with_deleted || with_all ? registry_send_batch(l->registry, &numbers) : OK);
    for (size_t i = 0; i < l->subjects.count; i++) {
        const struct version_list *all = &l->all[i];

        if (!with_all && (!with_deleted || l->live[i].count > 0)) {
            TRY(add_row(l, (struct row){l->subjects.at[i], -1, false}));
            continue;
        }
        for (int32_t n = with_all ? 0 : MAX(all->count - 1, 0); n < all->count; n++) {
            TRY(add_row(l, (struct row){l->subjects.at[i], all->at[n],
                                        !version_list_has(&l->live[i], all->at[n])}));
        }
    }
    return OK;
}

static struct row row_at(const struct listing *l, size_t index)
{
    return l->rows.at[l->first_row + index];
}

static enum err prepare_row(void *context, size_t index, struct arena *arena,
                            struct registry_call *call)
{
    struct row row = row_at(context, index);

    call->method = "GET";
    call->target = registry_version_target(arena, row.subject, row.version,
                                           row.is_deleted ? "?deleted=true" : "");
    return OK;
}

static enum err take_row(void *context, size_t index, const struct registry_call *call)
{
    const struct listing *l = context;
    struct row row = row_at(l, index);
    struct bytes type = json_tree_string(json_tree_get(call->json, "schemaType"));
    int32_t version, id;

    if (schema_fetch_is_absent(call)) {
        return OK; /* deleted a moment ago */
    }
    TRY(registry_expect_ok(l->registry, call, row.subject));
    if (!registry_json_number(json_tree_get(call->json, "version"), 1, &version) ||
        !registry_json_number(json_tree_get(call->json, "id"), 0, &id)) {
        return fail(ERR_MALFORMED, "%.*s: the reply has no version or no id",
                    BYTES_ARG(row.subject));
    }
    schema_subject_cell(l->cli, l->table, row.subject);
    cli_cell_number(l->table, version);
    cli_cell_number(l->table, id);
    cli_cell(l->table, type.len > 0 ? type : BYTES("AVRO"));
    if (!schema_prints_text(l->cli) || cli_has(l->cli, CLI_OPT_DELETED)) {
        cli_cell(l->table, row.is_deleted ? BYTES("true") : BYTES("false"));
    }
    return OK;
}

static int print_rows(struct listing *l)
{
    static const struct cli_column columns[] = {{"SUBJECT", "subject", CLI_TEXT},
                                                {"VERSION", "version", CLI_NUMBER},
                                                {"ID", "id", CLI_NUMBER},
                                                {"TYPE", "type", CLI_TEXT},
                                                {"DELETED", "deleted", CLI_BOOLEAN}};
    struct cli *c = l->cli;
    struct cli_page *page = cli_page_of(c);
    bool is_in_order =
        page != NULL && (page->sort.len == 0 || bytes_equal(page->sort, BYTES("subject")));
    struct cli_page_range range = cli_page_cut(is_in_order ? page : NULL, l->rows.len);

    l->first_row = (size_t)range.first;
    l->table = cli_table_begin(c, columns,
                               (int)COUNT_OF(columns) -
                                   (schema_prints_text(c) && !cli_has(c, CLI_OPT_DELETED)));
    enum err e = registry_send_batch(
        l->registry,
        &(struct registry_batch){
            .count = (size_t)range.count, .context = l, .prepare = prepare_row, .take = take_row});
    if (e != OK) {
        (void)cli_table_drop(l->table);
        return registry_fail_err(l->registry, e);
    }
    return cli_table_end(l->table);
}

static int list(struct cli *c, struct registry_client *r)
{
    struct listing l = {.cli = c, .registry = r, .rows.max = ROWS_MAX};
    bool is_one_name =
        c->argument_count == 1 && (c->embedding != NULL || !cli_is_glob(c->arguments[0]));
    enum err e = schema_fetch_subjects(r, c->arena, is_one_name ? c->arguments[0] : BYTES(""),
                                       cli_has(c, CLI_OPT_DELETED), &l.subjects);

    CLI_TRY(registry_check(r, e));
    CLI_TRY(select_subjects(&l));
    e = choose_rows(&l);
    const int exit = e == OK ? print_rows(&l) : registry_fail_err(r, e);
    mem_free(l.rows.at);
    return exit;
}

int command_schema_list(struct cli *c)
{
    return schema_command_run(c, list);
}

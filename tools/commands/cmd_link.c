/* tools/commands/cmd_link.c: `weir link pause`, `resume` and `delete`.
 *
 * Pausing a link is one flag of the link. Resuming it also resumes its topics, so that one command undoes any pause.
 */
#include "tools/cli/cli_internal.h"

#include "schema/delete_link.h"
#include "tools/links/expiring_jobs.h"
#include "tools/links/link_view.h"
#include "tools/links/rewind.h"
#include "tools/links/uncommitted_groups.h"
#include "tools/links/unset_offsets.h"

static struct cli_table *begin_results(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"LINK", "link", CLI_TEXT}, {"TOPIC", "topic", CLI_TEXT}, {"RESULT", "result", CLI_TEXT}};

    return cli_table_begin(c, columns, COUNT_OF(columns));
}

static int print_link_result(struct cli *c, const char *result)
{
    struct cli_table *t = begin_results(c);

    cli_cell(t, c->arguments[0]);
    cli_cell_none(t);
    cli_cell(t, bytes_of(result));
    return cli_table_end(t);
}

static int set_paused(struct cli *c, bool paused)
{
    struct alter_link_request rq;

    alter_link_request_init(&rq);
    rq.name = c->arguments[0];
    rq.paused = (int8_t)paused;
    return link_alter(c, &rq);
}

static int alter_topics(struct cli *c, const struct alter_mirrors_request *rq)
{
    struct alter_mirrors_response_topics done;
    const int exit = link_alter_mirrors(c, rq, &done);

    if (exit != CLI_OK && exit != CLI_PARTLY) {
        return exit;
    }
    struct cli_table *t = begin_results(c);
    for (int32_t i = 0; i < done.len; i++) {
        cli_cell(t, rq->name);
        cli_cell(t, done.at[i].name);
        cli_cell(t, done.at[i].state);
    }
    return cli_table_end_partly(t, 1, exit != CLI_OK, exit);
}

int command_link_pause(struct cli *c)
{
    const struct alter_mirrors_request rq = link_mirrors_request(c, "pause");

    CLI_TRY(link_connect(c));
    if (c->argument_count > 1) {
        return alter_topics(c, &rq);
    }
    CLI_TRY(set_paused(c, true));
    return print_link_result(c, "paused");
}

int command_link_resume(struct cli *c)
{
    struct alter_mirrors_request rq = link_mirrors_request(c, "resume");
    struct alter_mirrors_response_topics done;
    struct describe_links_response rs;

    CLI_TRY(link_connect(c));
    rq.accept_loss = cli_has(c, CLI_OPT_ACCEPT_LOSS);
    if (c->argument_count > 1) {
        if (link_query(c, c->arena, rq.name, false, &rs) == OK && rs.links.len == 1 &&
            rs.links.at[0].paused) {
            cli_note(c, "warning: the whole link stays paused until 'weir link resume %.*s'",
                     BYTES_ARG(rq.name));
        }
        return alter_topics(c, &rq);
    }
    CLI_TRY(set_paused(c, false));
    const bool is_whole = link_alter_mirrors(c, &rq, &done) == CLI_OK;
    const int printed = print_link_result(c, "resumed");

    return is_whole ? printed : CLI_PARTLY;
}

static int confirm_deletion(struct cli *c, const struct describe_links_response_link *link)
{
    int32_t read_only = 0;

    for (int32_t i = 0; i < link->mirrors.len; i++) {
        read_only += !link_mirror_has_ended(&link->mirrors.at[i]);
    }
    if (read_only > 0 && !cli_has(c, CLI_OPT_FAILOVER)) {
        return cli_fail(c, CLI_REFUSED,
                        "link %.*s still has %d read-only topic%s\n  promote or delete them first, "
                        "or add --failover to make them writable as they are",
                        BYTES_ARG(link->name), read_only, read_only == 1 ? "" : "s");
    }
    if (read_only > 0) {
        link_print_notes(c, link);
        CLI_TRY(link_check_expiring_jobs(c));
        CLI_TRY(link_check_uncommitted_groups(c));
    }
    if (!cli_has(c, CLI_OPT_DRY_RUN)) {
        CLI_TRY(cli_confirm(c, "Delete the link, after which its topics cannot be reversed"));
    }
    return link_check_unset_offsets(c, LINK_DELETION);
}

int command_link_delete(struct cli *c)
{
    struct describe_links_response_link link;
    struct describe_links_response found;
    struct delete_link_response rs = {0};

    CLI_TRY(link_connect(c));
    if (cli_has(c, CLI_OPT_IF_EXISTS) &&
        link_query(c, c->arena, c->arguments[0], false, &found) == OK &&
        found.error_code == KAFKA_RESOURCE_NOT_FOUND) {
        return print_link_result(c, "not found");
    }
    CLI_TRY(link_describe(c, c->arena, c->arguments[0], &link));
    CLI_TRY(confirm_deletion(c, &link));
    if (cli_has(c, CLI_OPT_DRY_RUN)) {
        return print_link_result(c, "would be deleted");
    }
    CLI_TRY(cli_has(c, CLI_OPT_FAILOVER) ? rewind_await_applied(c, &(int64_t){0}) : CLI_OK);
    const struct delete_link_request rq = {
        .name = link.name, .link_id = link.link_id, .fail_over = cli_has(c, CLI_OPT_FAILOVER)};
    CLI_TRY(link_request(
        c, (struct client_call){.api = API_DELETE_LINK, .request = &rq, .response = &rs},
        &rs.error_code, &rs.error_message));
    return print_link_result(c, "deleted");
}

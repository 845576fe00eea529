/* tools/commands/cmd_raft_recover.c: `weir raft recover` rebuilds the metadata quorum from one data directory.
 *
 * FORMAT   One row on standard output describes the directory. What will happen, and what may be lost, goes to standard error.
 */
#include "tools/cli/cli_internal.h"

#include "base/log.h"
#include "broker/cluster/quorum_rebuild.h"
#include "tools/admin/nodes.h"

#include <stdio.h>

static int print_directory(struct cli *c, const struct quorum_rebuild_plan *p)
{
    static const struct cli_column columns[] = {
        {"NODE", "node", CLI_NUMBER},      {"CLUSTER", "cluster_id", CLI_TEXT},
        {"VOTERS", "voters", CLI_NUMBERS}, {"TERM", "term", CLI_NUMBER},
        {"OFFSET", "offset", CLI_NUMBER},  {"COMMITTED", "committed", CLI_NUMBER},
        {"TOPICS", "topics", CLI_NUMBER},  {"PARTITIONS", "partitions", CLI_NUMBER}};
    struct int32_array voters = int32_array_new(c->arena, p->voter_count);
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < voters.len; i++) {
        voters.at[i] = p->voters[i];
    }
    cli_cell_number(t, p->node);
    cli_cell(t, bytes_of(p->cluster_id));
    cli_cell(t, numbers_text(c->arena, &voters));
    cli_cell_number(t, p->last_term);
    cli_cell_number(t, p->end_offset);
    cli_cell_number(t, p->committed_offset);
    cli_cell_number(t, p->topic_count);
    cli_cell_number(t, p->partition_count);
    return cli_table_end(t);
}

static void print_consequences(const struct quorum_rebuild_plan *p)
{
    (void)fprintf(
        stderr,
        "\nNode %d will become the only voter, with the metadata up to offset %" PRId64
        ".\n"
        "Do this on one node only: the one with the highest TERM, then the highest OFFSET.\n\n"
        "What may be lost:\n"
        "  - Changes that this node has not received: topics, settings, reassignments.\n"
        "    Nodes that come back stop serving replicas that this metadata does not assign to "
        "them,\n"
        "    and move their files to set-aside-* in the data directory.\n"
        "  - Recent schemas. Imports and links then need an override to use their ids.\n"
        "    That includes a standby's own link: 'weir link status' shows the command.\n"
        "  - A recent 'weir link reverse'. Its topics are then no longer copied, and are writable "
        "on both clusters\n"
        "    if the replicas that saw the reversal are lost too.\n"
        "    If this cluster is a standby, check 'weir link list' afterwards, and reverse the link "
        "again.\n",
        p->node, p->end_offset);
    if (p->partitions_elsewhere > 0) {
        (void)fprintf(stderr,
                      "  - The records of partitions that have no replica on this node (%" PRId64
                      " of %" PRId64 "),\n    unless one of their nodes comes back.\n",
                      p->partitions_elsewhere, p->partition_count);
    }
    if (p->is_upgrading) {
        (void)fprintf(
            stderr,
            "\nInstall the same version on all nodes before you start them. With mixed versions,\n"
            "partitions with two replicas refuse to fail over, because that could lose records.\n");
    }
    if (p->is_broker_only) {
        (void)fprintf(stderr,
                      "\nThis node is only a broker. Before you start it, add the controller "
                      "role and name it in controller.quorum.voters on all nodes.\n");
    }
    (void)fprintf(stderr, "\n");
}

static int rebuild(struct cli *c, struct quorum_rebuild *r)
{
    const struct quorum_rebuild_plan *plan = quorum_rebuild_plan(r);
    int exit = print_directory(c, plan);

    (void)fflush(stdout);
    print_consequences(plan);
    if (exit != CLI_OK || cli_has(c, CLI_OPT_DRY_RUN)) {
        return exit;
    }
    CLI_TRY(cli_confirm(c, "Rebuild the metadata quorum from this directory"));
    if (quorum_rebuild_commit(r) != OK) {
        return cli_fail(c, CLI_REFUSED, "cannot rebuild the quorum: %s", err_reason());
    }
    (void)fprintf(
        stderr,
        "Done. Start node %d, then the others, with their old directories or empty ones.\n"
        "Then run 'weir cluster health'.\n",
        plan->node);
    return CLI_OK;
}

int command_raft_recover(struct cli *c)
{
    struct quorum_rebuild *r = NULL;
    char dir[ENV_PATH_BYTES];

    if (cli_value(c, CLI_OPT_DATA).len == 0 ||
        bytes_to_cstr(cli_value(c, CLI_OPT_DATA), dir, sizeof(dir)) != OK) {
        return cli_fail(c, CLI_USAGE, "name the data directory of a stopped node: --data DIR");
    }
    log_level_set(LOG_ERROR);
    enum err e = quorum_rebuild_open(c->env, dir, &r);
    if (e != OK) {
        return cli_fail(c, e == ERR_NOT_FOUND ? CLI_NOT_FOUND : CLI_REFUSED, "%s", err_reason());
    }
    int exit = rebuild(c, r);
    quorum_rebuild_close(r);
    return exit;
}

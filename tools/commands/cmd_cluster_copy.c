/* tools/commands/cmd_cluster_copy.c: `weir cluster fork` and `weir cluster restore` prepare a copied data directory.
 *
 * FORMAT   One row on standard output describes the directory. What will happen goes to standard error.
 */
#include "tools/cli/cli_internal.h"

#include "broker/cluster/copied_directory.h"

#include <stdio.h>

static int print_directory(struct cli *c, const struct copied_directory *d)
{
    static const struct cli_column columns[] = {{"NODE", "node", CLI_NUMBER},
                                                {"CLUSTER", "cluster_id", CLI_TEXT},
                                                {"NEW-CLUSTER", "new_cluster_id", CLI_TEXT}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell_number(t, d->found.node_id);
    cli_cell(t, bytes_of(d->found.cluster_id));
    cli_cell(t, bytes_of(d->planned.cluster_id));
    return cli_table_end(t);
}

static const char *consequences(const struct copied_directory *d, bool forks)
{
    if (!forks) {
        return "The copy takes the original's place, so the original must never run again.\n"
               "It also takes over the object store. To test a backup, use 'weir cluster fork'.\n"
               "What was written after the newest copy of a partition is lost.";
    }
    if (!copied_directory_gets_new_id(d)) {
        return "This directory already belongs to the fork of that name, and keeps its id.\n"
               "To separate it from that fork, use another name.";
    }
    return "The directory leaves its cluster for good, so make sure that it is a copy.\n"
           "It forgets the addresses of the original's nodes, and only reads the original's "
           "objects.\nIn its settings, remove cluster.id, and replace the original's addresses, "
           "also in advertised.listeners.";
}

static int prepare(struct cli *c, const struct copied_directory *d, bool forks)
{
    int exit = print_directory(c, d);

    (void)fflush(stdout);
    (void)fprintf(stderr, "\n%s\n\n", consequences(d, forks));
    if (d->found.has_roster) {
        (void)fprintf(stderr,
                      "This node has several directories, and will refuse any that you have not "
                      "named with --data.\n"
                      "Name the copies of all of them, and no directory of the original.\n\n");
    }
    if (exit != CLI_OK || cli_has(c, CLI_OPT_DRY_RUN)) {
        return exit;
    }
    CLI_TRY(cli_confirm(c, forks ? "Fork this directory" : "Restore this directory"));
    if (copied_directory_commit(d) != OK) {
        return cli_fail(c, CLI_REFUSED, "the directory is not ready, so run the command again: %s",
                        err_reason());
    }
    (void)fprintf(stderr, "Done.%s\n",
                  d->found.starts == 0
                      ? ""
                      : " Run the same command on every other node before you start any.\nUnless "
                        "all nodes were stopped together for the backup, then run 'weir raft "
                        "recover' on the newest copy.");
    return CLI_OK;
}

/* Returns the value of --data that has a roster, or else the last. */
static struct bytes home_of(struct cli *c)
{
    struct bytes path;

    for (int i = 0; cli_value_at(c, CLI_OPT_DATA, i, &path); i++) {
        if (copied_directory_role(c->env, cli_cstr(c->arena, path)) == DIRECTORY_ROLE_HOME) {
            return path;
        }
    }
    err_crumbs_reset();
    return cli_value(c, CLI_OPT_DATA);
}

static enum err add_members(struct cli *c, struct copied_directory *d, struct bytes home)
{
    struct bytes path;

    for (int i = 0; d->found.has_roster && cli_value_at(c, CLI_OPT_DATA, i, &path); i++) {
        TRY(bytes_equal(path, home) ? OK : copied_directory_add(d, cli_cstr(c->arena, path)));
    }
    return OK;
}

static int run(struct cli *c, struct bytes fork_name)
{
    const struct bytes home = home_of(c);
    struct copied_directory d;
    char dir[ENV_PATH_BYTES];

    if (home.len == 0 || bytes_to_cstr(home, dir, sizeof(dir)) != OK) {
        return cli_fail(c, CLI_USAGE, "name the copied data directory: --data DIR");
    }
    enum err e = copied_directory_open(c->env, dir, fork_name, &d);
    if (e != OK) {
        return cli_fail(c, e == ERR_NOT_FOUND ? CLI_NOT_FOUND : CLI_REFUSED, "%s", err_reason());
    }
    int exit = add_members(c, &d, home) == OK ? prepare(c, &d, fork_name.len > 0)
                                              : cli_fail(c, CLI_REFUSED, "%s", err_reason());
    copied_directory_close(&d);
    return exit;
}

int command_cluster_fork(struct cli *c)
{
    const struct bytes name = c->arguments[0];

    return name.len == 0 ? cli_fail(c, CLI_USAGE, "the fork needs a name, such as 'drill'")
                         : run(c, name);
}

int command_cluster_restore(struct cli *c)
{
    return run(c, BYTES(""));
}

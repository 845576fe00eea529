/* tools/commands/cmd_log_replay.c: `weir log replay` completes the segments of a directory whose node cannot start.
 *
 * A directory with metadata needs --force: its node must see the journals to know that it has crashed.
 */
#include "tools/cli/cli_internal.h"

#include "broker/cluster/copied_directory.h"
#include "storage/recovery/salvage.h"

int command_log_replay(struct cli *c)
{
    const char *path = cli_cstr(c->arena, c->arguments[0]);
    const enum directory_role role = copied_directory_role(c->env, path);

    if (role == DIRECTORY_ROLE_NONE) {
        return cli_fail(c, CLI_NOT_FOUND, "%s is not a log directory: %s", path, err_reason());
    }
    if (role != DIRECTORY_ROLE_FURTHER && !cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(c, CLI_REFUSED,
                        "%s has the node's metadata: start and stop the node instead. If no node "
                        "will ever start from this directory again, add --force",
                        path);
    }
    size_t new_folders = 0;
    const enum err e =
        salvage_directory(c->env, path, role == DIRECTORY_ROLE_FURTHER ? NULL : &new_folders);

    if (new_folders > 0) {
        cli_note(c,
                 "logs that had no folder are in %s/" SALVAGE_FOLDER
                 ", named by topic id and partition",
                 path);
    }
    if (e == ERR_EXISTS) {
        return cli_fail(c, CLI_REFUSED, "a broker is using %s: stop it first", path);
    }
    if (e != OK) {
        return cli_fail(c, CLI_PARTLY, "the segments may still lack records: %s", err_reason());
    }
    cli_note(
        c,
        "the segments in %s now have the records of its journal; check them with 'weir log verify'",
        path);
    return CLI_OK;
}

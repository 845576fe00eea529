/* tools/cli/data_folder.c: folders for data.
 *
 * WHY      A broker finds its data again whatever folder it is started in, so they are below the home folder.
 * OWNER    The main thread, before a broker runs.
 */
#include "tools/cli/data_folder.h"

#include "tools/cli/cli_internal.h"

#include <stdlib.h>

int make_folders(struct cli *c, struct bytes path)
{
    char at[ENV_PATH_BYTES];

    if (bytes_to_cstr(path, at, sizeof(at)) != OK || path.len == 0) {
        return cli_fail(c, CLI_USAGE, "--data: a path of %zu bytes", path.len);
    }
    for (size_t i = 1; i <= path.len; i++) {
        if (at[i] != '/' && at[i] != 0) {
            continue;
        }
        char kept = at[i];
        at[i] = 0;
        enum err e = env_mkdir(c->env, at);
        at[i] = kept;
        if (e != OK && i == path.len) {
            return cli_fail_err(c, e, "no place for data");
        }
    }
    return CLI_OK;
}

struct bytes home_folder(struct cli *c, const char *name)
{
    const char *data = getenv("XDG_DATA_HOME"), *home = getenv("HOME");

    if (data != NULL && data[0] == '/') {
        return arena_format(c->arena, "%s/weir/%s", data, name);
    }
    return home != NULL && home[0] == '/'
               ? arena_format(c->arena, "%s/.local/share/weir/%s", home, name)
               : BYTES_NULL;
}

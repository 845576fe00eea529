/* broker/cluster/copied_directory.c: rewrites meta.properties and the history of a stopped node.
 *
 * ORDER    The cluster id is written first. So an interrupted fork never lets a refused copy start
 *          under the original's id.
 */
#include "broker/cluster/copied_directory.h"

#include "base/mem.h"
#include "broker/cluster/history_file.h"
#include "broker/image/cluster_identity.h"

#include <stdio.h>

enum err copied_directory_open(struct env *env, const char *path, struct bytes fork_name,
                               struct copied_directory *out)
{
    char lock[ENV_PATH_BYTES];

    *out = (struct copied_directory){.env = env, .path = path};
    /* Read meta.properties first, so that no lock file is created in a wrong directory. */
    enum err e = identity_read(env, path, &out->found);
    if (e == ERR_NOT_FOUND) {
        return fail(e, "%s is not a data directory: it has no meta.properties", path);
    }
    TRY(e);
    (void)snprintf(lock, sizeof(lock), "%s/lock", path); /* shorter than the path just read */
    e = env_lock(env, lock, &out->lock);
    TRY(e == ERR_EXISTS ? fail(e, "a broker is using %s: stop it first", path) : e);
    e = identity_read(env, path, &out->found);
    if (e != OK) {
        copied_directory_close(out);
        return e;
    }
    out->planned = out->found;
    if (fork_name.len > 0) {
        cluster_id_of_fork(bytes_of(out->found.cluster_id), fork_name, out->planned.cluster_id);
    }
    return OK;
}

bool copied_directory_gets_new_id(const struct copied_directory *d)
{
    return strcmp(d->found.cluster_id, d->planned.cluster_id) != 0;
}

static enum err mark_restoring(const struct copied_directory *d)
{
    struct history_file *f = mem_alloc(sizeof(*f));

    if (f == NULL) {
        return fail(ERR_NOMEM, "no memory for the node's history");
    }
    enum err e = history_file_read(d->env, d->path, (uint32_t)d->found.starts, f);

    f->state = HISTORY_RESTORING;
    f->restored_ms = env_wall_ms(d->env);
    e = e == OK ? history_file_write(d->env, d->path, f) : e;
    mem_free(f);
    return e;
}

enum err copied_directory_commit(const struct copied_directory *d)
{
    /* Write the identity even if it is unchanged: a killed command may have renamed the file without syncing the directory. */
    TRY(identity_write(d->env, d->path, &d->planned));
    return mark_restoring(d);
}

void copied_directory_close(const struct copied_directory *d)
{
    (void)env_close(d->env, d->lock);
}

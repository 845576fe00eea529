/* storage/recovery/set_aside.c: directories of unknown logs are moved out of the way instead of being removed.
 *
 * WHY      Metadata that was recovered from an old copy may not know logs that hold the only copy of their records.
 * LIMITS   Entries that are only in a journal are not added to the directory. A node stops cleanly before it adopts recovered
 *          metadata, so there are none unless that stop has failed.
 */
#include "storage/store.h"

#include "base/log.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 256 << 20 };

static void cut_last_name(char *path)
{
    char *slash = strrchr(path, '/');

    ASSERT(slash != NULL);
    *slash = '\0';
}

/* Moves <data>/topics/<topic>/<log> to <data>/<folder>/<topic>/<log>. */
static enum err move(const struct store_recovery *r, const char *from, const char *folder)
{
    const char *topic_and_log = from + strlen(r->data_dir) + strlen("/topics/");
    char base[ENV_PATH_BYTES], to[ENV_PATH_BYTES], parent[ENV_PATH_BYTES];

    (void)snprintf(base, sizeof(base), "%.600s/%.50s", r->data_dir, folder);
    (void)snprintf(to, sizeof(to), "%.660s/%.350s", base, topic_and_log);
    memcpy(parent, to, sizeof(parent));
    cut_last_name(parent);
    TRY(env_mkdir(r->env, base));
    TRY(env_mkdir(r->env, parent));
    TRY(env_sync_dir(r->env, r->data_dir));
    TRY(env_sync_dir(r->env, base));
    TRY(env_rename(r->env, from, to));
    TRY(env_sync_dir(r->env, parent));
    log_warn("the recovered metadata does not assign this replica to this node; it was set aside",
             "path=%s advice=\"%s\"", to,
             "read its records with `weir log dump --records`, and delete the folder when they are "
             "no longer needed");
    witness_remove(r->env, from);
    (void)snprintf(parent, sizeof(parent), "%s", from);
    cut_last_name(parent);
    TRY(env_sync_dir(r->env, parent));
    (void)env_rmdir(r->env, parent); /* succeeds only if that was the topic's last log */
    return OK;
}

enum err store_recover_set_aside(struct store_recovery *r, const char *folder)
{
    struct buf strays;

    r->metadata_seen =
        false; /* so that directories that cannot be moved are not deleted as strays */
    buf_init(&strays, NAMES_BYTES_MAX);
    enum err e = recovery_find_strays(r, &strays);
    for (size_t at = 0; e == OK && at < strays.len;
         at += strlen((const char *)strays.at + at) + 1) {
        e = move(r, (const char *)strays.at + at, folder);
    }
    buf_deinit(&strays);
    return e;
}

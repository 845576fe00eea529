/* storage/disk.c: stores join and leave their disk.
 *
 * LIFE     Stores are closed one after the other, in any order. So no single one owns the disk: the last to leave frees it.
 */
#include "storage/disk.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

enum { DROPPED_EVENTS = 64 };

enum err disk_join(struct store *s, const struct store *other)
{
    struct disk *d = other != NULL ? other->disk : mem_zalloc(1, sizeof(*d));

    if (d == NULL) {
        return fail(ERR_NOMEM, "out of memory for the shared state of the stores");
    }
    if (d->count == DISK_STORES_MAX) {
        return fail(ERR_LIMIT, "more than %d cores", DISK_STORES_MAX);
    }
    s->disk = d;
    s->member = d->count++;
    d->members[s->member].home = s->config.home;
    d->users++;
    return OK;
}

/* Drops the messages that are still queued for stores that closed earlier. The memory of those messages is part of the disk, which is
 * about to be freed. */
static void drop_messages(struct env *env, const struct disk *d)
{
    struct env_event events[DROPPED_EVENTS];

    for (uint32_t i = 0; i < d->count; i++) {
        for (bool found = true; found;) {
            int n = env_poll(env, d->members[i].home, events, DROPPED_EVENTS, 0);

            found = false;
            for (int k = 0; k < n; k++) {
                found = found || events[k].kind == ENV_EVENT_JOB;
            }
        }
    }
}

void disk_leave(struct store *s)
{
    if (s->disk != NULL && --s->disk->users == 0) {
        if (s->inline_jobs) { /* called from store_close(), so the pollers still work */
            drop_messages(s->env, s->disk);
        }
        store_recover_free(s->disk->recovery);
        mem_free(s->disk);
    }
    s->disk = NULL;
}

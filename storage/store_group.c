/* storage/store_group.c: joins and leaves the group of a data directory's stores.
 *
 * LIFE     Stores are closed one after the other, in any order. So no single one owns the group: the last to leave frees it.
 */
#include "storage/store_group.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

enum { DROPPED_EVENTS = 64 };

enum err store_group_join(struct store *s, const struct store *other)
{
    struct store_group *g = other != NULL ? other->group : mem_zalloc(1, sizeof(*g));

    if (g == NULL) {
        return fail(ERR_NOMEM, "out of memory for the shared state of the stores");
    }
    if (g->count == STORE_GROUP_MAX) {
        return fail(ERR_LIMIT, "more than %d cores", STORE_GROUP_MAX);
    }
    s->group = g;
    s->member = g->count++;
    g->members[s->member].home = s->config.home;
    g->users++;
    return OK;
}

/* Drops the messages that are still queued for stores that closed earlier. The memory of those messages is part of the group, which is
 * about to be freed. */
static void drop_messages(struct env *env, const struct store_group *g)
{
    struct env_event events[DROPPED_EVENTS];

    for (uint32_t i = 0; i < g->count; i++) {
        for (bool found = true; found;) {
            int n = env_poll(env, g->members[i].home, events, DROPPED_EVENTS, 0);

            found = false;
            for (int k = 0; k < n; k++) {
                found = found || events[k].kind == ENV_EVENT_JOB;
            }
        }
    }
}

void store_group_leave(struct store *s)
{
    if (s->group != NULL && --s->group->users == 0) {
        if (s->inline_jobs) { /* called from store_close(), so the pollers still work */
            drop_messages(s->env, s->group);
        }
        store_recover_free(s->group->recovery);
        mem_free(s->group);
    }
    s->group = NULL;
}

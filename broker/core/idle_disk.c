/* broker/core/idle_disk.c: counts the groups of all journals.
 *
 * WHY      All cores share the disk, and a store knows only its own producers. The core that needs the answer asks, so that appends
 *          pay nothing for it.
 */
#include "broker/core/idle_disk.h"

#include "broker/core/node.h"
#include "storage/store.h"

enum { IDLE_US = 1000 * 1000, LOOK_US = 50 * 1000 };

static bool count_groups(struct core *on, struct core_collect *t)
{
    struct store_stats stats;

    store_stats(on->store, &stats);
    CONTAINER_OF(t, struct idle_disk, tour)->groups += stats.groups;
    return false;
}

static void groups_counted(struct core_collect *t)
{
    struct idle_disk *d = CONTAINER_OF(t, struct idle_disk, tour);

    d->under_way = false;
    if (d->groups != d->groups_before) {
        d->groups_before = d->groups;
        d->written_us = t->home->now_us;
    }
    bool is_idle = t->home->now_us - d->written_us >= IDLE_US;
    store_compaction_hurry(t->home->store, is_idle);
    store_disk_idle_set(t->home->store, is_idle);
}

void idle_disk_look(struct core *c)
{
    struct idle_disk *d = &c->node->idle_disks[c->index];

    if (!d->under_way && c->now_us - d->looked_us >= LOOK_US) {
        d->looked_us = c->now_us;
        d->under_way = true;
        d->groups = 0;
        d->tour = (struct core_collect){.visit = count_groups, .done = groups_counted};
        core_collect_start(c, &d->tour);
    }
}

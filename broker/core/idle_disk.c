/* broker/core/idle_disk.c: counts the appends of all stores.
 *
 * WHY      All cores share the disk, but a store sees only its own appends. The core that needs the total polls the others, so the
 *          append path pays nothing for it.
 */
#include "broker/core/idle_disk.h"

#include "broker/core/node.h"
#include "storage/store.h"

enum { IDLE_US = 1000 * 1000, BUSY_US = 200 * 1000, LOOK_US = 50 * 1000 };

static bool count_appends(struct core *on, struct core_collect *t)
{
    struct store_stats stats;

    store_stats(on->store, &stats);
    CONTAINER_OF(t, struct idle_disk, collect)->appends += stats.appends;
    return false;
}

static void appends_counted(struct core_collect *t)
{
    struct idle_disk *d = CONTAINER_OF(t, struct idle_disk, collect);
    uint64_t now_us = t->home->now_us;

    d->under_way = false;
    if (d->appends != d->appends_before) {
        d->appends_before = d->appends;
        d->written_us = now_us;
        d->written_after_us = d->counted_us;
    }
    d->counted_us = now_us;
    /* The last append happened at an unknown time between two counts. The test for an idle disk uses the later time, and the test for
     * a busy disk uses the earlier time, so neither test is ever true by mistake. */
    store_compaction_hurry(t->home->store, now_us - d->written_us >= IDLE_US);
    store_disk_busy_set(t->home->store, now_us - d->written_after_us <= BUSY_US);
}

void idle_disk_look(struct core *c)
{
    struct idle_disk *d = &c->node->idle_disks[c->index];

    if (!d->under_way && c->now_us - d->looked_us >= LOOK_US) {
        d->looked_us = c->now_us;
        d->under_way = true;
        d->appends = 0;
        d->collect = (struct core_collect){.visit = count_appends, .done = appends_counted};
        core_collect_start(c, &d->collect);
    }
}

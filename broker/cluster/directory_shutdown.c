/* broker/cluster/directory_shutdown.c: closes the stores of the directories that respond. 
 *
 * HANGS    The stores of a stalled directory stay open, because closing them would wait for its disk.
 */
#include "broker/cluster/directory_shutdown.h"

#include "base/mem.h"
#include "broker/cluster/directory_check.h"
#include "broker/cluster/directory_watch.h"
#include "broker/core/directories.h"

void directories_check_for_hangs(struct node *n)
{
    struct directories *all = n->directories;
    uint32_t checked = 0, awaited = 0;

    for (int i = 1; i < directory_count(n); i++) {
        const struct directory_status s = all->at[i].status;

        if (all->cores[0].stores[i] != NULL && !(s.is_offline && s.is_stalled) &&
            !directory_watch_reads_hang(n, i) &&
            directory_check_start(all->checks, i, bytes_of(all->at[i].path)) == OK) {
            checked |= 1U << i;
            awaited |= s.is_offline || s.is_stalled ? 0 : 1U << i;
        }
    }
    if (checked != 0 && !directory_checks_wait(all->checks, checked, DIRECTORY_CHECK_BRIEF_US)) {
        (void)directory_checks_wait(all->checks, awaited, directory_checks_patience_us(n->config));
    }
    for (int i = 1; i < directory_count(n); i++) {
        if ((checked >> i & 1) != 0) {
            all->at[i].status.is_stalled = all->checks->at[i].is_running;
        }
    }
}

bool directories_hang(const struct node *n)
{
    for (int i = 1; i < directory_count(n); i++) {
        if (directory_status(n, i).is_stalled) {
            return true;
        }
    }
    return false;
}

void directories_close_stores(struct core *c, struct err_kept *first)
{
    struct directories *all = c->node->directories;

    if (all == NULL) {
        return;
    }
    struct store **stores = all->cores[c->index].stores;
    struct store *responding[DIRECTORY_COUNT_MAX] = {stores[DIRECTORY_HOME]};

    for (int i = 1; i < all->count; i++) {
        responding[i] = all->at[i].status.is_stalled ? NULL : stores[i];
    }
    stores_drain(responding, all->count);
    for (int i = 1; i < all->count; i++) {
        const struct directory_status s = all->at[i].status;

        if (s.is_stalled && !s.is_offline) {
            err_keep(first, fail(ERR_IO, "%s does not respond; the next startup recovers it",
                                 all->at[i].path));
        }
        if (s.is_stalled) {
            continue;
        }
        if (s.is_offline) {
            store_free(stores[i]);
        } else {
            err_keep(first, store_close(stores[i]));
        }
        stores[i] = NULL;
    }
}

void directories_free(struct node *n)
{
    struct directories *all = n->directories;

    if (all == NULL) {
        return;
    }
    directory_checks_free(all->checks);
    directory_watch_end_probes(n);
    for (int i = 1; i < all->count; i++) {
        env_lane_free(n->env, all->at[i].read_lane);
        env_lane_free(n->env, all->at[i].slow_lane);
    }
    for (int k = 0; k < n->core_count; k++) {
        stores_stop_lanes(all->cores[k].stores + 1, all->count - 1);
        if (n->cores[k]->store != NULL) {
            stores_stop_lanes(&n->cores[k]->store, 1);
        }
    }
    for (int k = 0; k < n->core_count; k++) {
        core_jobs_drop(n->cores[k]);
    }
    for (int k = 0; k < n->core_count; k++) {
        struct core_directories *own = &all->cores[k];

        for (int i = 1; i < all->count; i++) {
            store_free(own->stores[i]);
        }
        map_for_each(&own->offline_logs, link)
        {
            map_remove(&own->offline_logs, link);
            mem_free(link);
        }
        map_deinit(&own->offline_logs);
    }
    for (int i = 1; i < all->count; i++) {
        store_recover_free(all->at[i].recovery);
    }
    mem_free(all->roster);
    mem_free(all->watch);
    mem_free(all);
    n->directories = NULL;
}

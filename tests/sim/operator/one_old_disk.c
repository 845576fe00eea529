/* tests/sim/operator/one_old_disk.c: one node is started with its backup, against the manual. Then its disk is replaced.
 *
 * A second node crashes meanwhile, so the old copy could complete a majority. Nothing may be lost.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

bool run_one_old_disk(struct estate *e)
{
    struct site *s = e->primary;
    const int broker = estate_below(e, s->stage.count);

    if (s->stage.count == 1) {
        return false;
    }
    backup_take(e);
    /* Such a backup starts as a copy in a new location. */
    const bool needs_reclaim = e->backup.has_old_addresses && estate_is_tiered(s);

    apps_work(e, 3000);
    site_shut_down(s, broker);
    sim_disk_copy(sim_node_disk(e->desk), estate_text(e, "/backup/%d", broker),
                  site_disk(s, broker), SITE_DATA);
    s->seed = (broker + 1) % s->stage.count;
    site_power_on(s, broker);
    site_power_cycle(s, s->seed, SECOND_US);
    apps_work(e, 3000);
    site_power_off(s, broker);
    sim_disk_remove(site_disk(s, broker), SITE_DATA);
    site_power_on(s, broker);
    if (needs_reclaim) {
        shell_confirm_copy(e);
    }
    return true;
}

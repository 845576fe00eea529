/* tests/sim/operator/put_back.c: all disks are lost, and a backup is put back in place (docs/disk-copies.md).
 *
 * What was written since may be lost, unless the bucket or the standby has it.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

/* One node has no copy. It gets the old logs from the others, so it must not accept writes either before it has read the store. */
static void start_with_empty_node(struct estate *e)
{
    struct site *s = e->primary;
    const int empty = (s->seed + 1 + estate_below(e, s->stage.count - 1)) % s->stage.count;

    for (int i = 0; i < s->stage.count; i++) {
        shell_offline_step(e, s, i, "cluster restore --yes");
    }
    sim_disk_remove(site_disk(s, empty), SITE_DATA);
    site_power_on(s, SITE_ALL);
    apps_restart(e);
    store_outage_with_elections(e);
    recover_partitions(e);
}

bool run_put_back(struct estate *e)
{
    backup_take(e);
    /* Such a backup starts as a copy in a new location. */
    const bool needs_reclaim = e->backup.has_old_addresses && estate_is_tiered(e->primary);

    rights_change(e);
    /* After the backup's restart, uploads take a few seconds to resume. */
    apps_work(e, estate_is_tiered(e->primary) ? 5000 : 1500);
    site_power_off(e->primary, SITE_ALL);
    model_destroy(e, e->primary, TOPIC_COUNT, e->backup.mark);
    rights_destroy(e, e->backup.mark);
    backup_unpack(e, e->primary);
    const bool is_unseen = e->standby != NULL && draw_option(e->run, "standby_away", 50);

    if (is_unseen) {
        site_power_off(e->standby, SITE_ALL);
    }
    if (!e->backup.is_rolling && e->primary->stage.count > 1 &&
        draw_option(e->run, "empty_node", 20)) {
        start_with_empty_node(e);
    } else if (e->backup.is_rolling || !draw_option(e->run, "forgets_restore", 60)) {
        backup_start_with(e, e->primary, "cluster restore --yes");
    } else { /* without `weir cluster restore`, records and ids must still be safe */
        e->has_unmarked_backup = true;
        site_power_on(e->primary, SITE_ALL);
        if (needs_reclaim) {
            shell_confirm_copy(e);
        }
    }
    apps_restart(e);
    if (is_unseen) { /* until the logs have passed the mirrors' ends */
        apps_must_work(e);
        apps_work(e, 2500);
        site_power_on(e->standby, SITE_ALL);
    }
    return true;
}

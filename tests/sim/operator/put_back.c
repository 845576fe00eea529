/* tests/sim/operator/put_back.c: all disks are lost, and a backup is put back in place (docs/backup.md).
 *
 * What was written since may be lost, unless the bucket or the standby has it.
 */
#include "tests/sim/operator/procedures.h"

bool run_put_back(struct estate *e)
{
    backup_take(e);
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
    /* Without `weir cluster restore`, records and ids must still be safe. */
    if (e->backup.is_rolling || !draw_option(e->run, "forgets_restore", 60)) {
        backup_start_with(e, e->primary, "cluster restore --yes");
    } else {
        e->has_unmarked_backup = true;
        site_power_on(e->primary, SITE_ALL);
    }
    apps_restart(e);
    if (is_unseen) { /* until the logs have passed the mirrors' ends */
        apps_must_work(e);
        apps_work(e, 2500);
        site_power_on(e->standby, SITE_ALL);
    }
    return true;
}

/* tests/sim/operator/put_back.c: all disks are lost, and a backup is put back in place (docs/operation.md). */
#include "tests/sim/operator/procedures.h"

bool run_put_back(struct estate *e)
{
    backup_take(e);
    apps_work(e, 1500);
    site_power_off(e->primary, SITE_ALL);
    model_destroy(e, e->primary, TOPIC_COUNT, e->backup.mark);
    backup_unpack(e, e->primary);
    site_start(e->primary, SITE_ALL);
    apps_restart(e);
    return true;
}

/* tests/sim/operator/upgrade.c: clusters that were held at feature level 4 are restarted without that limit, one node at a time.
 *
 * Later procedures then work with backups, objects and mirrors from the older level.
 */
#include "tests/sim/operator/procedures.h"

static void upgrade(struct estate *e, struct site *s)
{
    for (int i = 0; s != NULL && i < s->stage.count; i++) {
        site_shut_down(s, i);
        cluster_stage_configure(&s->stage, i, "weir.feature.level.max", "-1");
        site_power_on(s, i);
        apps_work(e, 500);
        shell_await_voters(e, s);
    }
}

bool run_upgrade(struct estate *e)
{
    if (!e->is_level_4) {
        return false;
    }
    const bool standby_first = estate_chance(e, 50);

    upgrade(e, standby_first ? e->standby : e->primary);
    upgrade(e, standby_first ? e->primary : e->standby);
    e->is_level_4 = false;
    return true;
}

/* tests/sim/operator/failover.c: "Fail over" and "Go back" of docs/disaster-recovery.md.
 *
 * The old primary keeps its disks, so nothing may be lost: what the standby lacks must stay there or be saved.
 */
#include "tests/sim/operator/procedures.h"

bool run_failover(struct estate *e)
{
    standby_prepare(e);
    if (draw_option(e->run, "short_standby", 40)) {
        trim_somewhere(e, e->standby, estate_any_topic(e));
    }
    apps_work(e, 500);
    apps_begin_transaction(e);
    if (draw_option(e->run, "uncopied_records", 70)) {
        estate_sleep(e, 100);
        site_cut(e->primary, e->standby);
        apps_work(e, 1000);
    }
    site_power_off(e->primary, SITE_ALL);
    sim_net_heal_all(e->sim);
    shell_step(e, e->standby, "link failover dr --yes");
    struct site *old = standby_take_over(e);

    apps_must_work(e);
    if (draw_option(e->run, "late_return", 25)) {
        apps_work(e, 2 * WINDOW_MS);
    }
    site_power_on(old, SITE_ALL);
    standby_reverse(e, old);
    return true;
}

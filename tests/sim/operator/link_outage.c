/* tests/sim/operator/link_outage.c: the standby is away for longer than the primary keeps records, tombstones, markers and producer ids.
 *
 * A transaction is open when it leaves. A mirror may stop with a reason, but must not differ silently.
 */
#include "tests/sim/operator/procedures.h"

enum absence { POWERED_OFF, CUT_OFF, PAUSED };

bool run_link_outage(struct estate *e)
{
    const int64_t absence = draw_pick(e->run, "absence", POWERED_OFF, CUT_OFF, PAUSED);

    standby_prepare(e);
    apps_work(e, 1000);
    apps_begin_transaction(e);
    estate_sleep(e, 300);
    if (absence == POWERED_OFF) {
        site_power_off(e->standby, SITE_ALL);
    } else if (absence == CUT_OFF) {
        site_cut(e->primary, e->standby);
    } else {
        shell_step(e, e->standby, "link pause dr");
    }
    apps_work(e, 3 * WINDOW_MS);
    sim_net_heal_all(e->sim);
    site_power_on(e->standby, SITE_ALL);
    if (absence == PAUSED) {
        /* Resume only once, because a second run fails for the mirrors that have stopped since. */
        (void)shell_try(e, e->standby, "link resume dr");
    }
    return true;
}

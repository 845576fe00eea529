/* tests/sim/operator/blackout.c: all clusters are off for longer than every retention and expiry, and the applications outlive that.
 *
 * A transaction is open when the power fails.
 */
#include "tests/sim/operator/procedures.h"

enum { OUTAGE_MS = 6 * 60 * 1000 };

bool run_blackout(struct estate *e)
{
    apps_work(e, 500);
    apps_begin_transaction(e);
    site_power_off(e->primary, SITE_ALL);
    if (e->standby != NULL) {
        site_power_off(e->standby, SITE_ALL);
    }
    estate_sleep(e, OUTAGE_MS);
    site_power_on(e->primary, SITE_ALL);
    if (e->standby != NULL) {
        site_power_on(e->standby, SITE_ALL);
    }
    return true;
}

/* tests/sim/operator/copy_beside.c: a backup is started at other addresses while the original runs or is stopped, and is misused.
 *
 * The copy has the original's identity and bucket. It need not work, but the original must not notice it.
 */
#include "tests/sim/operator/procedures.h"

enum { TAKEOVER_MS = 8000 }; /* longer than any watch of a stopped heartbeat */

bool run_copy_beside(struct estate *e)
{
    struct site *copy = estate_add_site(e, e->primary->stage.count);

    backup_take(e);
    apps_work(e, 1000);
    backup_unpack(e, copy);
    const bool is_stopped = draw_option(e->run, "original_stops", 40);

    if (is_stopped) {
        site_shut_down(e->primary, SITE_ALL);
    }
    site_power_on(copy, SITE_ALL);
    apps_work(e, is_stopped ? TAKEOVER_MS : 3000);
    drill_misuse(e, copy);
    site_free(copy);
    site_power_on(e->primary, SITE_ALL);
    return true;
}

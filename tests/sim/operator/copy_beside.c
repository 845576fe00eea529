/* tests/sim/operator/copy_beside.c: a backup is started at other addresses while the original runs, and is then used carelessly.
 *
 * The copy has the original's identity and bucket. It need not work, but the original must not notice it.
 */
#include "tests/sim/operator/procedures.h"

bool run_copy_beside(struct estate *e)
{
    struct site *copy = estate_add_site(e, e->primary->stage.count);

    backup_take(e);
    apps_work(e, 1000);
    backup_unpack(e, copy);
    site_power_on(copy, SITE_ALL);
    apps_work(e, 3000);
    drill_misuse(e, copy);
    site_free(copy);
    return true;
}

/* tests/sim/operator/new_addresses.c: all nodes of the primary return at other addresses, with their disks. That is no copy.
 *
 * The checks against copies must let the cluster continue, without a command on its directories.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

bool run_new_addresses(struct estate *e)
{
    struct site *old = e->primary;
    struct site *moved = estate_add_site(e, old->stage.count);

    apps_work(e, 0);
    (estate_chance(e, 50) ? site_shut_down : site_power_off)(old, SITE_ALL);
    for (int i = 0; i < old->stage.count; i++) {
        sim_disk_copy(site_disk(old, i), SITE_DATA, site_disk(moved, i), SITE_DATA);
    }
    site_free(old);
    model_move(e, old, moved);
    e->primary = moved;
    e->backup.of = e->backup.of == old ? moved : NULL;
    site_power_on(moved, SITE_ALL);
    if (e->standby != NULL) {
        shell_step(e, e->standby, estate_text(e, "link alter dr --source %s", moved->addresses));
    }
    return true;
}

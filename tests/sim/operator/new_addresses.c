/* tests/sim/operator/new_addresses.c: all nodes of the primary return at other addresses, with their disks or with copies of their files.
 *
 * The checks against copies must let the cluster continue, without a command on its directories. With a tiered topic, only copied files
 * need a reclaim, and so does a backup that moves before it has taken over the bucket.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

bool run_new_addresses(struct estate *e)
{
    struct site *old = e->primary;
    struct site *moved = estate_add_site(e, old->stage.count);
    const bool is_tiered = estate_is_tiered(old);
    const bool copies_files =
        draw_option(e->run, "copies_files", 60) && !(is_tiered && e->is_level_4);

    apps_work(e, 0);
    const bool may_be_backup = e->backup.of == old && !estate_has_store_access(old);

    (estate_chance(e, 50) ? site_shut_down : site_power_off)(old, SITE_ALL);
    for (int i = 0; i < old->stage.count; i++) {
        sim_disk_copy(site_disk(old, i), SITE_DATA, site_disk(moved, i), SITE_DATA);
        if (!copies_files) {
            sim_disk_keep_times(site_disk(old, i), site_disk(moved, i));
            sim_disk_keep_inode(site_disk(old, i), site_disk(moved, i), SITE_DATA);
        }
    }
    site_free(old);
    model_move(e, old, moved);
    e->primary = moved;
    e->backup.of = e->backup.of == old ? moved : NULL;
    e->backup.has_old_addresses = true;
    site_power_on(moved, SITE_ALL);
    if ((copies_files || may_be_backup) && is_tiered) {
        shell_confirm_copy(e);
    }
    if (e->standby != NULL) {
        shell_step(e, e->standby, estate_text(e, "link alter dr --source %s", moved->addresses));
    }
    return true;
}

/* tests/sim/operator/copy_beside.c: a backup or a snapshot is started at other addresses while the original runs or is stopped, and is misused.
 *
 * The copy has the original's identity and bucket. It need not work, but the original must not notice it.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

enum { TAKEOVER_MS = 8000 }; /* longer than any watch of a stopped heartbeat */

/* The snapshot has the original's last state, file times and inodes. Only the machine is another one. */
static void take_snapshot(const struct site *original, struct site *copy)
{
    for (int i = 0; i < copy->stage.count; i++) {
        const struct sim_disk *from = site_disk(original, i);
        struct sim_disk *to = site_disk(copy, i);

        sim_disk_copy(from, SITE_DATA, to, SITE_DATA);
        sim_disk_keep_times(from, to);
        sim_disk_keep_inode(from, to, SITE_DATA);
        sim_disk_put(to, "/proc/sys/kernel/random/boot_id", BYTES("spare\n"));
    }
}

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
    if (is_stopped && draw_option(e->run, "is_snapshot", 50)) {
        take_snapshot(e->primary, copy);
    }
    site_power_on(copy, SITE_ALL);
    apps_work(e, is_stopped ? TAKEOVER_MS : 3000);
    drill_misuse(e, copy);
    site_free(copy);
    site_power_on(e->primary, SITE_ALL);
    return true;
}

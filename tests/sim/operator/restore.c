/* tests/sim/operator/restore.c: "Restore a lost cluster" of docs/remote-restore.md. The lost cluster may turn up again afterwards.
 *
 * Everything that a manifest covered must come back. The other topics are created again.
 */
#include "tests/sim/operator/procedures.h"

bool run_restore(struct estate *e)
{
    struct site *lost = e->primary;

    if (e->standby != NULL || !estate_is_tiered(lost)) {
        return false;
    }
    rights_await_snapshot(e);
    apps_work(e, 1500);
    site_power_off(lost, SITE_ALL);
    model_destroy(e, lost, TOPIC_COUNT, 0);
    e->primary = estate_add_site(e, (int)draw_pick(e->run, "restored_nodes", 1, 3));
    site_power_on(e->primary, SITE_ALL);
    shell_await_health(e, e->primary);
    shell_step(e, e->primary, "remote restore --all");
    e->has_unrecorded_restore |= e->is_level_4;
    estate_create_topics(e);
    estate_replicate(e);
    model_check(e);
    apps_restart(e);
    if (draw_option(e->run, "lost_cluster_returns", 30)) {
        site_power_on(lost, SITE_ALL);
        apps_work(e, 3000);
        drill_misuse(e, lost);
    }
    site_free(lost);
    return true;
}

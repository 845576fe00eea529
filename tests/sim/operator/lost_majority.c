/* tests/sim/operator/lost_majority.c: "Recover from a lost majority" of docs/runbooks.md, from a survivor that was behind.
 *
 * What the survivor had missed may be lost, unless the bucket or the standby has it.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

bool run_lost_majority(struct estate *e)
{
    struct site *s = e->primary;
    const int survivor = estate_below(e, s->stage.count);

    if (s->stage.count == 1) {
        return false;
    }
    const int32_t mark = model_mark(e);
    /* A directory that is new or has moved counts as a copy until it has had access to the store. */
    const bool is_unconfirmed = s->stage.brokers[survivor].node->has_unconfirmed_location;

    if (!draw_option(e->run, "current_survivor", 25)) {
        site_power_off(s, survivor);
        apps_must_work(e);
    }
    rights_change(e);
    apps_work(e, 1500);
    site_power_off(s, SITE_ALL);
    model_destroy(e, s, TOPIC_COUNT, mark);
    rights_destroy(e, mark);
    shell_offline_step(e, s, survivor, "raft recover --yes");
    s->seed = survivor;
    site_power_on(s, survivor);
    const int returning =
        draw_option(e->run, "old_disk_returns", 25) ? (survivor + 1) % s->stage.count : -1;

    for (int i = 0; i < s->stage.count; i++) {
        if (i != survivor && i != returning) {
            sim_disk_remove(site_disk(s, i), SITE_DATA);
        }
    }
    estate_sleep(e, 1000);
    site_power_on(s, SITE_ALL);
    recover_partitions(e);
    if (is_unconfirmed && estate_is_tiered(s)) {
        shell_confirm_copy(e);
    }
    apps_restart(e);
    return true;
}

/* tests/sim/operator/restore_drill.c: a restore is rehearsed on a spare node while the primary runs.
 *
 * Without --read-only it must leave the folder to the primary, also if the spare's clock is wrong.
 */
#include "tests/sim/operator/procedures.h"

bool run_restore_drill(struct estate *e)
{
    if (!estate_is_tiered(e->primary)) {
        return false;
    }
    /* After a restart, the primary looks stopped until it has watched the old heartbeat. */
    SCENARIO_CHECK(
        estate_has_store_access(e->primary) ||
            sim_run_until(e->run->sim, estate_has_store_access, e->primary, 60 * US_PER_S),
        "the primary gets no access to the store");
    struct site *spare = estate_add_site(e, 1);

    if (draw_option(e->run, "spare_clock_ahead", 50)) {
        sim_node_wall_jump(spare->stage.brokers[0].machine, 60000);
    }
    site_power_on(spare, SITE_ALL);
    shell_await_health(e, spare);
    if (e->is_level_4 || draw_option(e->run, "forgets_read_only", 40)) {
        (void)shell_try(e, spare, "remote restore --all");
    } else {
        shell_step(e, spare, "remote restore --all --read-only");
        model_check_drill(e, spare, IN_BUCKET, e->model->count);
    }
    drill_misuse(e, spare);
    site_free(spare);
    return true;
}

/* tests/sim/operator/restore_drill.c: a restore is rehearsed on a spare node while the primary runs. */
#include "tests/sim/operator/procedures.h"

bool run_restore_drill(struct estate *e)
{
    if (!estate_is_tiered(e->primary)) {
        return false;
    }
    struct site *spare = estate_add_site(e, 1);

    if (draw_option(e->run, "spare_clock_ahead", 50)) {
        sim_node_wall_jump(spare->stage.brokers[0].machine, 60000);
    }
    site_start(spare, SITE_ALL);
    shell_await_health(e, spare);
    (void)shell_try(e, spare, "remote restore --all");
    drill_misuse(e, spare);
    site_free(spare);
    return true;
}

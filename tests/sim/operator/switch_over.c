/* tests/sim/operator/switch_over.c: "Switch without loss" of docs/disaster-recovery.md. The standby may keep less history.
 *
 * The promotion must have copied everything, and the reversal must keep what only the old primary has.
 */
#include "tests/sim/operator/procedures.h"

bool run_switch_over(struct estate *e)
{
    standby_prepare(e);
    if (draw_option(e->run, "short_standby", 40)) {
        trim_somewhere(e, e->standby, estate_any_topic(e));
    }
    apps_work(e, 500);
    shell_step(e, e->standby, "link promote dr --quiet-time 500ms --wait 20s");
    model_check(e);
    const char *difference = model_standby_difference(e);

    SCENARIO_CHECK(difference == NULL, "after the promotion, %s", difference);
    struct site *old = standby_take_over(e);

    if (estate_chance(e, 70)) {
        apps_work(e, 500);
    }
    standby_reverse(e, old);
    return true;
}

/* tests/sim/operator/switch_over.c: "Switch without loss" of docs/disaster-recovery.md. The standby may keep less history.
 *
 * The promotion must have copied everything, and the reversal must keep what only the old primary has.
 */
#include "tests/sim/operator/procedures.h"

/* Reverses the link while one node is down, and rebuilds the quorum from that node. The other nodes return with their disks. The topics
 * must stay read-only, and the health check must report them. */
static void lose_reversal(struct estate *e, struct site *old)
{
    const int survivor = estate_below(e, old->stage.count);

    site_power_off(old, survivor);
    standby_reverse(e, old);
    apps_must_work(e);
    (void)shell_until(e, old, estate_text(e, "link status dr %s --wait 5s", topic_names[PLAIN]));
    estate_sleep(e, 1000);
    site_power_off(old, SITE_ALL);
    shell_offline_step(e, old, survivor, "raft recover --yes");
    old->seed = survivor;
    site_power_on(old, survivor);
    estate_sleep(e, 1000);
    site_power_on(old, SITE_ALL);
    shell_await_voters(e, old);
    for (const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;; estate_sleep(e, 500)) {
        const char *health = shell_try(e, old, "cluster health").out;

        if (strstr(health, "lost their link") != NULL) {
            break;
        }
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "the lost reversal is not reported:\n%s", health);
    }
    SCENARIO_CHECK(
        shell_try(e, old, estate_text(e, "produce %s split", topic_names[PLAIN])).status != 0,
        "both clusters accept writes");
}

/* Crashes can leave the compacted mirror more than WINDOW_MS behind. It then stops, because it may have missed a tombstone.
 * The expiring mirror stops if the source's retention has deleted records that it lacks. */
static void repair_mirror(struct estate *e, const char *error)
{
    if (e->crashes && strstr(error, "because of compacted. The mirror has stopped") != NULL) {
        standby_catch_up(e);
    } else if (e->crashes && strstr(error, "because of expiring. The mirror has stopped") != NULL) {
        (void)shell_try(e, e->standby, "link resume dr expiring --accept-loss");
    }
}

bool run_switch_over(struct estate *e)
{
    standby_prepare(e);
    if (draw_option(e->run, "short_standby", 40)) {
        trim_somewhere(e, e->standby, estate_any_topic(e));
    }
    apps_work(e, 500);
    if (e->is_level_4 && draw_option(e->run, "uncommitted_group", 50)) {
        (void)newcomer_add(e, true); /* it must not hold the promotion */
    }
    shell_step_with_remedy(e, e->standby, "link promote dr --quiet-time 500ms --wait 20s",
                           repair_mirror);
    model_check(e);
    const char *difference = model_standby_difference(e);

    SCENARIO_CHECK(difference == NULL, "after the promotion, %s", difference);
    struct site *old = standby_take_over(e);

    if (estate_chance(e, 70)) {
        apps_work(e, 500);
    }
    if (old->stage.count > 1 && draw_option(e->run, "lost_reversal", 50)) {
        lose_reversal(e, old);
    }
    standby_reverse(e, old);
    return true;
}

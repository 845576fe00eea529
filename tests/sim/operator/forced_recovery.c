/* tests/sim/operator/forced_recovery.c: a topic with two replicas loses the disk of the only current one (docs/recovery.md).
 *
 * The metadata quorum survives. Only the records that the other replica had missed may be lost.
 */
#include "tests/sim/operator/procedures.h"
#include "tests/sim/sim_disk_copy.h"

void recover_partitions(struct estate *e)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;

    shell_await_voters(e, e->primary);
    do {
        shell_step(e, e->primary, "partition recover --yes");
        estate_sleep(e, 1000);
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "partitions stay offline:\n%s",
                       shell_until(e, e->primary, "partition recover --dry-run"));
    } while (shell_until(e, e->primary, "partition recover --dry-run -o jsonl")[0] != 0);
}

bool run_forced_recovery(struct estate *e)
{
    struct site *s = e->primary;
    const enum topic topic = estate_any_topic(e);
    const int stale = estate_below(e, 3), lost = (stale + 1) % 3;

    if (s->stage.count == 1) {
        return false;
    }
    (void)shell_until(
        e, s, estate_text(e, "partition move %s --onto %d,%d", topic_names[topic], lost, stale));
    shell_await_health(e, s);
    const int32_t mark = model_mark(e);

    site_shut_down(s, stale);
    apps_work(e, 2000);
    site_power_off(s, lost);
    sim_disk_remove(site_disk(s, lost), SITE_DATA);
    model_destroy(e, s, topic, mark);
    s->seed = stale;
    site_power_on(s, SITE_ALL);
    estate_sleep(e, 3000);
    if (draw_option(e->run, "survivor_away", 35)) {
        shell_await_voters(e, s);
        site_power_off(s, stale);
        estate_sleep(e, 2000);
        (void)shell_try(e, s, "partition recover --yes");
        const char *forced = shell_until(e, s, "partition recover --force --dry-run");

        SCENARIO_CHECK(strstr(forced, "no survivor") == NULL, "--force is refused:\n%s", forced);
        site_power_on(s, stale);
    }
    recover_partitions(e);
    estate_replicate(e);
    return true;
}

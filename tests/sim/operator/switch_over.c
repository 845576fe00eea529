/* tests/sim/operator/switch_over.c: "Switch without loss" of docs/disaster-recovery.md. The standby may keep less history.
 *
 * The promotion must have copied everything, and the reversal must keep what only the old primary has.
 */
#include "tests/sim/operator/procedures.h"

#include "schema/consumer_group_heartbeat.h"
#include "tests/sim/script_records.h"

enum { JOINS = 0, LEAVES = -1 };

static bool send_heartbeat(struct estate *e, const char *group, int32_t epoch)
{
    struct script_client *c = e->primary->client;
    struct bytes topic = bytes_of(topic_names[PLAIN]);
    struct consumer_group_heartbeat_request in;
    struct consumer_group_heartbeat_response out;

    consumer_group_heartbeat_request_init(&in);
    in.group_id = in.member_id = bytes_of(group);
    in.member_epoch = epoch;
    in.rebalance_timeout_ms = WINDOW_MS;
    in.subscribed_topic_names = (struct string_array){&topic, 1};
    in.topic_partitions.len = 0;
    return script_try(c, script_try_coordinator(c, 0, in.group_id), API_CONSUMER_GROUP_HEARTBEAT,
                      &in, &out) &&
           out.error_code == KAFKA_NONE;
}

/* "Promote during an upgrade" of docs/upgrades.md: a group without a commit does not hold the promotion. */
static void add_newcomers(struct estate *e)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    const char *group = estate_text(e, "newcomers-%" PRIu64, sim_now(e->sim));

    apps_must_work(e);
    while (!send_heartbeat(e, group, JOINS) ||
           shell_try(e, e->standby, estate_text(e, "group describe %s", group)).status != 0) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "a group without a commit gets no offset");
        estate_sleep(e, 500);
    }
    (void)send_heartbeat(e, group, LEAVES);
}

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

bool run_switch_over(struct estate *e)
{
    standby_prepare(e);
    if (draw_option(e->run, "short_standby", 40)) {
        trim_somewhere(e, e->standby, estate_any_topic(e));
    }
    apps_work(e, 500);
    if (e->is_level_4 && draw_option(e->run, "uncommitted_group", 50)) {
        add_newcomers(e);
    }
    shell_step(e, e->standby, "link promote dr --quiet-time 500ms --wait 20s");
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

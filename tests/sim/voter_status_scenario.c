/* tests/sim/voter_status_scenario.c: an operator stops a node as soon as the quorum's status allows it.
 *
 * CHECKED  Once the controller lists three live voters, the quorum survives the controller's loss. This holds after an empty disk has
 *          replaced a voter, and after a third voter has joined.
 */
#include "tests/sim/copies_stage.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/replica/replica_progress.h"
#include "tools/cli/cli.h"

enum { POLL_US = 50, PATIENCE_US = 30 * SECOND_US, ATTEMPTS_MAX = 10, LAST = SITE_NODES - 1 };

/* Returns the controller's node id, or -1. */
static int find_controller(const struct site *t)
{
    for (int i = 0; i < SITE_NODES; i++) {
        if (t->at[i].node != NULL && metadata_decides(node_core(t->at[i].node, 0))) {
            return i;
        }
    }
    return -1;
}

/* True if the controller lists exactly three voters, and each has responded after `since_ms`. */
static bool lists_three_voters(const struct site *t, int controller, int64_t since_ms)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    const int count =
        replica_progress(&node_core(t->at[controller].node, 0)->metadata->replica, all);
    int voters = 0, live = 0;

    for (int i = 0; i < count; i++) {
        voters += all[i].voter;
        live += all[i].voter && all[i].last_response_ms > since_ms;
    }
    return voters == SITE_VOTERS && live == SITE_VOTERS;
}

/* Starts the node, and crashes the controller as soon as it lists three live voters. */
static void start_and_crash_controller(struct copies_stage *s, int node)
{
    struct site *t = &s->home;

    copies_run(s, SECOND_US);
    int controller = find_controller(t);
    SCENARIO_CHECK(controller >= 0, "there is no controller");
    const int64_t since_ms = node_core(t->at[controller].node, 0)->wall_ms;

    site_start(t, node);
    for (int waited_us = 0; controller < 0 || !lists_three_voters(t, controller, since_ms);
         waited_us += POLL_US) {
        SCENARIO_CHECK(waited_us < PATIENCE_US, "node %d does not become a voter", node);
        sim_run_for(s->run->sim, POLL_US);
        controller = find_controller(t);
    }
    site_crash(t, controller);
}

static void expect_success(struct copies_stage *s, const char *line)
{
    const struct command how = {.machine = s->shell, .arena = s->run->arena};

    for (int i = 0;; i++) {
        const struct command_result r = command_run(&how, "%s -b 10.0.0.1,10.0.0.2", line);

        if (r.status == CLI_OK) {
            return;
        }
        SCENARIO_CHECK(i < ATTEMPTS_MAX, "%s exits with status %d: %s", line, r.status, r.err);
        copies_run(s, SECOND_US);
    }
}

SCENARIO(the_controller_may_stop_once_an_emptied_voter_is_listed, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    const int emptied = (int)copies_below(&s, SITE_VOTERS);

    site_wipe(&s.home, emptied);
    expect_success(&s, "config set log.retention.ms=9d");
    start_and_crash_controller(&s, emptied);
    expect_success(&s, "config set log.retention.ms=8d");
    copies_end(&s);
    log_level_set(level);
}

static void set_roles(struct site *t, int node, const char *roles)
{
    SCENARIO_CHECK(config_set(t->at[node].config, BYTES("process.roles"), bytes_of(roles),
                              CONFIG_FROM_SET) == OK,
                   "%s", err_crumb());
}

SCENARIO(the_controller_may_stop_once_a_third_voter_is_listed, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    site_stop(&s.home, LAST);
    set_roles(&s.home, LAST, "broker");
    site_start(&s.home, LAST);
    (void)site_await_health(&s.home, NULL);
    site_crash(&s.home, 2);
    expect_success(&s, "cluster drain 2 --yes");
    expect_success(&s, "cluster remove 2");
    (void)site_await_health(&s.home, "only two voters");
    site_stop(&s.home, LAST);
    set_roles(&s.home, LAST, "broker,controller");
    start_and_crash_controller(&s, LAST);
    expect_success(&s, "config set log.retention.ms=8d");
    copies_end(&s);
    log_level_set(level);
}

/* tests/sim/voter_status_scenario.c: an operator stops a node as soon as the status of a quorum allows it.
 *
 * CHECKED  Once the controller lists three live voters, the quorum survives the controller's loss. This holds after an empty disk has
 *          replaced a voter, and after a third voter has joined. Likewise, a partition survives its leader's loss once the replica
 *          on an empty disk is in sync.
 */
#include "tests/sim/copies_stage.h"

#include "base/log.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/partition/partition.h"
#include "broker/replica/replica_id.h"
#include "broker/replica/replica_progress.h"
#include "tools/cli/cli.h"

enum { POLL_US = 50, PATIENCE_US = 30 * SECOND_US, LAST = SITE_NODES - 1 };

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

SCENARIO(the_controller_may_stop_once_an_emptied_voter_is_listed, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    const int emptied = (int)copies_below(&s, SITE_VOTERS);

    site_wipe(&s.home, emptied);
    copies_expect(&s, "config set log.retention.ms=9d", CLI_OK, "");
    start_and_crash_controller(&s, emptied);
    copies_expect(&s, "config set log.retention.ms=8d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

SCENARIO(the_controller_may_stop_once_a_third_voter_is_listed, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    site_stop(&s.home, LAST);
    site_set_node(&s.home, LAST, "process.roles", "broker");
    site_start(&s.home, LAST);
    (void)site_await_health(&s.home, NULL);
    site_crash(&s.home, 2);
    copies_expect(&s, "cluster drain 2 --yes", CLI_OK, "");
    copies_expect(&s, "cluster remove 2", CLI_OK, "");
    (void)site_await_health(&s.home, "only two voters");
    site_stop(&s.home, LAST);
    site_set_node(&s.home, LAST, "process.roles", "broker,controller");
    start_and_crash_controller(&s, LAST);
    copies_expect(&s, "config set log.retention.ms=8d", CLI_OK, "");
    copies_end(&s);
    log_level_set(level);
}

/* Returns a partition that the node leads and that `matches` accepts, or NULL. */
static const struct partition *find_led(struct node *n,
                                        bool (*matches)(const struct partition *, const void *),
                                        const void *context)
{
    for (int i = 0; n != NULL && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            const struct partition *p = CONTAINER_OF(link, struct partition, link);

            if (p->replica.role.serving && matches(p, context)) {
                return p;
            }
        }
    }
    return NULL;
}

/* Runs until some node leads a partition that `matches` accepts. */
static const struct partition *await_led(struct site *t,
                                         bool (*matches)(const struct partition *, const void *),
                                         const void *context, const char *otherwise)
{
    for (int waited_us = 0;; waited_us += POLL_US) {
        for (int i = 0; i < SITE_NODES; i++) {
            const struct partition *p = find_led(t->at[i].node, matches, context);

            if (p != NULL) {
                return p;
            }
        }
        SCENARIO_CHECK(waited_us < PATIENCE_US, "%s", otherwise);
        sim_run_for(t->stage->run->sim, POLL_US);
    }
}

static bool has_last_in_sync(const struct partition *p, const void *context)
{
    struct replica_sync sync;

    (void)context;
    replica_sync(&p->replica, (struct replica_lag){.ms = 1000}, &sync);
    for (int i = 0; i < sync.in_sync; i++) {
        if (replica_node(sync.ids[i]) == LAST) {
            return true;
        }
    }
    return false;
}

static bool has_key(const struct partition *p, const void *context)
{
    const struct plog_key *key = context;

    return uuid_equal(p->key.topic_id, key->topic_id) && p->key.partition == key->partition;
}

SCENARIO(a_leader_may_stop_once_an_emptied_replica_is_in_sync, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct copies_stage s = {.run = run};

    log_level_set(LOG_OFF);
    copies_begin(&s);
    copies_write(&s);
    copies_stop_writers(&s);
    site_wipe(&s.home, LAST);
    copies_run(&s, 3 * SECOND_US);
    site_start(&s.home, LAST);
    const struct partition *p =
        await_led(&s.home, has_last_in_sync, NULL, "no replica on the empty disk is in sync");
    const struct plog_key key = p->key;

    site_crash(&s.home, p->core->node->broker_id);
    (void)await_led(&s.home, has_key, &key, "the partition has no leader");
    copies_end(&s);
    log_level_set(level);
}

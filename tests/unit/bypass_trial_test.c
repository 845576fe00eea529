/* tests/unit/bypass_trial_test.c: the choice between the journal and bypassing it follows the measured disk. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { GROUP_US = 5000, SECOND_GROUPS = US_PER_S / GROUP_US };

/* Two cores that end a group in turn. */
struct trial_node {
    struct bypass_trial trial;
    struct bypass_window windows[2];
    uint64_t now_us;
};

struct trial_load {
    uint64_t journal_rate, bypass_rate; /* MB/s */
    uint64_t waited_us;                 /* time spent waiting for each group */
    bool is_switching;
};

/* Returns the share of the time in which the bypass was preferred, in percent. */
static int run_for(struct trial_node *n, int seconds, struct trial_load load)
{
    int bypassed = 0;

    for (int i = 0; i < seconds * SECOND_GROUPS; i++) {
        bool bypasses = n->trial.prefers_bypass;

        n->now_us += GROUP_US;
        bypassed += bypasses;
        bypass_trial_add(&n->trial, &n->windows[i % 2],
                         (struct bypass_sample){

                             .bytes = (bypasses ? load.bypass_rate : load.journal_rate) * GROUP_US,
                             .waited_us = bypasses ? 0 : load.waited_us,
                             .is_switching = bypasses && load.is_switching},
                         n->now_us);
    }
    return (bypassed * 100 + seconds * SECOND_GROUPS / 2) / (seconds * SECOND_GROUPS);
}

static const struct trial_load fast_disk = {600, 400, 2 * GROUP_US, false};
static const struct trial_load capped_disk = {60, 110, 2 * GROUP_US, false};

TEST(the_faster_way_is_found_within_a_second_and_trials_become_rare)
{
    struct trial_node fast = {0}, capped = {0};

    (void)run_for(&fast, 1, fast_disk);
    (void)run_for(&capped, 1, capped_disk);
    CHECK(!fast.trial.prefers_bypass && capped.trial.prefers_bypass);
    CHECK(run_for(&fast, 100, fast_disk) <= 1);
    CHECK(run_for(&capped, 100, capped_disk) >= 99);
}

TEST(the_choice_follows_a_disk_whose_limits_change)
{
    struct trial_node n = {0};

    (void)run_for(&n, 300, fast_disk);
    (void)run_for(&n, 110, capped_disk);
    CHECK(run_for(&n, 100, capped_disk) >= 99);
    (void)run_for(&n, 110, fast_disk);
    CHECK(run_for(&n, 100, fast_disk) <= 1);
}

TEST(a_disk_that_is_not_the_limit_gets_no_trial)
{
    struct trial_node n = {0};

    (void)run_for(&n, 100, (struct trial_load){50, 500, GROUP_US * 3 / 4, false});
    CHECK_EQ(n.trial.trial_rate, 0);
    CHECK(!n.trial.prefers_bypass);
}

TEST(a_load_that_the_journal_can_take_returns_to_it_at_once)
{
    struct trial_node n = {0};

    (void)run_for(&n, 100, capped_disk);
    (void)run_for(&n, 1, (struct trial_load){20, 20, 0, false});
    CHECK_EQ(run_for(&n, 10, (struct trial_load){20, 20, 0, false}), 0);
}

TEST(a_trial_waits_for_logs_to_switch_but_not_for_ever)
{
    struct trial_node n = {0};
    struct trial_load slow_switch = {60, 30, 2 * GROUP_US, true};

    (void)run_for(&n, 1, slow_switch);
    (void)run_for(&n, 1, capped_disk);
    CHECK(n.trial.prefers_bypass);

    n = (struct trial_node){0};
    (void)run_for(&n, 2, slow_switch);
    CHECK(!n.trial.prefers_bypass);
}

/* -- a store on a simulated disk -- */

enum { FIRST = 1, LAST = 3, TURN_US = 200, TURNS_MAX = 10000 };

static void slow_down(struct sim_disk *disk, enum sim_disk_op op, const char *path_part,
                      uint64_t us)
{
    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){
                  .op = op, .path_part = path_part, .nth = 1, .for_ever = true, .slow_us = us});
}

/* Each log sends one moderate batch at a time. Journal writes take `us_per_kib` longer, and segment syncs `sync_us`. */
static void produce_for(struct storage_host *h, uint64_t us, uint64_t us_per_kib, uint64_t sync_us)
{
    const struct storage_sent batch = {.records = 5, .value_bytes = 1000, .producer = -1};
    struct sim_disk *disk = sim_node_disk(h->node);

    for (uint64_t end_us = env_now_us(h->env) + us; env_now_us(h->env) < end_us;) {
        uint64_t journal_bytes = 0;

        for (int i = FIRST; i <= LAST; i++) {
            CHECK_OK(storage_append(h, i, &batch));
            journal_bytes += h->logs[i].log->journaled.at - h->logs[i].log->stable.at;
        }
        sim_disk_faults_clear(disk);
        slow_down(disk, SIM_DISK_WRITE, ".journal", journal_bytes / 1024 * us_per_kib);
        slow_down(disk, SIM_DISK_SYNC, ".log", sync_us);
        for (int i = FIRST, turns = 0; i <= LAST; turns++) {
            CHECK(turns < TURNS_MAX);
            (void)storage_turn(h);
            sim_run_for(h->sim, TURN_US);
            i += plog_durable_end(h->logs[i].log) == plog_end(h->logs[i].log);
        }
    }
}

static void check_ways(const struct storage_host *h, enum bypass_way way)
{
    for (int i = FIRST; i <= LAST; i++) {
        CHECK_EQ(h->logs[i].log->bypass.way, way);
    }
}

static struct storage_host *started(struct sim **sim, int cores)
{
    struct storage_host *h = work_host(sim, 1, NULL);

    h->bypass_bytes = 16000;
    h->journal_file_bytes = 1 << 20;
    h->memory_bytes = 16 << 20;
    for (int i = FIRST; i <= LAST; i++) {
        h->logs[i].settings.segment_bytes = 64 << 20;
    }
    CHECK_OK(storage_start(h, cores));
    return h;
}

static void follow_the_disk(int cores)
{
    struct sim *sim;
    struct storage_host *h = started(&sim, cores);

    produce_for(h, 10 * BYPASS_WINDOW_US, 1000, 1000);
    check_ways(h, BYPASS_FLOWS);
    h->stores[0]->group->trial.pause = 1; /* saves seconds of simulated writes */
    produce_for(h, 12 * BYPASS_WINDOW_US, 200, 20000);
    check_ways(h, BYPASS_NOT);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
}

TEST(moderate_logs_bypass_the_journal_only_while_the_disk_is_faster_that_way)
{
    follow_the_disk(1);
    follow_the_disk(STORAGE_CORES_MAX);
}

/* Reports live in the store group, which the last store frees. */
TEST(no_report_is_left_in_a_poller_when_the_last_store_has_closed)
{
    struct sim *sim;
    struct storage_host *h = started(&sim, STORAGE_CORES_MAX);
    struct env_event events[2];

    for (int i = 1; i < h->cores; i++) {
        h->stores[i]->reporter.prefers_bypass = true;
        sim_run_for(sim, BYPASS_WINDOW_US);
        bypass_report_end_group(h->stores[i]);
        CHECK(h->stores[i]->reporter.is_away);
    }
    for (int i = 0; i < h->cores; i++) {
        CHECK_OK(store_close(h->stores[i]));
        h->stores[i] = NULL;
    }
    for (int i = 0; i < h->cores; i++) {
        CHECK_EQ(env_poll(h->env, h->pollers[i], events, 2, 0), 0);
    }
    work_end(h, sim);
}

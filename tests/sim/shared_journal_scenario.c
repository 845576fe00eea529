/* tests/sim/shared_journal_scenario.c: many cores share a journal while some of them stall, the disk fails and the power is cut.
 *
 * PROMISE  Nothing that was acknowledged is lost, with any number of cores at the next startup. When the trouble ends, every append is
 *          answered and the journal takes new ones, although a core runs only when it is woken.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_storage.h"

enum { LIVES = 4, STEPS_MAX = 600, FAULTS_MAX = 4, CALM_TURNS_MAX = 5000, CALM_TURN_US = 5000 };

static int below(struct storage_host *h, int n)
{
    return (int)sim_random_below(sim_random(h->sim), (uint64_t)n);
}

static bool is_alive(const struct storage_host *h)
{
    return sim_node_up(h->node) && !sim_node_crashed(h->node);
}

static enum err append(struct storage_host *h, int log)
{
    return storage_append(
        h, log,
        &(struct storage_sent){.records = 1 + below(h, below(h, 30) == 0 ? 30 : 3),
                               .value_bytes = below(h, below(h, 4) == 0 ? 8000 : 200),
                               .timestamp = 1000 + below(h, 1000),
                               .producer = -1,
                               .wants_written = below(h, 4) == 0});
}

static void add_fault(struct storage_host *h)
{
    const bool of_segment = below(h, 6) == 0;

    sim_disk_fault_add(
        sim_node_disk(h->node),
        &(struct sim_disk_fault){.op = below(h, 2) == 0 ? SIM_DISK_WRITE : SIM_DISK_SYNC,
                                 .path_part = of_segment ? ".log" : ".journal",
                                 .nth = 1,
                                 .err = below(h, 4) == 0 ? ERR_NOSPACE : ERR_IO});
}

static void step(struct storage_host *h, int *faults_left)
{
    const int what = below(h, 100), log = below(h, STORAGE_LOGS);
    struct store *s = h->stores[h->logs[log].core];
    const uint64_t core = UINT64_C(1) << h->logs[log].core;

    if (what < 40) {
        (void)append(h, log);
    } else if (what < 88) {
        h->misses_news = below(h, 4) == 0;
        (void)storage_turn(h);
        h->misses_news = false;
        sim_run_for(h->sim, (uint64_t)below(h, below(h, 30) == 0 ? 1500 * 1000 : 3000));
    } else if (what < 95) {
        h->stalled = below(h, 2) == 0 ? 0 : h->stalled | core;
    } else if (what < 98) {
        store_announce_appends(s, env_random(h->env) >> (STORAGE_CORES_LIMIT - h->cores));
    } else if (what == 98) {
        erasure_release_journal(s);
        h->touched |= core;
    } else if ((*faults_left)-- > 0) {
        add_fault(h);
    }
}

static void check_progress(struct storage_host *h)
{
    sim_disk_faults_clear(sim_node_disk(h->node));
    h->stalled = 0;
    for (int i = 0; i < STORAGE_LOGS; i++) {
        struct storage_log *g = &h->logs[i];
        const struct store *s = g->log->store;
        bool has_appended = false;

        for (int turn = 0; g->log->failure == OK && s->flush_err != ERR_IO &&
                           (!has_appended || g->model.acked < g->model.end);
             turn++) {
            SCENARIO_CHECK(turn < CALM_TURNS_MAX, "log %d is stuck %s an append", i,
                           has_appended ? "after" : "before");
            has_appended = has_appended || append(h, i) == OK;
            (void)storage_turn(h);
            sim_run_for(h->sim, CALM_TURN_US);
        }
    }
}

static void restart(struct storage_host *h)
{
    static const int cores[] = {1, 3, 4, 10, 10, 17, 64};

    sim_disk_faults_clear(sim_node_disk(h->node));
    sim_disk_crash_in(sim_node_disk(h->node), 0);
    h->core_step = below(h, 4) == 0 ? 1 : 2;
    h->stalled = 0;
    h->sleeps = false;
    SCENARIO_CHECK(storage_crash_and_restart(h, cores[below(h, COUNT_OF(cores))], true) == OK,
                   "start: %s", err_crumb());
    storage_check(h);
    h->sleeps = true;
}

SCENARIO(cores_that_share_a_journal_lose_nothing, 0)
{
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));

    h->journal_file_bytes = (uint64_t)32 << (10 + below(h, 4));
    h->bypass_bytes = storage_bypass_bytes[below(h, COUNT_OF(storage_bypass_bytes))];
    h->logs_may_fail = true;
    restart(h);
    for (int life = 0; life < LIVES; life++) {
        enum { CUT_AT_ONCE, CUT_IN_OPERATION, STOP, CALM, ENDINGS };
        const int ending = below(h, ENDINGS);
        int faults_left = below(h, FAULTS_MAX);

        if (ending == CUT_IN_OPERATION) {
            sim_disk_crash_in(sim_node_disk(h->node), 1 + (uint64_t)below(h, STEPS_MAX));
        }
        for (int i = below(h, STEPS_MAX); i > 0 && is_alive(h); i--) {
            step(h, &faults_left);
        }
        if (ending == CALM) {
            check_progress(h);
        } else if (ending == STOP) {
            (void)storage_stop(h);
        }
        restart(h);
    }
    storage_host_free(h);
}

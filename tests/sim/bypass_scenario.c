/* tests/sim/bypass_scenario.c: logs that bypass a journal which is full most of the time.
 *
 * HOW      The journal's files are tiny, and some appends are larger than a file. Segment syncs are slow, so the logs that bypass the
 *          journal hold old files while the others fill the new ones. The preferred way of writing changes at random.
 * CHECKS   When the load pauses, every accepted append becomes durable and every log takes another one. A crash loses nothing.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_storage.h"

enum { LIVES = 2, BURSTS = 4, STEPS_MAX = 200, WAITS_MAX = 1000, WAIT_US = 10 * 1000 };

static int below(struct storage_host *h, int n)
{
    return (int)sim_random_below(sim_random(h->sim), (uint64_t)n);
}

static void step(struct storage_host *h, int large_percent)
{
    int what = below(h, 100);

    if (what < 55) {
        bool is_large = below(h, 100) < large_percent;
        struct storage_sent sent = {.records = 1 + below(h, is_large ? 12 : 3),
                                    .value_bytes = is_large ? 8000 : below(h, 2000),
                                    .timestamp = 1000,
                                    .producer = -1};
        enum err e = storage_append(h, below(h, 2) == 0 ? 0 : below(h, STORAGE_LOGS), &sent);

        SCENARIO_CHECK(e == OK || e == ERR_LIMIT, "append: %s", err_name(e));
    } else if (what < 99) {
        (void)storage_turn(h);
        sim_run_for(h->sim, (uint64_t)below(h, 3000));
    } else {
        h->stores[0]->disk->trial.prefers_bypass = below(h, 3) > 0;
    }
}

static void check_progress(struct storage_host *h, int log)
{
    const struct storage_sent small = {.records = 1, .value_bytes = 10, .producer = -1};
    const struct plog *l = h->logs[log].log;
    bool has_appended = false;

    for (int i = 0; i < WAITS_MAX; i++) {
        has_appended = has_appended || storage_append(h, log, &small) == OK;
        if (has_appended && plog_durable_end(l) == plog_end(l)) {
            return;
        }
        (void)storage_turn(h);
        sim_run_for(h->sim, WAIT_US);
    }
    SCENARIO_CHECK(false, "log %d is stuck; the journal uses %zu files", log,
                   l->store->journal.shared->files.used.len);
}

SCENARIO(a_full_journal_and_bypassing_logs_never_wait_for_each_other, 0)
{
    struct storage_host *h = storage_host_new(run->sim, sim_node_add(run->sim, "10.0.0.1"));
    int large_percent = below(h, 2) == 0 ? 0 : 20;

    h->journal_file_bytes = (uint64_t)16 << (10 + below(h, 3));
    h->bypass_bytes = below(h, 2) == 0 ? 1 : 8000;
    h->memory_bytes = 8 << 20;
    for (int i = 0; i < STORAGE_LOGS; i++) {
        h->logs[i].settings.segment_bytes = 100000 << below(h, 4);
    }
    for (int life = 0; life < LIVES; life++) {
        int cores = below(h, 4) == 0 ? 2 : 1;

        SCENARIO_CHECK(storage_crash_and_restart(h, cores, true) == OK, "start: %s", err_crumb());
        storage_check(h);
        h->stores[0]->journal.shared->files.bytes_max =
            h->journal_file_bytes * (uint64_t)(2 + below(h, 4));
        sim_disk_fault_add(sim_node_disk(h->node),
                           &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                    .path_part = ".log",
                                                    .nth = 1,
                                                    .for_ever = true,
                                                    .slow_us = 1 + (uint64_t)below(h, 10000)});
        for (int burst = 0; burst < BURSTS; burst++) {
            for (int log = 0; log < STORAGE_LOGS; log++) {
                check_progress(h, log);
            }
            for (int i = below(h, STEPS_MAX); i > 0; i--) {
                step(h, large_percent);
            }
        }
        sim_disk_faults_clear(sim_node_disk(h->node));
    }
    SCENARIO_CHECK(storage_crash_and_restart(h, 1, true) == OK, "start: %s", err_crumb());
    storage_check(h);
    storage_host_free(h);
}

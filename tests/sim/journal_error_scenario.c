/* tests/sim/journal_error_scenario.c: writes and fsyncs of the journals fail now and then, on all brokers.
 *
 * PROMISE  No broker needs a restart for that, and a power failure soon after an error loses nothing that was acknowledged.
 */
#include "tests/sim/cluster_stage.h"

#include "broker/core/node.h"
#include "storage/storage_internal.h"

enum {
    ERRORS = 10,
    PAUSE_US_MAX = 100 * 1000,
    BETWEEN_US_MAX = 1000 * 1000,
    RETRIED_US = 3 * 1000 * 1000,
    WAIT_US = 30 * 1000 * 1000,
};

static bool journals_work(void *stage)
{
    const struct cluster_stage *s = stage;

    for (int i = 0; i < s->count; i++) {
        struct node *n = s->brokers[i].node;

        for (int k = 0; n != NULL && k < n->core_count; k++) {
            if (node_core(n, k)->store->journal_err != OK) {
                return false;
            }
        }
    }
    return true;
}

SCENARIO(clusters_continue_after_journal_errors, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    for (int i = 0; i < ERRORS; i++) {
        int broker = (int)sim_random_below(s.random, (uint64_t)s.count);
        struct sim_disk *d = sim_node_disk(s.brokers[broker].machine);

        sim_disk_fault_add(d, &(struct sim_disk_fault){.op = sim_random_below(s.random, 2) == 0
                                                                 ? SIM_DISK_WRITE
                                                                 : SIM_DISK_SYNC,
                                                       .path_part = ".journal",
                                                       .nth = 1,
                                                       .err = ERR_IO});
        sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
        sim_disk_faults_clear(d);
        if (sim_random_below(s.random, 4) == 0) {
            cluster_stage_power_cut(&s, broker);
        }
    }
    SCENARIO_CHECK(cluster_stage_wait(&s, journals_work, RETRIED_US), "a journal stays failed");
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* tests/sim/node_disk_scenario.c: a broker on a failing disk.
 *
 * PROMISE  Acknowledged records were fsynced, and a successful fsync is trusted. The disk may fail any operation, lose unsynced
 *          data or be full, in combination with kills and power cuts. Once it works again and the broker has restarted,
 *          every acknowledged record is present. Meanwhile clients may get retriable errors, but never
 *          wrong data.
 */
#include "tests/sim/node_trouble.h"

enum {
    TROUBLE_COUNT_MAX = 12,
    TROUBLE_EVERY_US = 2000000,
    THROTTLE_US_MAX = 300000,
    VALUE_BYTES_MAX = 12000,
    LAST_US_MIN = 2500000, /* long enough for the broker to start */
    LAST_US_MAX = 8000000,
    HEALTHY_US_MAX = 120000000,
    SICK_PARTITION = 3,
};

SCENARIO(a_node_on_a_failing_disk_keeps_what_it_acknowledged, SIM_WITH_NET_ERRORS)
{
    struct node_stage s = {
        .sim = run->sim, .seed = run->seed, .start_may_fail = true, .stop_may_fail = true};
    int troubles = (int)sim_random_range(sim_random(run->sim), 1, TROUBLE_COUNT_MAX);

    s.value_bytes_max = sim_random_below(sim_random(run->sim), 2) == 0 ? 0 : VALUE_BYTES_MAX;
    s.pause_us_max = (uint32_t)sim_random_below(sim_random(run->sim), THROTTLE_US_MAX);
    node_stage_set(&s);
    for (int i = 0; i < troubles; i++) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        node_stage_check_clients(&s);
        node_trouble_disk(&s);
    }
    node_trouble_heal(&s);
    node_stage_check(&s);
    node_stage_teardown(&s);
}

/* -- the disk is too full at startup to record how the previous run ended -- */

SCENARIO(a_start_that_cannot_raise_its_epochs_leaves_partitions_that_take_records, 0)
{
    struct node_stage s = {.sim = run->sim, .seed = run->seed};

    s.pause_us_max = THROTTLE_US_MAX;
    node_stage_set(&s);
    for (int i = (int)sim_random_range(s.random, 1, 3); i > 0; i--) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        sim_disk_fault_add(sim_node_disk(s.machine),
                           &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                    .path_part = "/meta.properties",
                                                    .nth = 1,
                                                    .for_ever = true,
                                                    .err = ERR_NOSPACE});
        node_stage_kill(&s);
        sim_run_for(s.sim, sim_random_range(s.random, LAST_US_MIN, LAST_US_MAX));
        node_stage_stop(&s);
        sim_disk_faults_clear(sim_node_disk(s.machine));
    }
    node_stage_check(&s);
    node_stage_teardown(&s);
}

/* -- the disk fails only for the files of one partition -- */

static const char sick_part[] = "-3/"; /* part of every path of that partition */

static bool healthy_done(void *context)
{
    const struct node_stage *s = context;

    for (int i = 0; i < s->writer_count; i++) {
        if (node_stage_partition_of(i) != SICK_PARTITION && !node_stage_writer_done(s, i)) {
            return false;
        }
    }
    return true;
}

static void sicken(struct node_stage *s)
{
    static const enum sim_disk_op ops[] = {SIM_DISK_OPEN,   SIM_DISK_WRITE, SIM_DISK_SYNC,
                                           SIM_DISK_RENAME, SIM_DISK_MKDIR, SIM_DISK_SYNC_DIR,
                                           SIM_DISK_CLOSE,  SIM_DISK_READ,  SIM_DISK_ANY};
    struct sim_disk_fault f = {.op = ops[sim_random_below(s->random, COUNT_OF(ops))],
                               .path_part = sick_part,
                               .nth = sim_random_range(s->random, 1, 3),
                               .for_ever = sim_random_below(s->random, 4) > 0,
                               .err = ERR_IO};

    sim_note(s->sim, "operation %d of partition %d fails", (int)f.op, SICK_PARTITION);
    sim_disk_fault_add(sim_node_disk(s->machine), &f);
}

SCENARIO(a_log_whose_files_fail_leaves_the_others_alone, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct node_stage s = {.sim = run->sim,
                           .seed = run->seed,
                           .writer_count = NODE_STAGE_WRITERS_MAX,
                           .value_bytes_max = VALUE_BYTES_MAX,
                           .stop_may_fail = true};

    s.pause_us_max = (uint32_t)sim_random_below(sim_random(run->sim), THROTTLE_US_MAX / 4);
    node_stage_set(&s);
    for (int i = (int)sim_random_range(s.random, 1, 4); i > 0; i--) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        sicken(&s);
    }
    for (int i = (int)sim_random_below(s.random, 3); i > 0; i--) {
        sim_run_for(s.sim, sim_random_below(s.random, TROUBLE_EVERY_US));
        node_trouble_restart(&s);
    }
    SCENARIO_CHECK(sim_run_until(s.sim, healthy_done, &s, HEALTHY_US_MAX),
                   "writers of a healthy partition do not come to their end");
    node_stage_check_clients(&s);
    node_trouble_heal(&s);
    node_stage_check(&s);
    node_stage_teardown(&s);
}

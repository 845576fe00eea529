/* tests/sim/command_scenario.c: tests of the command runner and of copies of simulated directories.
 *
 * A command is killed at each of its requests in turn, and an offline command reads a copy of a running node.
 * `weir produce` waits for a topic that is being created, unless the broker creates none.
 */
#include "tests/sim/command.h"

#include "base/log.h"
#include "tests/sim/script_client.h"
#include "tests/sim/sim_disk_copy.h"

static void kill_at_each_request(struct command how)
{
    struct command_result r = {.status = COMMAND_KILLED};

    while (r.status == COMMAND_KILLED) {
        how.dies_at++;
        r = command_run(&how, "topic create made -p 2 --if-not-exists -b 10.0.0.1");
        SCENARIO_CHECK(r.status == (r.requests == how.dies_at ? COMMAND_KILLED : 0),
                       "status %d after %u requests: %s", r.status, r.requests, r.err);
    }
    SCENARIO_CHECK(how.dies_at > 2, "the command was not killed");
}

SCENARIO(commands_run_on_simulated_machines, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct cluster_stage s = {.run = run, .count = 3};

    log_level_set(LOG_OFF);
    struct script_client *client = script_client_begin(&s);
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct sim_disk *disk = sim_node_disk(how.machine);

    kill_at_each_request(how);
    struct command_result r = command_run(&how, "topic describe missing -b 10.0.0.1");

    SCENARIO_CHECK(r.status != 0 && strstr(r.err, "missing") != NULL, "it printed %s", r.err);
    sim_disk_put(disk, "/copy/old/file", BYTES("replaced"));
    sim_disk_copy(sim_node_disk(s.brokers[1].machine), "/data0", disk, "/copy");
    sim_node_power_off(how.machine);
    r = command_run(&how, "raft recover -d /copy --dry-run -o jsonl");
    SCENARIO_CHECK(command_number(command_row(r.out, "cluster_id", "simulated"), "node") == 1,
                   "the copy is not that of node 1: %s%s", r.out, r.err);
    SCENARIO_CHECK(!sim_node_up(how.machine), "the machine is still up");
    SCENARIO_CHECK(!sim_disk_exists(disk, "/copy/old"), "the old directory was not replaced");
    script_client_end(client);
    log_level_set(level);
}

SCENARIO(produce_waits_for_a_slow_topic_creation, SIM_FEW_SEEDS)
{
    enum { SLOW_SYNC_US = 900 * 1000 };
    const bool creates = run->seed % 2 == 1;
    const char *const settings[] = {"auto.create.topics.enable", creates ? "true" : "false", NULL};
    struct cluster_stage s = {.run = run, .count = 1, .settings = settings};
    struct script_client *client = script_client_begin(&s);
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct sim_disk *disk = sim_node_disk(s.brokers[0].machine);
    const uint64_t began_us = sim_now(run->sim);

    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){
                  .op = SIM_DISK_SYNC, .nth = 1, .for_ever = true, .slow_us = SLOW_SYNC_US});
    const struct command_result r = command_run(&how, "produce new value -b 10.0.0.1");

    SCENARIO_CHECK(creates ? r.status == 0 : strstr(r.err, "there is no topic") != NULL,
                   "status %d: %s", r.status, r.err);
    SCENARIO_CHECK(creates || sim_now(run->sim) - began_us < SLOW_SYNC_US,
                   "it has waited for nothing");
    sim_disk_faults_clear(disk);
    script_client_end(client);
}

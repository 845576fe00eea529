/* tests/sim/command.h: runs a real `weir` command line on a simulated machine, with its network, disk and clock.
 *
 *     struct command how = {.machine = sim_node_add(sim, "10.0.6.1"), .arena = arena};
 *     struct command_result r = command_run(&how, "topic trim t --to %d --yes -o jsonl -b 10.0.0.1", 5);
 *     int64_t start = command_number(command_row(r.out, "topic", "t"), "start");
 *
 * The command's waits run the world, so call it from the scenario and not from an event.
 *
 * LIMITS  Standard input, files that a command reads by name (schemas, properties), HTTP and TLS are not simulated.
 */
#pragma once

#include "base/arena.h"
#include "tests/sim/env_sim.h"

enum { COMMAND_KILLED = 137 };

struct command {
    /* The machine that runs the command, and nothing else. If the machine is down, as a stopped
     * broker is for an offline command, it is down again afterwards. sim_disk_crash_in() and
     * sim_disk_kill_in() interrupt the command at a disk operation. */
    struct sim_node *machine;
    struct arena *arena; /* for the result */
    const char *user;    /* the user for SASL/PLAIN, as in kafka_link.h; NULL for no login */
    /* The command is killed at this request, counted from 1, just before or soon after sending it.
     * 0: never. */
    uint32_t dies_at;
    /* Called before each request, to inject a fault. It may run the world. May be NULL. */
    void (*on_request)(void *context, uint32_t number);
    void *context;
};

struct command_result {
    int status;            /* enum cli_exit, or COMMAND_KILLED */
    const char *out, *err; /* the command's standard output and standard error */
    uint32_t requests;
};

/* Runs a command. The line omits "weir", and is split at spaces. The seed fails if the command runs
 * for more than ten simulated minutes. */
struct command_result command_run(const struct command *how, const char *format, ...)
    PRINTF_LIKE(2, 3);

/* For the output of -o jsonl: the first line in which `key` has this string as its value; null if there is none. */
struct bytes command_row(const char *out, const char *key, const char *value);
/* Returns the key's number in a line from command_row(), or -1 if there is none. */
int64_t command_number(struct bytes row, const char *key);

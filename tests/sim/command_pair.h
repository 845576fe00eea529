/* tests/sim/command_pair.h: a test fixture: a cluster and a single source broker, both driven by real commands. */
#pragma once

#include "tests/sim/command.h"
#include "tests/sim/script_client.h"

/* Suffixes that direct a command line to one of the clusters. */
#define ON_SOURCE " -b 10.0.9.1"
#define ON_TARGET " -b 10.0.0.1"

struct command_pair {
    struct cluster_stage source, target;
    struct script_client *source_client, *target_client;
    struct command how;
};

/* `settings` apply to both clusters: name, value, ..., NULL. */
void pair_begin(struct command_pair *p, struct scenario_run *run, int target_count,
                const char *const *settings);
void pair_end(struct command_pair *p);
void pair_sleep_ms(const struct command_pair *p, uint64_t ms);

/* Runs a command that must exit with `status`, and returns its output and its errors. */
const char *pair_run(const struct command_pair *p, int status, const char *line);
/* Like pair_run(), and checks that the output or the errors contain `text`. */
void pair_expect(const struct command_pair *p, int status, const char *line, const char *text);
/* Repeats the command until it prints `text`. */
void pair_await(const struct command_pair *p, const char *line, const char *text);
const char *pair_format(const struct command_pair *p, const char *format, ...) PRINTF_LIKE(2, 3);
/* Creates the link "dr", and waits until it has caught up. */
void pair_link(const struct command_pair *p);

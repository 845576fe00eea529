/* tests/sim/everything/terminal.h: runs `weir` commands as the administrator, with the first voter as the bootstrap broker.
 *
 * The commands run the world, so call these functions from a part's steps and not from an event.
 */
#pragma once

#include "tests/sim/command.h"
#include "tests/sim/everything/world.h"

/* Adds a machine with this address, on which the commands run. */
static inline struct command terminal_add(struct world *w, const char *host)
{
    return (struct command){.machine = sim_node_add(w->sim, host),
                            .arena = &w->scratch,
                            .user = world_user(w, WORLD_ADMIN)};
}

/* Kills the command at request `dies_at`, unless that is 0. */
static inline struct command_result terminal_run(struct world *w, struct command how,
                                                 const char *line, uint32_t dies_at)
{
    how.dies_at = dies_at;
    return command_run(&how, "%s --timeout 2 -b %s", line, w->cluster.voters[0].at.host);
}

/* Repeats the command until it succeeds. Call it only after the faults have ended. */
static inline void terminal_insist(struct world *w, struct command how, const char *line)
{
    enum { TRIES = 60 };
    struct command_result r;

    for (int i = 0; (r = terminal_run(w, how, line, 0)).status != 0; i++) {
        SCENARIO_CHECK(i < TRIES, "without faults, '%s' fails: %s", line, r.err);
        sim_run_for(w->sim, SECOND_US);
    }
}

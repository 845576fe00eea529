/* tests/sim/operator/shell.h: how the operator runs commands. A line has no "weir" and no -b.
 *
 * A command may fail if it says why. The seed fails if a step of the manual keeps failing. The operator's machine loses power after
 * each command, so only durable files count.
 */
#pragma once

#include "tests/sim/command.h"
#include "tests/sim/operator/estate.h"

/* Runs the command once, without faults. */
struct command_result shell_try(struct estate *e, const struct site *s, const char *line);
/* Repeats the command until it succeeds, and returns its output. */
const char *shell_until(struct estate *e, const struct site *s, const char *line);
/* Like shell_until(), for a step that changes something. Depending on the seed, the command is
 * killed, nodes crash while it runs, and it is run again after its success. */
void shell_step(struct estate *e, struct site *s, const char *line);
/* Like shell_step(). Once the faults are over, `remedy` gets the error output of each failed attempt. */
typedef void shell_remedy(struct estate *e, const char *error);
void shell_step_with_remedy(struct estate *e, struct site *s, const char *line,
                            shell_remedy *remedy);
/* A step on the data directory of a stopped node, which may lose power meanwhile. */
void shell_offline_step(struct estate *e, const struct site *s, int broker, const char *line);

/* Waits until all nodes are voters of the metadata quorum. */
void shell_await_voters(struct estate *e, const struct site *s);
/* Like shell_await_voters(), and waits until `weir cluster health` succeeds. */
void shell_await_health(struct estate *e, const struct site *s);
/* Gives the bucket to a primary that may count as a copy in a new location (docs/remote-restore.md). */
void shell_confirm_copy(struct estate *e);

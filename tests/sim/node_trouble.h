/* tests/sim/node_trouble.h: injects one random fault into the machine of tests/sim/node_stage.h. */
#pragma once

#include "tests/sim/node_stage.h"

/* A fault that leaves the disk working: a kill, a shutdown, a power loss (also during a disk operation) or a pause.
 * Does nothing while the broker is down. */
void node_trouble(struct node_stage *s);
/* Makes the disk fail or fill up, or restarts the broker. The stage must have start_may_fail and stop_may_fail set. */
void node_trouble_disk(struct node_stage *s);
/* Restarts the broker by a kill, a power loss or a clean shutdown. */
void node_trouble_restart(struct node_stage *s);
/* Ends all disk faults and restarts the broker, then cuts power once more. */
void node_trouble_heal(struct node_stage *s);

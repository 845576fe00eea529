/* broker/coordinators/host.h: implements struct coordinator_host on a broker core and the log of a partition. */
#pragma once

#include "broker/coordinators/coordinator.h"
#include "broker/partition/machine.h"

/* Returns the host for a machine's coordinator. It is valid as long as the machine. */
struct coordinator_host coordinator_host_of(struct machine *m);
/* Returns the coordinator's state, with which to serve the call. If the state machine is not active, responds to the call with an
 * error and returns NULL. */
void *coordinator_state_for(const struct machine *m, struct coordinator_call *call);

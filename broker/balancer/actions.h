/* broker/balancer/actions.h: validates and stores what an operator asks of the balancer (enum balancer_action). */
#pragma once

#include "broker/balancer/snapshot.h"
#include "broker/metadata/metadata.h"
#include "schema/alter_balancer.h"

/* Returns true if the action is valid in this image. Otherwise sets the error in `out`. Any core. */
bool action_check(const struct image *image, const struct proposal *action, struct arena *arena,
                  struct alter_balancer_response *out);
/* True if the action's intents are stored already. Any core. */
bool action_is_stored(const struct image *image, const struct proposal *action);
/* Checks the action again, and writes its records. Call it inside decide(). */
void action_put(struct metadata *m, const struct proposal *action, int64_t throttle,
                struct arena *arena, struct alter_balancer_response *out);
/* Returns how many running moves a BALANCER_CANCEL would revert. Any core. */
int32_t action_count_reverts(const struct image *image, const struct proposal *action);

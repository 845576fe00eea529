/* broker/registry/api/topics.h: what the cluster's topics mean for a subject. Neither function ends the call. */
#pragma once

#include "broker/registry/api/candidate.h"

/* True if the subject belongs to a topic that is a read-only mirror. */
bool rest_is_mirrored(const struct rest_call *x, struct bytes subject);
/* If a topic validates the data of the subject, and the parsed candidate has a constraint that cannot be checked, that topic would reject
 * all its records. Returns a message that says so, or null. */
struct bytes rest_validation_obstacle(struct rest_call *x, const struct rest_candidate *c);

/* broker/sqs/catalog/unenforced.h: attributes that protect something at Amazon but have no effect here, such as a policy or a KMS key. */
#pragma once

#include "base/arena.h"
#include "broker/config/config.h"
#include "broker/core/caller.h"

/* Returns null if the caller may store such an attribute: the cluster is not secured, or the operator has chosen to accept them. Otherwise
 * returns the message for the refusal, in the arena. */
struct bytes sqs_unenforced_refusal(const struct config *config, const struct caller *caller,
                                    struct arena *arena, struct bytes attribute);

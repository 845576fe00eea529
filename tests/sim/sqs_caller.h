/* tests/sim/sqs_caller.h: an SQS client whose calls run the world until they end. Use it from the scenario, not from an event. */
#pragma once

#include "base/json/json_tree.h"
#include "tests/sim/env_sim.h"

struct sqs_caller;

/* Starts the client on a new machine with this address. Responses are parsed into the arena. */
struct sqs_caller *sqs_caller_new(struct sim *sim, const char *host, struct arena *arena);
void sqs_caller_free(struct sqs_caller *c);
/* Sends one request, in whose text ' stands for ". Returns NULL unless status 200 arrives within a few seconds. */
const struct json_node *sqs_caller_try(struct sqs_caller *c, const char *host, const char *action,
                                       const char *json);

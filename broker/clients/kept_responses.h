/* broker/clients/kept_responses.h: the controller's latest responses to forwarded requests.
 *
 * A connection between nodes is closed after a short silence, and the responses that were due on it are lost. The forwarding node
 * then resends its requests. Executing a CreateTopics again would report that the topic exists, so the first response is repeated.
 *
 * The number and the total size of the responses are limited; the oldest are dropped. All functions run on core 0.
 */
#pragma once

#include "base/bytes.h"

struct core;

enum { KEPT_RESPONSES_MAX = 1024, KEPT_RESPONSES_BYTES_MAX = 1 << 20 };

/* Keeps a copy of the response to request `id` of `node`, unless it is too large or memory is short. */
void kept_responses_add(struct core *c, int32_t node, uint64_t id, struct bytes response);
/* Returns the response, valid until the next call of another function here, or null if it is not kept. */
struct bytes kept_responses_find(const struct core *c, int32_t node, uint64_t id);
void kept_responses_free(struct core *c);

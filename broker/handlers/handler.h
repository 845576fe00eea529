/* broker/handlers/handler.h: all that a request handler may include, besides its own schema.
 *
 * A handler is void handle_<api>(struct request *rq, const struct <api>_request *in, struct <api>_response
 * *out). It runs on the connection's core. `in` and `out` live in the request's arena, as does everything it
 * allocates: it never frees. It fills `out` and returns; or it starts operations, each of which holds the
 * request (request_hold) until its done() released it (request_release); the reply leaves when the last
 * hold is gone, always after the replies to the connection's earlier requests. Dispatch holds the request
 * while the handler runs.
 *
 * Failure: an exhausted arena closes the connection (look at nothing, loops run zero times); what a client
 * did wrong is a Kafka error in `out`; kafka_error_of() translates what storage and metadata say.
 */
#pragma once

#include "base/arena.h"
#include "base/log.h"
#include "broker/config/config.h"
#include "broker/core/core.h"
#include "broker/core/request.h"
#include "broker/image/image.h"
#include "broker/metadata/metadata.h"
#include "broker/partition/partition.h"
#include "broker/security/access.h"
#include "schema/dispatch.h"
#include "schema/errors.h"

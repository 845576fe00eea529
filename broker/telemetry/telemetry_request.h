/* broker/telemetry/telemetry_request.h: serves GetTelemetrySubscriptions and PushTelemetry (KIP-714).
 *
 * Both functions are called on the request's core, and hold the request while the instance's core serves it.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/get_telemetry_subscriptions.h"
#include "schema/push_telemetry.h"

void telemetry_get_subscriptions(struct request *rq,
                                 const struct get_telemetry_subscriptions_request *in,
                                 struct get_telemetry_subscriptions_response *out);
void telemetry_push(struct request *rq, const struct push_telemetry_request *in,
                    struct push_telemetry_response *out);

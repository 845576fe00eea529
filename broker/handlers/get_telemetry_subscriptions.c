/* broker/handlers/get_telemetry_subscriptions.c: GetTelemetrySubscriptions (KIP-714): which metrics a client is to push.
 *
 * ApiVersions lists it only while a subscription exists. It is always served, because clients remember what was listed.
 */
#include "schema/get_telemetry_subscriptions.h"
#include "broker/handlers/handler.h"

#include "broker/telemetry/telemetry_request.h"

void handle_get_telemetry_subscriptions(struct request *rq,
                                        const struct get_telemetry_subscriptions_request *in,
                                        struct get_telemetry_subscriptions_response *out)
{
    telemetry_get_subscriptions(rq, in, out);
}

/* broker/handlers/push_telemetry.c: PushTelemetry (KIP-714): a client delivers its metrics. Advertised like GetTelemetrySubscriptions.
 *
 * The rules are in broker/telemetry/telemetry_request.c.
 */
#include "schema/push_telemetry.h"
#include "broker/handlers/handler.h"

#include "broker/telemetry/telemetry_request.h"

void handle_push_telemetry(struct request *rq, const struct push_telemetry_request *in,
                           struct push_telemetry_response *out)
{
    telemetry_push(rq, in, out);
}

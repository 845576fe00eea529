/* broker/handlers/sasl_authenticate.c: SaslAuthenticate: one step of the mechanism that SaslHandshake chose.
 *
 * From version 1 on, the last response tells the client when it must authenticate again (KIP-368).
 */
#include "schema/sasl_authenticate.h"
#include "broker/handlers/handler.h"

#include "broker/controller/registration.h"
#include "broker/security/sasl_session.h"

void handle_sasl_authenticate(struct request *rq, const struct sasl_authenticate_request *in,
                              struct sasl_authenticate_response *out)
{
    sasl_session_authenticate(rq, in, out, registration_is_awaited(rq->core));
}

/* broker/security/sasl_session.h: SaslHandshake and SaslAuthenticate.
 *
 * The connection enforces the order of requests, delays a failure and ends an expired session (login.h). The session runs the
 * mechanism and decides who the client is. A client learns only that its login failed; the cause goes to the log and the audit
 * trail.
 */
#pragma once

#include "broker/core/request.h"
#include "schema/sasl_authenticate.h"
#include "schema/sasl_handshake.h"

void sasl_session_handshake(struct request *rq, const struct sasl_handshake_request *in,
                            struct sasl_handshake_response *out);
/* Serves SaslAuthenticate, and may respond asynchronously. `is_behind` means that the node's metadata may still lack stored users and
 * tokens. If a SCRAM login begins in that state and fails, it gets no error response, because clients treat an error as final. It is
 * counted and logged as a failure, and its connection is closed. */
void sasl_session_authenticate(struct request *rq, const struct sasl_authenticate_request *in,
                               struct sasl_authenticate_response *out, bool is_behind);

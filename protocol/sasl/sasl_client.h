/* protocol/sasl/sasl_client.h: the client's side of a login, as a sequence of Kafka frames. It does no socket I/O.
 *
 *     struct bytes request, response = BYTES_NULL;
 *     while ((e = sasl_client_step(client, response, &request)) == OK && request.at != NULL) {
 *         send `request`; read a 4-byte size, and that many bytes into `response`
 *     }
 *
 * It sends SaslHandshake v1 and SaslAuthenticate v1, which Kafka has served since 2.2. ApiVersions may precede them. To
 * re-authenticate, run a new client on the same connection while no other request is in flight.
 *
 * A step may block: it derives a SCRAM key, or calls a KDC or a token endpoint. A broker must run it as a job on a helper lane.
 */
#pragma once

#include "base/env.h"
#include "protocol/sasl/credentials.h"

/* The caller may reject a response that is larger than this. */
enum { SASL_RESPONSE_BYTES_MAX = 64 << 10 };

struct sasl_client;

/* `credentials` must outlive the client. `host` is the server's name as it was dialed, which GSSAPI needs. Can fail with ERR_NOMEM. */
enum err sasl_client_new(struct env *env, const struct sasl_credentials *credentials,
                         struct bytes host, struct sasl_client **out);
/* `c` may be NULL. */
void sasl_client_free(struct sasl_client *c);

/* Blocks. `response` is the last response without its size, or BYTES_NULL at first. `request` gets the next frame with its size,
 * valid until the client is freed, or BYTES_NULL when the login has succeeded. After an error, close the connection. err_reason()
 * explains it and holds no secret.
 *   ERR_USAGE        the credentials or the mechanism were rejected; trying again will not help
 *   ERR_UNSUPPORTED  libcurl or Kerberos is not available
 *   ERR_MALFORMED    the server broke the protocol, or did not prove that it knows the SCRAM credential
 *   ERR_IO           the token endpoint or the KDC could not be reached */
enum err sasl_client_step(struct sasl_client *c, struct bytes response, struct bytes *request);

/* Returns the session lifetime after a successful login, or 0 if it is unlimited. The server closes the connection at the first
 * request after the session has expired. */
int64_t sasl_client_session_ms(const struct sasl_client *c);

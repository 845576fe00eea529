/* broker/clients/client_list.c: records the software name from ApiVersions, and the client id from the request header.
 *
 * Only the login requests and the first request after the login are examined. Every later request costs one comparison.
 */
#include "broker/clients/client_list.h"

#include "broker/clients/connection.h"
#include "schema/api_versions.h"
#include "schema/apis.h"

#include <stdio.h>

void client_identity_note(struct client_identity *identity, const struct request *rq)
{
    if (rq->client_id.len > 0) {
        (void)snprintf(identity->client_id, sizeof(identity->client_id), "%.*s",
                       BYTES_ARG(rq->client_id));
    }
    if (rq->api_key != API_API_VERSIONS) {
        identity->is_complete =
            rq->api_key != API_SASL_HANDSHAKE && rq->api_key != API_SASL_AUTHENTICATE;
        return;
    }
    const struct api_versions_request *in = rq->in;
    if (in->client_software_name.len > 0 && in->client_software_version.len > 0) {
        (void)snprintf(identity->software, sizeof(identity->software), "%.*s %.*s",
                       BYTES_ARG(in->client_software_name), BYTES_ARG(in->client_software_version));
    }
}

void client_list_visit(struct core *c, void (*each)(void *context, const struct client_view *one),
                       void *context)
{
    list_for_each (&c->connections->open, link) {
        const struct connection *one = CONTAINER_OF(link, struct connection, link);
        uint64_t connected_us = c->now_us - MIN(one->opened_us, c->now_us);

        each(context,
             &(struct client_view){.client_id = bytes_of(one->identity.client_id),
                                   .software = bytes_of(one->identity.software),
                                   .peer = &one->peer,
                                   .listener = one->listener,
                                   .principal = one->is_authenticated ? login_principal(&one->login)
                                                                      : BYTES_NULL,
                                   .connected_ms = (int64_t)(connected_us / US_PER_MS),
                                   .bytes = one->moved});
    }
}

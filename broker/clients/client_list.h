/* broker/clients/client_list.h: what a client has said about itself, and the list of a core's client connections.
 *
 * OWNER  The connection's core.
 */
#pragma once

#include "broker/core/client_view.h"
#include "broker/core/request.h"

enum { CLIENT_ID_BYTES_KEPT = 96, CLIENT_SOFTWARE_BYTES_KEPT = 48 };

/* Part of a connection, and zeroed at first. Longer texts are truncated. */
struct client_identity {
    char client_id[CLIENT_ID_BYTES_KEPT];
    char software[CLIENT_SOFTWARE_BYTES_KEPT]; /* "librdkafka 2.3.0"; empty: not said */
    bool is_complete;                          /* later requests need not be noted */
};

/* Takes the client id and the software from a decoded request. */
void client_identity_note(struct client_identity *identity, const struct request *rq);

/* Calls `each` for every open connection of this core. The view is valid during the call. A connection that is moving to another
 * core is left out. */
void client_list_visit(struct core *c, void (*each)(void *context, const struct client_view *one),
                       void *context);

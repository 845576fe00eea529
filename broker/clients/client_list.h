/* broker/clients/client_list.h: the client id and software name of each connection, and the list of a core's client connections.
 *
 * OWNER  The connection's core.
 */
#pragma once

#include "broker/core/client_view.h"
#include "broker/core/request.h"

enum { CLIENT_ID_BYTES_KEPT = 96, CLIENT_SOFTWARE_BYTES_KEPT = 80 };

/* Embedded in a connection, and zero-initialized. Strings that do not fit are truncated. */
struct client_identity {
    char client_id[CLIENT_ID_BYTES_KEPT];
    char software[CLIENT_SOFTWARE_BYTES_KEPT]; /* "librdkafka 2.3.0"; empty if not sent */
    bool is_complete;                          /* later requests are not examined */
};

/* Takes the client id and the software from a decoded request. */
void client_identity_note(struct client_identity *identity, const struct request *rq);

/* Calls `each` for every open connection of this core. The view is valid during the call. A connection that is moving to another
 * core is left out. */
void client_list_visit(struct core *c, void (*each)(void *context, const struct client_view *one),
                       void *context);

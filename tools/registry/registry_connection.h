/* tools/registry/registry_connection.h: one connection to a schema registry, over Kafka's protocol or HTTP.
 *
 * Open and close it on the command's thread. One thread at a time may send.
 */
#pragma once

#include "tools/registry/registry_address.h"
#include "tools/registry/registry_client.h"

struct registry_connection;

/* With `is_extra`, a connection to the cluster has its own client instead of c->client. `address` must outlive the
 * connection. Returns the errors of client_new() and http_client_open(). */
enum err registry_connection_open(struct cli *c, const struct registry_address *address,
                                  bool is_extra, struct registry_connection **out);
void registry_connection_close(struct registry_connection *conn);

/* Like registry_send(), but a reply with the status 200 is not parsed: call->json stays NULL and call->text has the body. */
enum err registry_connection_send(struct registry_connection *conn, struct arena *arena,
                                  struct registry_call *call);

/* tools/registry/registry_link.h: one connection to a schema registry, over Kafka's protocol or HTTP.
 *
 * Open and close it on the command's thread. One thread at a time may send.
 */
#pragma once

#include "tools/registry/registry_address.h"
#include "tools/registry/registry_client.h"

struct registry_link;

/* With `is_extra`, a link to the cluster makes its own connection instead of using c->client. `address` must outlive the link.
 * Errors as client_new() and http_client_open(). */
enum err registry_link_open(struct cli *c, const struct registry_address *address, bool is_extra,
                            struct registry_link **out);
void registry_link_close(struct registry_link *link);

/* Like registry_send(), but a reply with the status 200 is not parsed: call->json stays NULL and call->text has the body. */
enum err registry_link_send(struct registry_link *link, struct arena *arena,
                            struct registry_call *call);

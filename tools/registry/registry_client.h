/* tools/registry/registry_client.h: sends REST requests to a schema registry.
 *
 * There are two transports. By default a request travels as a RegistryRequest over the command's Kafka connection, with its
 * address and login. If the command has a registry URL (registry_address.h), it goes to that server over HTTP or HTTPS.
 * A command that runs inside a broker always uses the first.
 *
 * All calls block, on the command's thread. No message contains a password or a token.
 */
#pragma once

#include "protocol/registry/client/registry_call.h"
#include "tools/cli/cli.h"

struct registry_address;

/* Opens the command's registry. With the default transport it calls cli_connect() if the command has not connected yet. It sends
 * no registry request. Prints its errors and returns an exit code. */
int registry_connect(struct cli *c, struct registry_client **out);
/* Like registry_connect(), for the registry at `address`. */
int registry_connect_at(struct cli *c, const struct registry_address *address,
                        struct registry_client **out);
/* `client` may be NULL. */
void registry_close(struct registry_client *client);

/* For messages: "the schema registry at URL", without a login, or "the cluster's schema registry". */
const char *registry_name(const struct registry_client *r);

/* Like registry_send(), but every status other than 200 is a failure. Prints it after `what` and returns an exit code. */
int registry_ask(struct registry_client *r, struct arena *arena, struct registry_call *call,
                 struct bytes what);
/* Prints a failure of registry_send() and returns the exit code. */
int registry_fail_err(const struct registry_client *r, enum err e);
/* CLI_OK for OK, and otherwise registry_fail_err(). */
int registry_check(const struct registry_client *r, enum err e);
/* Prints a reply whose status is not 200 and returns the exit code. */
int registry_fail_reply(const struct registry_client *r, const struct registry_call *call,
                        struct bytes what);

/* Asks whether stored records may use ids that the registry lacks (broker/image/schema_reservation.h). *out is false for a registry
 * other than Weir's. Fails like registry_send(). */
enum err registry_has_reservation(struct registry_client *r, struct arena *arena, bool *out);

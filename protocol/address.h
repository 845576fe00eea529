/* protocol/address.h: parses the addresses of brokers. No I/O; any thread. */
#pragma once

#include "base/env.h"

/* Parses HOST, HOST:PORT, :PORT or [IPV6]:PORT. Can fail with ERR_USAGE, or with ERR_LIMIT if the host name is too long. */
enum err client_parse_address(struct bytes text, struct env_endpoint *out);
/* Removes a leading "NAME://" from one address and returns NAME; empty if there is none. Connections ignore that prefix, as in
 * Kafka's clients. */
struct bytes client_take_scheme(struct bytes *address);
/* Fails with ERR_USAGE unless the text is a well-formed value for client_options.bootstrap. */
enum err client_check_bootstrap(struct bytes bootstrap);

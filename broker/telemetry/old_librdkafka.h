/* broker/telemetry/old_librdkafka.h: recognizes clients that cannot be asked for metrics by prefix.
 *
 * librdkafka before 2.10.1 misreads every prefix but the last. If none of its metrics matches, it sends a null payload, and 2.5.0
 * aborts the process. These clients have only a few metrics, so brokers request all of them.
 */
#pragma once

#include "base/bytes.h"

/* The arguments are the client's software name and version from ApiVersions. Returns true for librdkafka before 2.10.1, and for
 * the bindings that report its version. May run on any core. */
bool is_old_librdkafka(struct bytes name, struct bytes version);

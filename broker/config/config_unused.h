/* broker/config/config_unused.h: security settings that are valid, but have no effect in this configuration.
 *
 * Kafka ignores them too, and nodes with different roles often share one file, so they are reported and not rejected.
 */
#pragma once

#include "broker/config/config.h"

/* Appends "NAME (why it has no effect)" for each such setting, with "; " as the separator. Fails with ERR_LIMIT or ERR_NOMEM. */
enum err config_unused_protections(const struct config *c, struct buf *to);

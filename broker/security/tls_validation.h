/* broker/security/tls_validation.h: tries a change of this broker's dynamic settings on a helper thread, without applying it. */
#pragma once

#include "broker/core/core.h"
#include "broker/image/config_view.h"

/* The limit for concurrent validations on one core. */
enum { TLS_VALIDATIONS_MAX = 16 };

/* `reason` starts with the listener, and is valid during the call. */
typedef void tls_validated(void *owner, enum err e, const char *reason);

/* `puts`, the changed settings, are copied; a null value removes a setting. `done` is called once on this core, unless the node stops
 * first, and never inside this call. ERR_LIMIT, ERR_NOMEM. */
enum err tls_validation_start(struct core *c, struct own_configs puts, tls_validated *done,
                              void *owner);

/* For node_tls_free(), when the lanes have ended and their jobs are dropped. */
void tls_validations_free(struct core *c);

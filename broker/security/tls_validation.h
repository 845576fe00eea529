/* broker/security/tls_validation.h: tries a change of this broker's dynamic settings on a helper thread, without applying it. */
#pragma once

#include "broker/core/core.h"
#include "broker/image/config_view.h"

/* The limit for concurrent validations on one core. */
enum { TLS_VALIDATIONS_MAX = 16 };

/* Receives the result of a validation. `reason` starts with the listener's name, and is valid only during the call. */
typedef void tls_validated(void *owner, enum err e, const char *reason);

/* Starts a validation. `puts` lists the changed settings and is copied. A null value removes a setting. `done` is called once on this
 * core, never inside this call, and not at all if the node stops first. May return ERR_LIMIT or ERR_NOMEM. */
enum err tls_validation_start(struct core *c, struct own_configs puts, tls_validated *done,
                              void *owner);

/* Frees the core's validations. node_tls_free() calls it after the helper threads have ended and their jobs were dropped. */
void tls_validations_free(struct core *c);

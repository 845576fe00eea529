/* broker/registry/api/mode.h: the modes under /mode, which allow or forbid changes. The store has their names. */
#pragma once

#include "broker/registry/api/call.h"

enum rest_mode { REST_READWRITE, REST_READONLY, REST_READONLY_OVERRIDE, REST_IMPORT };

/* The scope's own mode, else its context's, else that of REST_GLOBAL_SCOPE. An outer READONLY_OVERRIDE beats an inner mode. */
enum rest_mode rest_mode_in_scope(const struct rest_call *x, struct bytes scope);
/* Moves the call to the controller, and refuses it there if the scope is read-only. */
bool rest_require_writable(struct rest_call *x, struct bytes scope);

/* broker/registry/api/ids.h: assigns schema ids. */
#pragma once

#include "broker/registry/api/call.h"

/* Chooses the id of a new schema, and adds the changes that reserve it. */
bool rest_assign_id(struct rest_call *x, struct bytes context, int32_t *out);
/* Call it for an id that another registry has assigned. */
bool rest_accept_id(struct rest_call *x, int32_t id);

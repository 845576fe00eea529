/* broker/registry/api/ids.h: assigns schema ids. */
#pragma once

#include "broker/registry/api/call.h"

/* Chooses the id of a new schema, and adds the changes that reserve it. */
bool rest_assign_id(struct rest_call *x, struct bytes context, int32_t *out);
/* Checks an id that another registry has assigned to a schema of x->subject. Refuses it if stored records may use it for another. */
bool rest_accept_id(struct rest_call *x, const struct stored_schema *schema);
/* Protects the ids of the schemas that the call has removed so far (broker/image/schema_deleted.h). */
bool rest_retire_ids(struct rest_call *x);
/* For PUT /config. With weirUnlessTaken=true, refuses to list an id as missing if the id has a schema by now. */
bool rest_check_missing_entry(struct rest_call *x);

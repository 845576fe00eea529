/* broker/registry/api/delete.h: removes versions permanently. */
#pragma once

#include "broker/registry/api/call.h"

/* Removes the versions at these positions, and the schemas that no other version uses. Refuses the call if a version that stays
 * references one of them. */
bool rest_remove_versions(struct rest_call *x, struct schema_range versions);

/* broker/registry/api/renumber.h: frees a version number for a copied schema, without losing the schema that has it. */
#pragma once

#include "broker/registry/api/call.h"

/* Adds the changes that move `old` to another version of its subject, whose next free number is `next`. Its id still resolves, and the
 * schemas that refer to it follow it. The caller then stores `new_id` under the old number. */
bool rest_renumber(struct rest_call *x, struct stored_version old, int32_t new_id, int32_t next);

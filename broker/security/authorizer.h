/* broker/security/authorizer.h: decides what a caller may do. Handlers use broker/security/access.h.
 *
 * The rules are those of Kafka's StandardAuthorizer. A super user may do everything. Otherwise a matching DENY wins, then a matching
 * ALLOW. Without either, access is denied, unless allow.everyone.if.no.acl.found is set and the resource has no ACL at all.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/caller.h"
#include "broker/image/image.h"
#include "protocol/acl.h"

/* Is an authorizer configured? */
bool access_is_enabled(const struct config *config);
/* Sets caller->checks from the settings. request_enter() does that for every request. */
void access_classify(const struct config *config, struct caller *caller);

/* Returns true if `caller` may perform the operation. access_classify() must have been called on `caller` first. A NULL caller is
 * always allowed. If `image` is NULL, only CALLER_UNCHECKED callers are allowed. A denial is not audited. May be called on any
 * core. */
bool caller_allowed(const struct caller *caller, const struct image *image,
                    enum acl_operation operation, enum acl_resource type, struct bytes name);
/* Like caller_allowed(), but returns the bit set of all allowed operations. */
uint32_t caller_operations(const struct caller *caller, const struct image *image,
                           enum acl_resource type, struct bytes name);

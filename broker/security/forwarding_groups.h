/* broker/security/forwarding_groups.h: who may use or change a share group from which the broker forwards messages.
 *
 * Consuming, resetting or configuring such a group takes messages away from a queue. An ACL on the group, which often is one for all
 * groups, is therefore not enough. The caller must also be allowed to end the subscription or the move task. Any core; no state.
 */
#pragma once

#include "broker/security/authorizer.h"

/* caller_operations() for any group. Describe and DescribeConfigs depend only on the group's ACLs. */
uint32_t forwarding_group_operations(const struct caller *caller, const struct image *image,
                                     struct bytes group);

/* From authorizer.c: the operations that the ACLs of this one resource allow. */
uint32_t caller_acl_operations(const struct caller *caller, const struct image *image,
                               enum acl_resource type, struct bytes name);

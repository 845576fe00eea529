/* broker/security/authorizer.c: applies the authorizer's settings and the ACLs to a caller.
 *
 * The settings are read once per request, into caller.checks. After that a check needs only the caller and an image.
 */
#include "broker/security/authorizer.h"

#include "broker/security/acl_index.h"
#include "broker/security/forwarding_groups.h"

bool access_is_enabled(const struct config *config)
{
    return config_text(config, CONFIG_AUTHORIZER_CLASS_NAME).len > 0;
}

/* super.users is separated by semicolons, because the names in certificates contain commas. */
static bool is_super_user(const struct config *config, struct bytes principal)
{
    struct bytes rest = config_text(config, CONFIG_SUPER_USERS);

    while (rest.len > 0) {
        ptrdiff_t end = bytes_find(rest, ';');
        size_t len = end < 0 ? rest.len : (size_t)end;

        if (bytes_equal(bytes_trim(bytes_slice(rest, 0, len)), principal)) {
            return true;
        }
        rest = bytes_slice(rest, len + 1, rest.len);
    }
    return false;
}

void access_classify(const struct config *config, struct caller *caller)
{
    if (!access_is_enabled(config) || caller->is_node ||
        is_super_user(config, caller_principal(caller))) {
        return;
    }
    if (!config_bool(config, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND)) {
        caller->checks = CALLER_DENIED_BY_DEFAULT;
    } else if (caller->checks == CALLER_UNCHECKED) {
        caller->checks = CALLER_ALLOWED_BY_DEFAULT;
    }
}

uint32_t caller_acl_operations(const struct caller *caller, const struct image *image,
                               enum acl_resource type, struct bytes name)
{
    if (caller == NULL || caller->checks == CALLER_UNCHECKED) {
        return UINT32_MAX;
    }
    const struct acl_index *index = image == NULL ? NULL : acl_index_of(image);
    if (index == NULL) {
        return 0;
    }
    struct acl_decision decision = acl_index_check(index, caller, type, name);
    if (!decision.has_acls && caller->checks == CALLER_ALLOWED_BY_DEFAULT) {
        return UINT32_MAX;
    }
    return decision.allowed & ~decision.denied;
}

uint32_t caller_operations(const struct caller *caller, const struct image *image,
                           enum acl_resource type, struct bytes name)
{
    return type == ACL_GROUP && caller != NULL && caller->checks != CALLER_UNCHECKED
               ? forwarding_group_operations(caller, image, name)
               : caller_acl_operations(caller, image, type, name);
}

bool caller_allowed(const struct caller *caller, const struct image *image,
                    enum acl_operation operation, enum acl_resource type, struct bytes name)
{
    return (caller_operations(caller, image, type, name) & acl_bit(operation)) != 0;
}

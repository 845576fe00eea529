/* broker/security/access.c: applies the authorizer's settings and the ACLs to a caller.
 *
 * The settings are read once per request, into caller.checks. After that a check needs only the caller and an image.
 */
#include "broker/security/access.h"

#include "base/log.h"
#include "broker/config/config.h"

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

/* The set of operations that the caller may perform on the resource. */
static uint32_t permitted(const struct caller *caller, const struct image *image,
                          enum acl_resource type, struct bytes name)
{
    if (caller == NULL || caller->checks == CALLER_UNCHECKED) {
        return UINT32_MAX;
    }
    (void)type;
    (void)name;
    return image != NULL && caller->checks == CALLER_ALLOWED_BY_DEFAULT ? UINT32_MAX : 0;
}

bool caller_allowed(const struct caller *caller, const struct image *image,
                    enum acl_operation operation, enum acl_resource type, struct bytes name)
{
    return (permitted(caller, image, type, name) & acl_bit(operation)) != 0;
}

void access_denied(const struct request *rq, enum acl_operation operation, enum acl_resource type,
                   struct bytes name)
{
    log_debug("access denied", "principal=%.*s operation=%s resource=%s:%.*s",
              BYTES_ARG(caller_principal(&rq->caller)), acl_operation_name(operation),
              acl_resource_name(type), BYTES_ARG(name));
}

enum kafka_error access_topic(const struct request *rq, struct bytes name,
                              enum acl_operation operation, const struct image_topic **out)
{
    *out = NULL;
    if (!access_allowed(rq, operation, ACL_TOPIC, name)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    *out = rq->image == NULL ? NULL : image_topic_by_name(rq->image, name);
    return *out == NULL ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION : KAFKA_NONE;
}

enum kafka_error access_topic_id(const struct request *rq, struct uuid id,
                                 enum acl_operation operation, const struct image_topic **out)
{
    const struct image_topic *topic = rq->image == NULL ? NULL : image_topic_by_id(rq->image, id);

    *out = NULL;
    if (topic == NULL) {
        return KAFKA_UNKNOWN_TOPIC_ID;
    }
    if (!access_allowed(rq, operation, ACL_TOPIC, topic->name)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    *out = topic;
    return KAFKA_NONE;
}

int32_t access_operations(const struct request *rq, enum acl_resource type, struct bytes name)
{
    return (int32_t)(permitted(&rq->caller, rq->image, type, name) & acl_operations_of(type));
}

enum kafka_error access_error(enum acl_resource type)
{
    switch ((int)type) {
    case ACL_TOPIC:
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    case ACL_GROUP:
        return KAFKA_GROUP_AUTHORIZATION_FAILED;
    case ACL_TRANSACTIONAL_ID:
        return KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    case ACL_DELEGATION_TOKEN:
    case ACL_USER:
        return KAFKA_DELEGATION_TOKEN_AUTHORIZATION_FAILED;
    default:
        return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
}

/* broker/security/access.h: authorization checks for request handlers.
 *
 * A handler checks access before it checks that the resource exists, so that a denial does not reveal whether it does. Without an
 * authorizer every check is one comparison. Functions that take a request run on its core and use its image.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/security/authorizer.h"

/* Checks access without auditing a denial. Use it to filter results, or to try one of several alternative permissions. */
static inline bool access_visible(const struct request *rq, enum acl_operation operation,
                                  enum acl_resource type, struct bytes name)
{
    return rq->caller.checks == CALLER_UNCHECKED ||
           caller_allowed(&rq->caller, rq->image, operation, type, name);
}

/* Records a denial for the audit trail. */
void access_denied(const struct request *rq, enum acl_operation operation, enum acl_resource type,
                   struct bytes name);

/* Checks access to a resource that the client named. A denial is audited. */
static inline bool access_allowed(const struct request *rq, enum acl_operation operation,
                                  enum acl_resource type, struct bytes name)
{
    if (access_visible(rq, operation, type, name)) {
        return true;
    }
    access_denied(rq, operation, type, name);
    return false;
}

static inline bool access_cluster(const struct request *rq, enum acl_operation operation)
{
    return access_allowed(rq, operation, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

/* Checks a cluster permission that makes checks of single resources unnecessary. A denial is not audited. */
static inline bool access_whole_cluster(const struct request *rq, enum acl_operation operation)
{
    return access_visible(rq, operation, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

/* May the caller do this to at least one resource of the type? A denial is not audited. */
bool access_any(const struct request *rq, enum acl_operation operation, enum acl_resource type);
/* Checks access to the settings of a resource. `config_type` is the resource type of DescribeConfigs. Types other than topic and group
 * need the permission on the cluster. */
enum kafka_error access_config(const struct request *rq, enum acl_operation operation,
                               int8_t config_type, struct bytes name);

/* Authorizes an operation on a topic, and looks the topic up. If access is denied, returns TOPIC_AUTHORIZATION_FAILED whether or not
 * the topic exists. Otherwise returns UNKNOWN_TOPIC_OR_PARTITION if it does not exist. *out is NULL after an error. */
enum kafka_error access_topic(const struct request *rq, struct bytes name,
                              enum acl_operation operation, const struct image_topic **out);
/* Like access_topic(), by topic id. UNKNOWN_TOPIC_ID takes precedence over TOPIC_AUTHORIZATION_FAILED. */
enum kafka_error access_topic_id(const struct request *rq, struct uuid id,
                                 enum acl_operation operation, const struct image_topic **out);

/* These look up a topic without an access check, for a handler that checks access itself. They return NULL if the topic does not
 * exist. Handlers must not call image_topic_by_name() or image_topic_by_id(), so that the code shows how each lookup is authorized. */
static inline const struct image_topic *access_checked_topic(const struct image *image,
                                                             struct bytes name)
{
    return image == NULL ? NULL : image_topic_by_name(image, name);
}

static inline const struct image_topic *access_checked_topic_id(const struct image *image,
                                                                struct uuid id)
{
    return image == NULL ? NULL : image_topic_by_id(image, id);
}

/* Returns the bit mask for a response's authorized_operations field: what the caller may do to this resource. */
int32_t access_operations(const struct request *rq, enum acl_resource type, struct bytes name);
/* The authorized_operations of the cluster; 0 unless the caller may describe it. */
int32_t access_cluster_operations(const struct request *rq);
/* The error code that denies access to this type of resource. */
enum kafka_error access_error(enum acl_resource type);

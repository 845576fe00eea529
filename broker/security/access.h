/* broker/security/access.h: may the caller of this request do that?
 *
 * A handler checks access before it looks at whether the resource exists, so that both cases get the same answer. Without an
 * authorizer every check is one comparison. Functions that take a request run on its core and use its image.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/security/authorizer.h"

/* For filters and alternatives: the client did not ask for this access, so a denial is not audited. */
static inline bool access_visible(const struct request *rq, enum acl_operation operation,
                                  enum acl_resource type, struct bytes name)
{
    return rq->caller.checks == CALLER_UNCHECKED ||
           caller_allowed(&rq->caller, rq->image, operation, type, name);
}

/* Records a denial for the audit trail. */
void access_denied(const struct request *rq, enum acl_operation operation, enum acl_resource type,
                   struct bytes name);

/* For a resource that the client named. A denial is audited. */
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

/* For a permission on the cluster that replaces checks of single resources. A denial is not audited. */
static inline bool access_whole_cluster(const struct request *rq, enum acl_operation operation)
{
    return access_visible(rq, operation, ACL_CLUSTER, ACL_CLUSTER_NAME);
}

/* May the caller do this to at least one resource of the type? A denial is not audited. */
bool access_any(const struct request *rq, enum acl_operation operation, enum acl_resource type);
/* For the settings of a topic or group, or else of the cluster. `config_type` is as in DescribeConfigs. */
enum kafka_error access_config(const struct request *rq, enum acl_operation operation,
                               int8_t config_type, struct bytes name);

/* Looks a topic up for an operation; *out is NULL after an error. TOPIC_AUTHORIZATION_FAILED whether or not the topic exists, then
 * UNKNOWN_TOPIC_OR_PARTITION. */
enum kafka_error access_topic(const struct request *rq, struct bytes name,
                              enum acl_operation operation, const struct image_topic **out);
/* The same by id: UNKNOWN_TOPIC_ID, then TOPIC_AUTHORIZATION_FAILED. */
enum kafka_error access_topic_id(const struct request *rq, struct uuid id,
                                 enum acl_operation operation, const struct image_topic **out);

/* Look a topic up without a check, for a handler that checks the access itself. NULL: there is none. Handlers may not call
 * image_topic_by_name() and image_topic_by_id(), so that every lookup states which case it is. */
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

/* The value of an authorized_operations field. */
int32_t access_operations(const struct request *rq, enum acl_resource type, struct bytes name);
/* The same for the cluster; 0 unless the caller may describe it. */
int32_t access_cluster_operations(const struct request *rq);
/* The error code that denies access to this type of resource. */
enum kafka_error access_error(enum acl_resource type);

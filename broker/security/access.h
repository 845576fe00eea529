/* broker/security/access.h: may this caller do that?
 *
 * The rules are those of Kafka's StandardAuthorizer. A super user may do everything. Otherwise a matching DENY wins, then a matching
 * ALLOW. Without either, access is denied, unless allow.everyone.if.no.acl.found is set and the resource has no ACL at all.
 *
 * A handler checks access before it looks at whether the resource exists, so that both cases get the same answer. Without an
 * authorizer every check is one comparison. Functions that take a request run on its core and use its image.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/image.h"
#include "protocol/acl.h"

/* Is an authorizer configured? */
bool access_is_enabled(const struct config *config);
/* Sets caller->checks from the settings. request_enter() does that for every request. */
void access_classify(const struct config *config, struct caller *caller);

/* On any core, for a classified caller; NULL is unchecked. Without an image, only unchecked callers are allowed. A denial is not
 * audited. */
bool caller_allowed(const struct caller *caller, const struct image *image,
                    enum acl_operation operation, enum acl_resource type, struct bytes name);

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

/* Looks a topic up for an operation; *out is NULL after an error. TOPIC_AUTHORIZATION_FAILED whether or not the topic exists, then
 * UNKNOWN_TOPIC_OR_PARTITION. */
enum kafka_error access_topic(const struct request *rq, struct bytes name,
                              enum acl_operation operation, const struct image_topic **out);
/* The same by id: UNKNOWN_TOPIC_ID, then TOPIC_AUTHORIZATION_FAILED. */
enum kafka_error access_topic_id(const struct request *rq, struct uuid id,
                                 enum acl_operation operation, const struct image_topic **out);

/* The value of an authorized_operations field. */
int32_t access_operations(const struct request *rq, enum acl_resource type, struct bytes name);
/* The error code that denies access to this type of resource. */
enum kafka_error access_error(enum acl_resource type);

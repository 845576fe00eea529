/* broker/security/access.c: the authorization checks that handlers make.
 *
 * broker/security/authorizer.c makes the decision. This file adds Kafka's error codes, and the audit record of a denial.
 */
#include "broker/security/access.h"

#include "broker/security/acl_index.h"
#include "broker/security/audit.h"
#include "protocol/frame.h"

void access_denied(const struct request *rq, enum acl_operation operation, enum acl_resource type,
                   struct bytes name)
{
    audit_record(rq->core,
                 &(struct audit_event){.kind = AUDIT_DENIED,
                                       .principal = caller_principal(&rq->caller),
                                       .listener = rq->caller.listener,
                                       .peer = &rq->caller.peer,
                                       .client_id = rq->client_id,
                                       .api = bytes_of(api_find(rq->api_key)->name),
                                       .operation = bytes_of(acl_operation_name((int)operation)),
                                       .resource_type = bytes_of(acl_resource_name((int)type)),
                                       .resource = name});
}

bool access_any(const struct request *rq, enum acl_operation operation, enum acl_resource type)
{
    /* Check the empty name first. Only wildcard ACLs and the default for resources without ACLs can apply to it. */
    if (access_visible(rq, operation, type, BYTES(""))) {
        return true;
    }
    const struct acl_index *index = rq->image == NULL ? NULL : acl_index_of(rq->image);
    return index != NULL && acl_index_allows_any(index, &rq->caller, operation, type);
}

enum kafka_error access_config(const struct request *rq, enum acl_operation operation,
                               int8_t config_type, struct bytes name)
{
    enum acl_resource type = config_type == RESOURCE_TOPIC   ? ACL_TOPIC
                             : config_type == RESOURCE_GROUP ? ACL_GROUP
                                                             : ACL_CLUSTER;

    return access_allowed(rq, operation, type, type == ACL_CLUSTER ? ACL_CLUSTER_NAME : name)
               ? KAFKA_NONE
               : access_error(type);
}

enum kafka_error access_topic(const struct request *rq, struct bytes name,
                              enum acl_operation operation, const struct image_topic **out)
{
    *out = NULL;
    if (!access_allowed(rq, operation, ACL_TOPIC, name)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    *out = access_checked_topic(rq->image, name);
    return *out == NULL ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION : KAFKA_NONE;
}

enum kafka_error access_topic_id(const struct request *rq, struct uuid id,
                                 enum acl_operation operation, const struct image_topic **out)
{
    const struct image_topic *topic = access_checked_topic_id(rq->image, id);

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
    return (int32_t)(caller_operations(&rq->caller, rq->image, type, name) &
                     acl_operations_of(type));
}

int32_t access_cluster_operations(const struct request *rq)
{
    return access_whole_cluster(rq, ACL_DESCRIBE)
               ? access_operations(rq, ACL_CLUSTER, ACL_CLUSTER_NAME)
               : 0;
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

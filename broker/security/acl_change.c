/* broker/security/acl_change.c: the conditions for changing ACLs.
 *
 * Without an authorizer every change is refused, so that no tool believes that a topic is protected.
 */
#include "broker/security/acl_change.h"

#include "broker/metadata/metadata.h"
#include "broker/security/access.h"

struct acl_refusal acl_change_check(const struct request *rq)
{
    if (!access_cluster(rq, ACL_ALTER)) {
        return (struct acl_refusal){
            KAFKA_CLUSTER_AUTHORIZATION_FAILED,
            BYTES("Changing ACLs needs the Alter permission on the cluster.")};
    }
    if (!access_is_enabled(rq->core->config)) {
        return (struct acl_refusal){KAFKA_SECURITY_DISABLED, BYTES("No Authorizer is configured.")};
    }
    if (!image_allows(rq->image, FEATURE_LEVEL_1)) {
        return (struct acl_refusal){KAFKA_UNSUPPORTED_VERSION,
                                    BYTES("ACLs cannot be changed yet: " FEATURE_LEVEL_ADVICE ".")};
    }
    return (struct acl_refusal){KAFKA_NONE, BYTES_NULL};
}

struct acl_refusal acl_change_failure(enum err e)
{
    return (struct acl_refusal){metadata_error_of(e),
                                BYTES("The change could not be written to the metadata log.")};
}

struct uuid acl_id_with_origin(struct uuid id, struct uuid origin)
{
    if (!uuid_is_zero(origin)) {
        memcpy(id.at, origin.at, sizeof(id.at) / 2);
    }
    return id;
}

bool acl_id_has_origin(struct uuid id, struct uuid origin)
{
    return memcmp(id.at, origin.at, sizeof(id.at) / 2) == 0;
}

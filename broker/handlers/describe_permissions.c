/* broker/handlers/describe_permissions.c: DescribePermissions, one of Weir's own requests: what the caller may do with resources.
 *
 * Kafka's authorized_operations fields are not enough: they need Describe on an existing resource, and a different request for each
 * resource type. This response depends only on the caller's ACLs, so it does not reveal whether a resource exists. The request is
 * never denied, so it writes no audit event.
 */
#include "schema/describe_permissions.h"
#include "broker/handlers/handler.h"

static uint32_t operations_on_any(const struct request *rq, enum acl_resource type)
{
    uint32_t operations = 0;

    for (enum acl_operation operation = ACL_READ; operation < ACL_OPERATION_END; operation++) {
        if ((acl_operations_of(type) & acl_bit(operation)) != 0 &&
            access_any(rq, operation, type)) {
            operations |= acl_bit(operation);
        }
    }
    return operations;
}

static uint32_t operations_on(const struct request *rq, enum acl_resource type, struct bytes name)
{
    uint32_t operations =
        name.at == NULL ? operations_on_any(rq, type) : (uint32_t)access_operations(rq, type, name);

    return type == ACL_TOPIC && access_whole_cluster(rq, ACL_CREATE)
               ? operations | acl_bit(ACL_CREATE)
               : operations;
}

void handle_describe_permissions(struct request *rq, const struct describe_permissions_request *in,
                                 struct describe_permissions_response *out)
{
    out->operations = int32_array_new(rq->arena, in->resources.len);
    for (int32_t i = 0; i < out->operations.len; i++) {
        const struct describe_permissions_request_resource *r = &in->resources.at[i];

        if (r->resource_type >= ACL_TOPIC && r->resource_type < ACL_RESOURCE_END) {
            out->operations.at[i] =
                (int32_t)operations_on(rq, (enum acl_resource)r->resource_type, r->name);
        }
    }
}

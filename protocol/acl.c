/* protocol/acl.c: names of operations and resource types, and which operations imply others.
 *
 * The broker and the command line share these, so that both come to the same result.
 */
#include "protocol/acl.h"

const char *acl_operation_name(int operation)
{
    static const char *const names[ACL_OPERATION_END] = {"Unknown",
                                                         "Any",
                                                         "All",
                                                         "Read",
                                                         "Write",
                                                         "Create",
                                                         "Delete",
                                                         "Alter",
                                                         "Describe",
                                                         "ClusterAction",
                                                         "DescribeConfigs",
                                                         "AlterConfigs",
                                                         "IdempotentWrite",
                                                         "CreateTokens",
                                                         "DescribeTokens",
                                                         "TwoPhaseCommit"};

    return names[operation > 0 && operation < ACL_OPERATION_END ? operation : 0];
}

const char *acl_resource_name(int resource)
{
    static const char *const names[ACL_RESOURCE_END] = {
        "Unknown",         "Any", "Topic", "Group", "Cluster", "TransactionalId",
        "DelegationToken", "User"};

    return names[resource > 0 && resource < ACL_RESOURCE_END ? resource : 0];
}

uint32_t acl_operations_of(enum acl_resource resource)
{
    uint32_t configs = acl_bit(ACL_DESCRIBE_CONFIGS) | acl_bit(ACL_ALTER_CONFIGS);

    switch ((int)resource) {
    case ACL_TOPIC:
        return configs | acl_bit(ACL_READ) | acl_bit(ACL_WRITE) | acl_bit(ACL_CREATE) |
               acl_bit(ACL_DELETE) | acl_bit(ACL_ALTER) | acl_bit(ACL_DESCRIBE);
    case ACL_GROUP:
        return configs | acl_bit(ACL_READ) | acl_bit(ACL_DELETE) | acl_bit(ACL_DESCRIBE);
    case ACL_CLUSTER:
        return configs | acl_bit(ACL_CREATE) | acl_bit(ACL_ALTER) | acl_bit(ACL_DESCRIBE) |
               acl_bit(ACL_CLUSTER_ACTION) | acl_bit(ACL_IDEMPOTENT_WRITE);
    case ACL_TRANSACTIONAL_ID:
        return acl_bit(ACL_WRITE) | acl_bit(ACL_DESCRIBE) | acl_bit(ACL_TWO_PHASE_COMMIT);
    case ACL_DELEGATION_TOKEN:
        return acl_bit(ACL_DESCRIBE);
    case ACL_USER:
        return acl_bit(ACL_CREATE_TOKENS) | acl_bit(ACL_DESCRIBE_TOKENS);
    default:
        return 0;
    }
}

uint32_t acl_operations_covered(enum acl_operation operation, enum acl_permission permission)
{
    if (operation == ACL_ALL) {
        return acl_bit(ACL_OPERATION_END) - acl_bit(ACL_READ);
    }
    if (operation < ACL_READ || operation >= ACL_OPERATION_END) {
        return 0;
    }
    if (permission == ACL_ALLOW && operation == ACL_ALTER_CONFIGS) {
        return acl_bit(operation) | acl_bit(ACL_DESCRIBE_CONFIGS);
    }
    if (permission == ACL_ALLOW && (operation == ACL_READ || operation == ACL_WRITE ||
                                    operation == ACL_DELETE || operation == ACL_ALTER)) {
        return acl_bit(operation) | acl_bit(ACL_DESCRIBE);
    }
    return acl_bit(operation);
}

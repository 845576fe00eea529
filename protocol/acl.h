/* protocol/acl.h: the vocabulary of access control lists, with the numbers of Kafka's protocol.
 *
 * The values ANY and MATCH appear only in filters. Zero is "unknown" in every enum.
 */
#pragma once

#include "base/bytes.h"

enum acl_operation {
    ACL_OPERATION_ANY = 1,
    ACL_ALL,
    ACL_READ,
    ACL_WRITE,
    ACL_CREATE,
    ACL_DELETE,
    ACL_ALTER,
    ACL_DESCRIBE,
    ACL_CLUSTER_ACTION,
    ACL_DESCRIBE_CONFIGS,
    ACL_ALTER_CONFIGS,
    ACL_IDEMPOTENT_WRITE,
    ACL_CREATE_TOKENS,
    ACL_DESCRIBE_TOKENS,
    ACL_TWO_PHASE_COMMIT,
    ACL_OPERATION_END,
};

enum acl_resource {
    ACL_RESOURCE_ANY = 1,
    ACL_TOPIC,
    ACL_GROUP,
    ACL_CLUSTER,
    ACL_TRANSACTIONAL_ID,
    ACL_DELEGATION_TOKEN,
    ACL_USER,
    ACL_RESOURCE_END,
};

enum acl_pattern { ACL_PATTERN_ANY = 1, ACL_MATCH, ACL_LITERAL, ACL_PREFIXED, ACL_PATTERN_END };

enum acl_permission { ACL_PERMISSION_ANY = 1, ACL_DENY, ACL_ALLOW, ACL_PERMISSION_END };

/* The only name of the resource type ACL_CLUSTER. */
#define ACL_CLUSTER_NAME BYTES("kafka-cluster")
/* An ACL whose literal resource name or host is "*" matches every name or every host. */
#define ACL_WILDCARD           BYTES("*")
#define ACL_WILDCARD_PRINCIPAL BYTES("User:*")

/* Names as Kafka's tools spell them: "DescribeConfigs", "TransactionalId". "Unknown" for any other number. */
const char *acl_operation_name(int operation);
const char *acl_resource_name(int resource);
const char *acl_pattern_name(int pattern);
const char *acl_permission_name(int permission);

/* A set of operations has bit 1 << operation, as the protocol's authorized_operations fields do. */
static inline uint32_t acl_bit(enum acl_operation operation)
{
    return 1U << operation;
}
/* The operations that exist for this type of resource. */
uint32_t acl_operations_of(enum acl_resource resource);
/* Returns the set of operations that an ACL for `operation` covers. An ALLOW also covers the describe operation that `operation`
 * implies. A DENY does not. */
uint32_t acl_operations_covered(enum acl_operation operation, enum acl_permission permission);

/* Returns a static string that says why this principal of an ACL or of super.users probably matches no client, or NULL if the
 * principal looks right. */
const char *acl_principal_flaw(struct bytes principal);

/* An IP address, or a range in CIDR notation. */
struct acl_network {
    uint8_t address[16];
    uint8_t address_bytes; /* 4 or 16; 0 for an invalid address, which matches nothing */
    uint8_t prefix_bits;
};

/* Parses text such as "10.0.0.1", "10.0.0.0/8", "::1" or "fd00::/8". An IPv4-mapped address is read as IPv4. Returns false if the
 * text is neither an address nor a range. */
bool acl_network_parse(struct bytes text, struct acl_network *out);
bool acl_network_contains(const struct acl_network *range, const struct acl_network *address);

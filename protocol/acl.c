/* protocol/acl.c: names, which operations imply others, and which hosts a rule covers.
 *
 * The broker and the command line share these, so that both come to the same result.
 */
#include "protocol/acl.h"
#include "base/text.h"

#include <arpa/inet.h>

enum { IPV4_BYTES = 4, IPV6_BYTES = 16, MAPPED_PREFIX_BYTES = 12 };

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

const char *acl_pattern_name(int pattern)
{
    static const char *const names[ACL_PATTERN_END] = {"Unknown", "Any", "Match", "Literal",
                                                       "Prefixed"};

    return names[pattern > 0 && pattern < ACL_PATTERN_END ? pattern : 0];
}

const char *acl_permission_name(int permission)
{
    static const char *const names[ACL_PERMISSION_END] = {"Unknown", "Any", "Deny", "Allow"};

    return names[permission > 0 && permission < ACL_PERMISSION_END ? permission : 0];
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

static void unmap_ipv4(struct acl_network *n)
{
    static const uint8_t mapped[MAPPED_PREFIX_BYTES] = {[10] = 0xff, [11] = 0xff};

    if (n->address_bytes == IPV6_BYTES && n->prefix_bits >= 8 * sizeof(mapped) &&
        memcmp(n->address, mapped, sizeof(mapped)) == 0) {
        memcpy(n->address, n->address + sizeof(mapped), IPV4_BYTES);
        n->address_bytes = IPV4_BYTES;
        n->prefix_bits = (uint8_t)(n->prefix_bits - 8 * sizeof(mapped));
    }
}

bool acl_network_parse(struct bytes text, struct acl_network *out)
{
    ptrdiff_t slash = bytes_find(text, '/');
    struct bytes address = slash < 0 ? text : bytes_slice(text, 0, (size_t)slash);
    bool is_ipv6 = bytes_find(address, ':') >= 0;
    int64_t bits_max = 8 * (is_ipv6 ? IPV6_BYTES : IPV4_BYTES), bits = bits_max;
    char terminated[INET6_ADDRSTRLEN];

    *out = (struct acl_network){0};
    if (slash >= 0) {
        struct bytes digits = bytes_slice(text, (size_t)slash + 1, text.len);

        /* Rejects a sign: '+' and '-' are below '0' in ASCII. */
        if (bytes_to_i64(digits, &bits) != OK || digits.at[0] < '0' || bits > bits_max) {
            return false;
        }
    }
    if (address.len == 0 || bytes_to_cstr(address, terminated, sizeof(terminated)) != OK ||
        inet_pton(is_ipv6 ? AF_INET6 : AF_INET, terminated, out->address) != 1) {
        return false;
    }
    out->address_bytes = (uint8_t)(bits_max / 8);
    out->prefix_bits = (uint8_t)bits;
    unmap_ipv4(out);
    return true;
}

bool acl_network_contains(const struct acl_network *range, const struct acl_network *address)
{
    size_t whole = range->prefix_bits / 8;
    int rest = range->prefix_bits % 8;

    return range->address_bytes != 0 && range->address_bytes == address->address_bytes &&
           memcmp(range->address, address->address, whole) == 0 &&
           (rest == 0 || (range->address[whole] ^ address->address[whole]) >> (8 - rest) == 0);
}

/* ---- principals ---- */

/* Weir and Java print a subject as "CN=a,O=b". The openssl command prints "/O=b/CN=a" or "O = b, CN = a". */
static bool is_foreign_subject(struct bytes name)
{
    return bytes_find(name, '=') >= 0 &&
           (name.at[0] == '/' || text_contains(name, " = ") ||
            bytes_starts_with(name, BYTES("cn=")) ||
            (text_contains(name, ", ") && !text_contains(name, "\\, ")));
}

const char *acl_principal_flaw(struct bytes principal)
{
    struct bytes type = BYTES("User:"), name = bytes_slice(principal, type.len, principal.len);

    if (!bytes_starts_with(principal, type)) {
        return "every client's principal begins with 'User:', in exactly this case";
    }
    if (name.len == 0 || bytes_trim(name).len != name.len) {
        return "the name is empty, or begins or ends with a space";
    }
    if (text_contains(name, "User:")) {
        return "'User:' appears twice, so it is read as one name";
    }
    if (name.len > 1 && bytes_find(name, '*') >= 0 && !text_contains(name, "=*.")) {
        return "a principal is not a pattern; only User:* matches several users";
    }
    return is_foreign_subject(name)
               ? "a certificate's subject is written as CN=name,O=company, without extra spaces"
               : NULL;
}

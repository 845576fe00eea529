/* broker/security/acl_lockout.c: compares ACLs on the cluster with the rights that the user and the nodes depend on.
 *
 * USER   A DENY takes Alter away. So does the first ACL on the cluster, from a user who was allowed because there was none.
 * NODES  Their principals are not known here. But a node that is not a super user needs an ALLOW for ClusterAction, or the default.
 */
#include "broker/security/acl_lockout.h"

#include "broker/security/acl_change.h"

static bool decides(const struct access_control_entry_record *acl, enum acl_operation operation)
{
    return acl->operation == (int8_t)operation || acl->operation == ACL_ALL;
}

static bool covers_cluster(const struct access_control_entry_record *acl)
{
    return acl->resource_type == ACL_CLUSTER &&
           (acl->pattern_type == ACL_PREFIXED
                ? bytes_starts_with(ACL_CLUSTER_NAME, acl->resource_name)
                : bytes_equal(acl->resource_name, ACL_CLUSTER_NAME) ||
                      bytes_equal(acl->resource_name, ACL_WILDCARD));
}

static bool principals_overlap(struct bytes a, struct bytes b)
{
    return bytes_equal(a, b) || bytes_equal(a, ACL_WILDCARD_PRINCIPAL) ||
           bytes_equal(b, ACL_WILDCARD_PRINCIPAL);
}

static bool applies_to(const struct access_control_entry_record *acl, const struct caller *user)
{
    struct acl_network range, address;

    return (bytes_equal(acl->principal, ACL_WILDCARD_PRINCIPAL) ||
            bytes_equal(acl->principal, caller_principal(user))) &&
           (bytes_equal(acl->host, ACL_WILDCARD) ||
            (acl_network_parse(acl->host, &range) &&
             acl_network_parse(bytes_of(user->peer.host), &address) &&
             acl_network_contains(&range, &address)));
}

static void check_nodes(struct acl_lockout *l, const struct access_control_entry_record *deny)
{
    static const struct access_control_entry_record filter = {.resource_type = ACL_CLUSTER,
                                                              .pattern_type = ACL_PATTERN_ANY,
                                                              .operation = ACL_OPERATION_ANY,
                                                              .permission_type = ACL_ALLOW};
    struct acl_cursor cursor = acl_cursor_of(l->local, &filter);

    for (int32_t at; (at = acl_cursor_next(&cursor)) >= 0;) {
        const struct access_control_entry_record *own = acl_index_at(l->local, at);

        if (covers_cluster(own) && decides(own, ACL_CLUSTER_ACTION) &&
            !acl_id_has_origin(own->id, l->origin) &&
            principals_overlap(deny->principal, own->principal)) {
            l->kind = ACL_LOCKOUT_NODE;
            l->node = own->principal;
            return;
        }
    }
}

void acl_lockout_add(struct acl_lockout *l, const struct access_control_entry_record *acl)
{
    if (l->kind != ACL_LOCKOUT_NONE || !covers_cluster(acl) || acl_index_contains(l->local, acl)) {
        return;
    }
    bool decides_alter = decides(acl, ACL_ALTER) && applies_to(acl, l->user);

    l->principal = acl->principal;
    if (acl->permission_type == ACL_ALLOW) {
        l->allows_user = l->allows_user || decides_alter;
    } else if (decides_alter && l->user->checks != CALLER_UNCHECKED) {
        l->kind = ACL_LOCKOUT_USER;
    } else if (decides(acl, ACL_CLUSTER_ACTION)) {
        check_nodes(l, acl);
    }
}

enum acl_lockout_kind acl_lockout_end(const struct acl_lockout *l)
{
    bool is_first = l->principal.at != NULL &&
                    !acl_index_check(l->local, l->user, ACL_CLUSTER, ACL_CLUSTER_NAME).has_acls;

    if (is_first && l->nodes_use_default) {
        return ACL_LOCKOUT_DEFAULT;
    }
    return is_first && !l->allows_user && l->user->checks == CALLER_ALLOWED_BY_DEFAULT
               ? ACL_LOCKOUT_USER
               : l->kind;
}

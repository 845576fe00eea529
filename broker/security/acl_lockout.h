/* broker/security/acl_lockout.h: finds out whether another cluster's ACLs would lock out a node, or the user who copies them.
 *
 * Such a copy could not be undone. Call acl_lockout_add() for each of the ACLs, and then acl_lockout_end(). No I/O; any thread.
 */
#pragma once

#include "broker/security/acl_index.h"

enum acl_lockout_kind {
    ACL_LOCKOUT_NONE,
    ACL_LOCKOUT_DEFAULT, /* the first ACL on the cluster would end the default that the nodes may rely on */
    ACL_LOCKOUT_USER, /* the user would lose Alter */
    ACL_LOCKOUT_NODE, /* a principal that may be a node would lose ClusterAction */
};

/* Initialize the first four fields, and leave the rest zero. */
struct acl_lockout {
    const struct acl_index *local;
    const struct caller *user;
    struct uuid
        origin; /* local ACLs with this origin are earlier copies, so no node needs them; may be zero */
    bool
        /* the nodes may have ClusterAction only through allow.everyone.if.no.acl.found */
        nodes_use_default;

    /* The results. The strings point into the ACLs. */
    struct bytes principal; /* the principal of the ACL that causes the lockout */
    struct bytes node;      /* for ACL_LOCKOUT_NODE */

    /* Private. */
    enum acl_lockout_kind kind;
    bool allows_user;
};

void acl_lockout_add(struct acl_lockout *l, const struct access_control_entry_record *acl);
enum acl_lockout_kind acl_lockout_end(const struct acl_lockout *l);

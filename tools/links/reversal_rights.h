/* tools/links/reversal_rights.h: makes the old cluster's ACLs and quotas follow the cluster that took over.
 *
 * A link removes only what it has copied. So without this, an ACL or a quota that was removed on the new cluster would stay on the old
 * one, and the next reversal would copy it back. The functions print their errors and return an exit code.
 */
#pragma once

#include "schema/alter_client_quotas.h"
#include "tools/admin/acls.h"
#include "tools/links/link_view.h"

/* The planned changes to ACLs and quotas, in the command's arena. A zeroed struct changes nothing. */
struct reversal_rights {
    /* The user's principal on the old cluster, set by the caller; empty if unknown. */
    struct bytes user;
    int32_t undecided; /* ACLs that only the old cluster has, and that are not safe to remove */
    struct acl_entries shared, revoked;
    /* Marks the quotas that both clusters have as copies, and removes the other quotas. */
    struct alter_client_quotas_request_entries quotas;
};

/* Compares the clusters, and prints what will be removed. `forward` is the link that has ended, and `reverse` the new link's options. */
int reversal_rights_plan(struct cli *old, struct cli *new,
                         const struct describe_links_response_link *forward,
                         const struct alter_link_request *reverse, struct reversal_rights *out);
/* Applies the planned changes to the old cluster. It is safe to repeat this. */
int reversal_rights_apply(struct cli *old, struct bytes new_cluster_id,
                          struct reversal_rights *rights);

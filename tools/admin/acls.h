/* tools/admin/acls.h: reads, creates and deletes the cluster's ACLs.
 *
 * Functions that return int print their errors and return an exit code. Results are allocated in the command's arena.
 */
#pragma once

#include "base/uuid.h"
#include "protocol/acl.h"
#include "tools/cli/cli.h"

struct acl_entry {
    struct bytes principal, host, name;
    int8_t type, pattern, operation, permission;
};

struct acl_entries {
    struct acl_entry *at;
    int32_t len;
};

/* Connects, and reads all ACLs in the order of acls_sort(). */
int acls_load(struct cli *c, struct acl_entries *out);
/* Like acls_load(), but if the cluster has no authorizer, succeeds and sets out->at to NULL. */
int acls_load_if_enabled(struct cli *c, struct acl_entries *out);
bool acls_contain(const struct acl_entries *sorted, const struct acl_entry *acl);
/* Sorts by principal, resource, host, permission and operation, and removes duplicates. */
void acls_sort(struct acl_entries *acls);
/* These functions remove the ACLs that failed from `acls`. They return CLI_OK if none failed. */
int acls_create(struct cli *c, struct acl_entries *acls);
int acls_delete(struct cli *c, struct acl_entries *acls);
/* Marks existing ACLs as copies from another cluster (protocol/acl_origin.h). An older broker leaves them as they are. */
int acls_adopt(struct cli *c, struct acl_entries *acls, struct uuid origin);

/* Whether the ACL applies to every resource that matches the type, name and pattern of `resource`. */
bool acl_covers_resource(const struct acl_entry *acl, const struct acl_entry *resource);
/* Whether the ACL applies to this principal, or to this host (an address, a range or "*"). */
bool acl_covers_principal(const struct acl_entry *acl, struct bytes principal);
bool acl_covers_host(const struct acl_entry *acl, struct bytes host);

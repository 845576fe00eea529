/* tests/sim/everything/acls.h: the admin adds and removes ACLs. */
#pragma once

#include "protocol/acl.h"
#include "tests/sim/everything/world.h"

/* For a literal name and any host. */
struct acl {
    const char *user;
    enum acl_permission permission;
    enum acl_operation operation;
    enum acl_resource resource;
    const char *name;
};

/* One attempt at any broker. False: it was not confirmed, and may still take effect. */
bool acl_try_set(struct world *w, const struct acl *acl, bool is_present);
/* Without faults: repeats it until it is confirmed, and waits until every broker has the change. */
void acl_set(struct world *w, const struct acl *acl, bool is_present);
/* In pending(), after acl_set(). An earlier change that got no answer may take effect later, and is then undone. NULL: the ACL is
 * as it was set. */
const char *acl_pending(struct world *w, const struct acl *acl, bool is_present);

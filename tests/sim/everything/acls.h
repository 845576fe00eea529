/* tests/sim/everything/acls.h: the admin adds and removes ACLs. */
#pragma once

#include "protocol/acl.h"
#include "tests/sim/everything/world.h"

/* An ACL for a literal name and any host. */
struct acl {
    const char *user;
    enum acl_permission permission;
    enum acl_operation operation;
    enum acl_resource resource;
    const char *name;
};

/* Tries the change once, at any broker. Returns false if the change was not confirmed; it may still
 * take effect. */
bool acl_try_set(struct world *w, const struct acl *acl, bool is_present);
/* Use without faults. Retries until the change is confirmed, and waits until every broker has it. */
void acl_set(struct world *w, const struct acl *acl, bool is_present);
/* Call in pending(), after acl_set(). Undoes an earlier, unconfirmed change that took effect late. Returns NULL if the ACL is
 * in the requested state. */
const char *acl_pending(struct world *w, const struct acl *acl, bool is_present);

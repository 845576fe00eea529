/* broker/security/owner.h: the user on whose behalf the broker does background work.
 *
 * Work that continues after its request has ended is stored with its owner, and is authorized as that owner each time it runs:
 *
 *     the request that sets the work up:   store owner_text(arena, &rq->caller) with it
 *     each time the work runs:             owner_of(config, text, &caller), then caller_allowed() on the newest image,
 *                                          or pass the caller to broker_call or broker_produce
 *
 * An owner is a principal and the address that it connected from, because an ACL can name hosts. No permission is stored: the current
 * ACLs, super.users and authorizer default apply each time. If a permission is missing, the work must pause, lose nothing, and report
 * why in its status. Owners are stored from FEATURE_LEVEL_2 on. The functions run on any core.
 */
#pragma once

#include "base/arena.h"
#include "broker/security/authorizer.h"

/* The key under which a resource's owner is stored among its settings. Clients can neither set nor read it as a setting. */
#define OWNER_SETTING BYTES("weir.owner")

/* Returns the stored form of a caller, which is "client HOST PRINCIPAL" or "node - PRINCIPAL". Returns null if the arena is
 * exhausted. */
struct bytes owner_text(struct arena *arena, const struct caller *caller);
/* Like owner_text(), but replaces the content of `out`. After ERR_NOMEM or ERR_LIMIT, `out` is empty. */
enum err owner_write(struct buf *out, const struct caller *caller);

/* Parses a stored owner into a caller and applies access_classify(). The principal points into `text`. A malformed text gives
 * CALLER_UNKNOWN, which has no permissions of its own. */
void owner_of(const struct config *config, struct bytes text, struct caller *out);

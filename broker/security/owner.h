/* broker/security/owner.h: the user on whose behalf the broker does background work.
 *
 * Work that goes on after its request has ended is stored with its owner, and is authorized as that owner each time it is done:
 *
 *     the request that sets the work up:   store owner_text(arena, &rq->caller) with it
 *     each time the work is done:          owner_of(config, text, &caller), then caller_allowed() on the newest image,
 *                                          or pass the caller to broker_call or broker_produce
 *
 * An owner is a principal and the address that it connected from, because an ACL can name hosts. No right is stored: ACLs,
 * super.users and the authorizer's default apply as they are when the work is done. If a right is missing, the work must pause,
 * lose nothing, and say why in its status. Owners are stored from FEATURE_LEVEL_2 on. Any core.
 */
#pragma once

#include "base/arena.h"
#include "broker/security/authorizer.h"

/* The key under which a resource's owner is stored among its settings. Clients can neither set nor read it as a setting. */
#define OWNER_SETTING BYTES("weir.owner")

/* The stored form of a caller: "client HOST PRINCIPAL" or "node - PRINCIPAL". Null: the arena is exhausted. */
struct bytes owner_text(struct arena *arena, const struct caller *caller);
/* The same, replacing the content of `out`. ERR_NOMEM, ERR_LIMIT: `out` is empty. */
enum err owner_write(struct buf *out, const struct caller *caller);

/* A caller that is classified by this node's settings. Its principal points into `text`. A malformed text gives a caller without
 * rights of its own. */
void owner_of(const struct config *config, struct bytes text, struct caller *out);

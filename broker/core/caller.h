/* broker/core/caller.h: the identity of a request's sender.
 *
 * The caller travels with its request: to another core, into a coordinator, and to another node when the request is forwarded. Its
 * strings live as long as the request. broker/security/access.h decides what a caller may do.
 */
#pragma once

#include "base/env.h"
#include "protocol/wire.h"

/* How ACLs apply to a caller, from least to most strict. */
enum caller_checks {
    CALLER_UNCHECKED,          /* there is no authorizer, or the caller is a super user or a node */
    CALLER_ALLOWED_BY_DEFAULT, /* allow.everyone.if.no.acl.found */
    CALLER_DENIED_BY_DEFAULT,
};

struct caller {
    struct bytes principal;   /* such as "User:alice"; null if the caller has not authenticated */
    struct bytes listener;    /* name of the listener that the client connected to */
    struct env_address peer;  /* the client's address */
    bool token_authenticated; /* the caller logged in with a delegation token */
    bool is_node; /* the caller is a node of this cluster acting for itself, and has every right */
    /* The caller claims to be a node, and this node cannot check that yet. It gets only a hello (security/peer_login.h). */
    bool is_provisional;
    /* How ACLs apply to this caller. request_enter() sets the field, and never lowers it to a less strict value. */
    enum caller_checks checks;
};

#define CALLER_ANONYMOUS BYTES("User:ANONYMOUS")
/* The caller of requests that a node makes for its own needs. */
#define CALLER_NODE ((struct caller){.principal = BYTES("Node:internal"), .is_node = true})
/* The caller of a forwarded request that does not name one. No client can have this principal, so only defaults apply to it. */
#define CALLER_UNKNOWN ((struct caller){.principal = BYTES("Unknown:forwarded")})

static inline struct bytes caller_principal(const struct caller *c)
{
    return c->principal.at == NULL ? CALLER_ANONYMOUS : c->principal;
}

/* Encodes a caller for sending to another node. */
size_t caller_size(const struct caller *c);
void caller_write(struct wire_writer *w, const struct caller *c);
/* The strings of `out` point into the reader's bytes. Returns false for malformed input, and sets `out` to CALLER_UNKNOWN. */
bool caller_read(struct wire_reader *r, struct caller *out);

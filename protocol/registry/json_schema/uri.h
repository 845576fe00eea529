/* protocol/registry/json_schema/uri.h: resolves URI references (RFC 3986). A URI here is only a name. */
#pragma once

#include "base/arena.h"

/* The part before the '#'. */
struct bytes uri_without_fragment(struct bytes uri);
/* The part after the '#'; empty if there is none. */
struct bytes uri_fragment(struct bytes uri);
/* The length of the scheme with its colon; 0 in a relative reference. */
size_t uri_scheme_bytes(struct bytes uri);

/* Resolves `reference` against `base`. Neither has a fragment. The base may itself be relative or empty, and leading ".." segments
 * are then kept. Returns null if the arena is exhausted. */
struct bytes uri_resolve(struct arena *arena, struct bytes base, struct bytes reference);

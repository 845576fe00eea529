/* base/base64.h: base64 and base64url (RFC 4648). Results are allocated in the arena. */
#pragma once

#include "base/arena.h"

/* The standard alphabet, with padding. BYTES_NULL if the arena is exhausted. */
struct bytes base64_encode(struct arena *a, struct bytes b);
/* ERR_MALFORMED, ERR_NOMEM. */
enum err base64_decode(struct arena *a, struct bytes text, struct bytes *out);

/* The URL-safe alphabet, without padding, as JSON Web Tokens use it. Decoding also accepts padding. */
struct bytes base64url_encode(struct arena *a, struct bytes b);
enum err base64url_decode(struct arena *a, struct bytes text, struct bytes *out);

/* base/base64.h: base64 and base64url (RFC 4648). Results are allocated in the arena. */
#pragma once

#include "base/arena.h"

/* Encodes with the standard alphabet and padding. Returns BYTES_NULL if the arena is exhausted. */
struct bytes base64_encode(struct arena *a, struct bytes b);
/* Fails with ERR_MALFORMED if the text is not base64, or with ERR_NOMEM. */
enum err base64_decode(struct arena *a, struct bytes text, struct bytes *out);

/* The URL-safe alphabet, without padding, as JSON Web Tokens use it. Decoding also accepts padding. */
struct bytes base64url_encode(struct arena *a, struct bytes b);
enum err base64url_decode(struct arena *a, struct bytes text, struct bytes *out);

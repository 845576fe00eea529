/* broker/security/oauth_keys.h: the keys that verify OAuth tokens, from a file or from a JWKS endpoint.
 *
 * Each core has its own parsed copy, so a login takes no lock. Keys are read when a login needs them: the first time, when they
 * are older than the refresh interval, and when a token names an unknown key. The reads of all cores go through one lane, which
 * keeps a pause between reads, so that clients cannot flood the endpoint. A new key set, also an empty one, applies to the next
 * login on every core. If a read fails, the old keys stay in use.
 */
#pragma once

#include "broker/security/sasl_internal.h"

/* Blocks. If the URL is a file, it is read now and must be valid. ERR_USAGE. */
enum err oauth_keys_new(const struct sasl_offer *offer, struct bytes url, struct oauth_keys **out);
/* Call after the keys lane has ended. NULL is allowed. */
void oauth_keys_free(struct oauth_keys *keys);

/* The newest set that has been read; NULL if there is none yet. Valid until this core calls a function here again. */
const struct jwks *oauth_keys_current(struct oauth_keys *keys, const struct core *c);
/* True if a login should wait for oauth_keys_refresh() before it uses the keys. While the source is failing, this refreshes in the
 * background instead, so that logins do not wait for its timeouts. */
bool oauth_keys_due(struct oauth_keys *keys, struct core *c);
/* Calls w->ready later on this core, whether or not the keys have changed. */
void oauth_keys_refresh(struct oauth_keys *keys, struct core *c, struct oauth_wait *w);

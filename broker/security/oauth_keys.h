/* broker/security/oauth_keys.h: the keys that verify OAuth tokens, from a file or from a JWKS endpoint.
 *
 * Each core has its own parsed copy, so a login takes no lock. Keys are read when a login needs them: the first time, when they
 * are older than the refresh interval, and when a token names an unknown key. One helper thread, the keys lane, does the reads for all
 * cores. It pauses between reads, so that clients cannot flood the endpoint. A new key set applies to the next login on every core,
 * even if the set is empty. If a read fails, the old keys stay in use.
 */
#pragma once

#include "broker/security/sasl_internal.h"

/* Creates the key source for a URL. If the URL names a file, the file is read now, which blocks, and must be valid. May return
 * ERR_USAGE. */
enum err oauth_keys_new(const struct sasl_offer *offer, struct bytes url, struct oauth_keys **out);
/* Frees the keys. Call it after the keys lane has ended. `keys` may be NULL. */
void oauth_keys_free(struct oauth_keys *keys);

/* Returns the newest key set that has been read, or NULL if there is none yet. It is valid until this core next calls a function of
 * this header. */
const struct jwks *oauth_keys_current(struct oauth_keys *keys, const struct core *c);
/* Returns true if a login should wait for oauth_keys_refresh() before it uses the keys. While reads of the source are failing, this
 * function starts a refresh in the background instead, so that logins do not wait for the source's timeouts. */
bool oauth_keys_due(struct oauth_keys *keys, struct core *c);
/* Calls w->ready later on this core, whether or not the keys have changed. */
void oauth_keys_refresh(struct oauth_keys *keys, struct core *c, struct oauth_wait *w);

/* broker/security/oauth_settings.h: how a listener validates OAuth tokens, from its settings and its JAAS entry.
 *
 * A JWKS URL always means that signatures are verified, wherever it is set. Unsigned tokens are accepted only if the listener has
 * no such URL, and nothing else in the configuration asks for verification.
 */
#pragma once

#include "broker/security/sasl_internal.h"

/* The listener's JWKS URL, from a setting at any level or else from an option of `module`, which may be NULL. Empty: none. */
struct bytes oauth_jwks_url(const struct sasl_scope *scope, const struct jaas_module *module);

/* Sets offer->rules. ERR_USAGE: a setting is missing, or asks for a check that would not be made. */
enum err oauth_settings_read(struct sasl_offer *offer);

/* broker/security/oauth_settings.h: how a listener validates OAuth tokens, from its settings and its JAAS entry.
 *
 * A JWKS URL always means that signatures are verified, wherever it is set. Unsigned tokens are accepted only if the listener has
 * no such URL, and nothing else in the configuration asks for verification.
 */
#pragma once

#include "broker/security/sasl_internal.h"

/* Returns the listener's JWKS URL, or an empty text if it has none. The URL comes from a setting at any level, or else from an option
 * of the JAAS entry `module`, which may be NULL. */
struct bytes oauth_jwks_url(const struct sasl_scope *scope, const struct jaas_module *module);

/* Fills in offer->rules. Returns ERR_USAGE if a setting is missing, or if a setting asks for a check that Weir would not make. */
enum err oauth_settings_read(struct sasl_offer *offer);

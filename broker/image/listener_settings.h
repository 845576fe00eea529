/* broker/image/listener_settings.h: the value of a setting for one listener.
 *
 * The most specific name wins, and for each name a dynamic value wins over a static one:
 *
 *     listener.name.LISTENER.MECHANISM.KEY      only if a SASL mechanism is given
 *     listener.name.LISTENER.KEY
 *     KEY
 *
 * LISTENER and MECHANISM match in any case. A dot in their place also matches '_' and '-', because that is what an environment
 * variable such as KAFKA_LISTENER_NAME_SASL_SSL_PLAIN_SASL_JAAS_CONFIG turns into. The lookup is linear in the number of settings.
 */
#pragma once

#include "broker/image/config_view.h"

/* Returns the setting's value for the listener, or null if it has no value and no default. The text lives as long as the view `v`.
 * `mechanism` may be null. */
struct bytes listener_setting(const struct config_view *v, struct bytes listener,
                              struct bytes mechanism, enum config_key key);

/* Looks up only the most specific name, and returns null if it is not set. That name is the first form in the list above, or the
 * second form if `mechanism` is null. */
struct bytes listener_own_setting(const struct config_view *v, struct bytes listener,
                                  struct bytes mechanism, enum config_key key);

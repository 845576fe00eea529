/* broker/security/listener_tls.h: the TLS settings of one listener, static or dynamic. */
#pragma once

#include "base/tls.h"
#include "broker/image/config_view.h"

/* Reads the listener's settings. The strings in `out` live as long as the view. ERR_USAGE: ssl.client.auth is invalid. */
enum err listener_tls_settings(const struct config_view *v, struct bytes listener,
                               struct tls_settings *out);
/* True if the TLS reload applies a change of this setting, when it is made with a listener prefix. */
bool listener_tls_reloads(enum config_key key);
/* True if the static settings would admit clients that the dynamic ones reject: those without a certificate, with one from any public
 * CA, or with a revoked one. */
bool listener_tls_admits_more(const struct config_view *fixed, const struct config_view *dynamic,
                              struct bytes listener);

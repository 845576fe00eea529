/* broker/security/listener_tls.h: the TLS settings of one listener, static or dynamic. */
#pragma once

#include "base/tls.h"
#include "broker/image/config_view.h"

/* The texts of `out` live as long as the view. ERR_USAGE: ssl.client.auth is invalid. */
enum err listener_tls_settings(const struct config_view *v, struct bytes listener,
                               struct tls_settings *out);
/* Is a change of this setting, with a listener prefix, applied by the reload? */
bool listener_tls_reloads(enum config_key key);
/* Would the static settings admit clients that the dynamic ones reject: without a certificate, with one of any public authority,
 * or with a revoked one? */
bool listener_tls_admits_more(const struct config_view *fixed, const struct config_view *dynamic,
                              struct bytes listener);

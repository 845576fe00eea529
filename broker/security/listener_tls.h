/* broker/security/listener_tls.h: the TLS settings of one listener, static or dynamic. */
#pragma once

#include "base/tls.h"
#include "broker/image/config_view.h"

/* Reads the listener's TLS settings. The strings in `out` live as long as the view `v`. Returns ERR_USAGE if ssl.client.auth is
 * invalid. */
enum err listener_tls_settings(const struct config_view *v, struct bytes listener,
                               struct tls_settings *out);
/* Returns true if this setting can be changed at run time under a listener prefix, because the TLS reload applies it. */
bool listener_tls_reloads(enum config_key key);
/* Returns true if the TLS reload applies the dynamic setting with this name, which may have a listener prefix. */
bool listener_tls_reloads_name(struct bytes name);
/* Returns true if the static settings would admit clients that the dynamic settings reject. Such a client has no certificate, a
 * certificate from an arbitrary public CA, or a revoked certificate. */
bool listener_tls_admits_more(const struct config_view *fixed, const struct config_view *dynamic,
                              struct bytes listener);

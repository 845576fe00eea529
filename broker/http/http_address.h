/* broker/http/http_address.h: where an HTTP listener listens, according to its settings. */
#pragma once

#include "broker/config/config.h"
#include "broker/http/http_server.h"

enum { HTTP_URL_BYTES = ENV_HOST_BYTES + 32 };

/* Sets options->address from a host:port setting. Fails with ERR_USAGE. */
enum err http_address_read(const struct config *config, enum config_key key,
                           struct http_server_options *options);
/* Sets options->tls_listener from a setting that names a TLS listener or is empty. Fails with ERR_USAGE. */
enum err http_address_read_tls(const struct core *c, enum config_key key,
                               struct http_server_options *options);
/* Writes the URL by which a client on this machine reaches the server that was opened with these options. */
void http_address_url(const struct http_server_options *options, const struct http_server *s,
                      char url[HTTP_URL_BYTES]);

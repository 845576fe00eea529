/* protocol/sasl/resource.h: reads the files and URLs that SASL settings name. */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "base/http_client.h"

enum { SASL_CONNECT_TIMEOUT_MS = 5000, SASL_READ_TIMEOUT_MS = 10000 };

/* Blocks. Appends the whole file. Returns ERR_LIMIT if it does not fit into `out`. */
enum err sasl_file_read(struct env *env, struct bytes path, struct buf *out);

bool sasl_url_is_file(struct bytes url);
bool sasl_url_is_http(struct bytes url);
/* Blocks. The same as sasl_file_read(), for file:/path or file:///path. */
enum err sasl_url_read_file(struct env *env, struct bytes url, struct buf *out);
/* Blocks. http_send() for an OAuth endpoint: it follows redirects, and uses the proxy of $KAFKA_OPTS or of the environment. */
enum err sasl_http_send(struct http_call call, struct http_client_response *response);

/* base/java_options.h: reads system properties from a Java command line, such as the value of $KAFKA_OPTS. */
#pragma once

#include "base/bytes.h"

/* The value of the last option -DNAME=VALUE, without quotes. It points into `options`. Null if there is no such option. */
struct bytes java_property(struct bytes options, const char *name);

enum { JAVA_PROXY_BYTES = 320 };

/* The proxy that Java uses for a request to `host`, by http.proxyHost, https.proxyHost, their ports, and http.nonProxyHosts.
 *   OK             `out` is the proxy's URL, or "" if the host is to be reached directly
 *   ERR_NOT_FOUND  the options name no proxy for this scheme
 *   ERR_USAGE      the proxy's host or port is invalid */
enum err java_proxy(struct bytes options, bool is_https, struct bytes host,
                    char out[JAVA_PROXY_BYTES]);

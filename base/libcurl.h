/* base/libcurl.h: loads libcurl on first use, so that Weir also starts where the library is not installed.
 *
 * This header is for http_client.c and http_transfers.c. It is empty in a build without libcurl.
 */
#pragma once

#include "base/err.h"

#ifdef WITH_CURL

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>

#define LIBCURL_FUNCTIONS(X) \
    X(easy_cleanup)          \
    X(easy_getinfo)          \
    X(easy_header)           \
    X(easy_init)             \
    X(easy_perform)          \
    X(easy_reset)            \
    X(easy_setopt)           \
    X(easy_strerror)         \
    X(free)                  \
    X(global_init)           \
    X(multi_add_handle)      \
    X(multi_cleanup)         \
    X(multi_info_read)       \
    X(multi_init)            \
    X(multi_perform)         \
    X(multi_poll)            \
    X(multi_remove_handle)   \
    X(multi_setopt)          \
    X(multi_wakeup)          \
    X(slist_append)          \
    X(slist_free_all)        \
    X(url)                   \
    X(url_cleanup)           \
    X(url_get)               \
    X(url_set)

/* The library's functions, named without the prefix curl_. */
struct libcurl {
#define X(name) __typeof__(curl_##name) *name;
    LIBCURL_FUNCTIONS(X)
#undef X
};

/* Loads and initializes the library, on any thread. Nothing needs to be freed. Returns ERR_UNSUPPORTED if the library is missing
 * or too old, or ERR_NOMEM. */
enum err libcurl_load(struct libcurl *curl);
/* Appends a copy of `line` to a list of headers. After ERR_NOMEM the list is unchanged. */
enum err libcurl_add_header(const struct libcurl *curl, struct curl_slist **headers,
                            const char *line);

#endif

/* base/libcurl.c: looks up libcurl's functions.
 *
 * Each caller has its own table of functions, so there is no shared state. The library is never unloaded, and
 * curl_global_init() is thread-safe from version 7.84 on. Older versions reject CURLOPT_PROTOCOLS_STR, which gives a clear error.
 */
#include "base/libcurl.h"

#ifdef WITH_CURL

#include <dlfcn.h>

enum err libcurl_load(struct libcurl *curl)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
    bool complete = true;

    if (library == NULL) {
        return fail(ERR_UNSUPPORTED,
                    "HTTP requests need libcurl; install the package libcurl4 (%s)", dlerror());
    }
#define X(name) \
    complete &= (curl->name = (__typeof__(curl->name))dlsym(library, "curl_" #name)) != NULL;
    LIBCURL_FUNCTIONS(X)
#undef X
    (void)dlclose(library);
    if (!complete) {
        return fail(ERR_UNSUPPORTED,
                    "the installed libcurl lacks functions; install version 7.85 or later");
    }
    return curl->global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK
               ? OK
               : fail(ERR_NOMEM, "libcurl could not be initialized");
}

enum err libcurl_add_header(const struct libcurl *curl, struct curl_slist **headers,
                            const char *line)
{
    struct curl_slist *longer = curl->slist_append(*headers, line);

    if (longer == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP header");
    }
    *headers = longer;
    return OK;
}

#endif

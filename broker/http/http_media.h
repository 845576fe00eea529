/* broker/http/http_media.h: chooses media types by the Content-Type and Accept headers. No I/O; any thread. */
#pragma once

#include "base/bytes.h"

/* Returns the index of the type that a Content-Type header names, or -1. Its parameters are ignored. */
int http_media_find(struct bytes content_type, const char *const *types, int count);
/* Returns the index of the type that an Accept header prefers, or -1 if it accepts none. Among equally preferred ranges the header's
 * first wins, and a wildcard stands for the first type that it matches. An empty header accepts everything. */
int http_media_choose(struct bytes accept, const char *const *types, int count);

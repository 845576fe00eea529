/* broker/http/static_files.h: the console's files and the OpenAPI description, which embed.py builds into the program. */
#pragma once

#include "broker/http/http_server.h"

struct static_file {
    const char *path, *type;
    const char *etag; /* with its quotes */
    struct bytes gzip;
    size_t size; /* uncompressed */
};

extern const struct static_file static_files[];
extern const size_t static_file_count;

/* Responds with the file, or with 404. "/" is index.html. */
void static_files_serve(struct http_request *rq);

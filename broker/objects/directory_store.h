/* broker/objects/directory_store.h: an object store in a directory, for file:// URLs. Each object is a file, named by its key. */
#pragma once

#include "broker/objects/object_backend.h"

/* Returns ERR_USAGE if the absolute path is / or too long. */
enum err directory_store_check_path(struct bytes path);
/* Blocks. `path` is absolute. The directory is created if it is missing; if that fails, the
 * requests report it. Returns ERR_USAGE if directory_store_check_path() rejects the path. */
enum err directory_store_open(struct core *c, struct bytes path, struct object_driver **out);

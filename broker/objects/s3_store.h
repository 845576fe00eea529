/* broker/objects/s3_store.h: the object store's driver for s3:// URLs. */
#pragma once

#include "broker/objects/object_backend.h"

/* Opens the driver. Blocks, but sends no request. Returns ERR_USAGE if a setting or variable is
 * invalid, ERR_UNSUPPORTED if libcurl is missing, or ERR_NOMEM. */
enum err s3_store_open(struct core *c, struct object_driver **out);

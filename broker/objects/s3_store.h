/* broker/objects/s3_store.h: the object store's driver for s3:// URLs. */
#pragma once

#include "broker/objects/object_backend.h"

/* Blocks, but sends no request. ERR_USAGE: a setting or variable is invalid. ERR_UNSUPPORTED: libcurl is missing. ERR_NOMEM. */
enum err s3_store_open(struct core *c, struct object_driver **out);

/* broker/tiering/remote_purge.h: empties the folders of topics that were deleted or are no longer tiered. Core 0 only. */
#pragma once

#include "broker/core/core.h"

/* Brings the planned work in line with the core's image. Does nothing on a node without a store. ERR_NOMEM. */
enum err remote_purge_follow(struct core *c);
void remote_purge_free(struct core *c);

/* broker/memory_follow.h: adjusts a core's memory limits for requests and log data to what its partitions and groups use. */
#pragma once

#include "broker/core/core.h"

/* The turn_end hook (broker/core/module.h). Always returns false. */
bool memory_follow(struct core *c);

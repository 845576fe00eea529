/* broker/memory_follow.h: keeps a core's accounts and buffers in step with the node's memory budget. */
#pragma once

#include "broker/core/core.h"

/* The turn_end hook (broker/core/module.h). Always returns false. */
bool memory_follow(struct core *c);

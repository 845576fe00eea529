/* broker/partition/partition_recover.h: recovers the logs of all cores in parallel at startup. */
#pragma once

#include "broker/core/core.h"

/* Blocks. The hook before partitions_open(), which takes the recovered logs and reports any error. Works only when called for core 0. */
enum err partitions_recover(struct core *c);

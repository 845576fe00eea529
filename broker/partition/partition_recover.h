/* broker/partition/partition_recover.h: recovers the logs of all cores in parallel at startup. */
#pragma once

#include "broker/core/core.h"

/* A blocking startup hook that recovers the logs of all cores. It does nothing unless `c` is core
 * 0. partitions_open() then takes the recovered logs and reports any error. */
enum err partitions_recover(struct core *c);

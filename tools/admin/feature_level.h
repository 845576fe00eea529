/* tools/admin/feature_level.h: the feature level of the connected cluster. */
#pragma once

#include "tools/cli/cli.h"

/* Sets *out to -1 if the broker has no feature levels. Fails as client_do() does. */
enum err feature_level_query(struct cli *c, int *out);
/* Like feature_level_query(), but returns the highest level that this broker supports. */
enum err feature_level_of_broker(struct cli *c, int32_t broker, int *out);

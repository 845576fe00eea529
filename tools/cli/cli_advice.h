/* tools/cli/cli_advice.h: what a user can do about an error code from a broker. */
#pragma once

#include "tools/cli/cli.h"

#define CLI_SEE_HEALTH "\n  'weir cluster health' shows which nodes are down"

/* Returns an indented line to append to the error message, with its leading newline, or "". Brokers do not say which right is
 * missing, so it is inferred from the latest request: call this before sending another. */
const char *cli_advice(const struct cli *c, enum kafka_error error);

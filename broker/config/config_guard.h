/* broker/config/config_guard.h: settings that ask for a protection that Weir cannot enforce.
 *
 * Weir accepts most Kafka settings that it does not implement. The exceptions are those with which Kafka would encrypt traffic or
 * deny a request: running without them would leave the operator believing in a protection that does not exist.
 */
#pragma once

#include "broker/config/config.h"

/* Returns why this value of a broker setting must be rejected and what to do instead, or NULL if the value is acceptable. */
const char *config_guard(enum config_key key, struct bytes value);

/* Checks a whole configuration at startup. Fails with ERR_USAGE and an error text that names the setting. */
enum err config_guards_check(const struct config *c);

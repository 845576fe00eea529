/* tools/cli/profile.h: named connection profiles in $XDG_CONFIG_HOME/weir/profiles (~/.config/weir/profiles).
 *
 * The first of these decides which brokers a command connects to:
 *
 *     -b,  --profile,  $WEIR_BOOTSTRAP,  $WEIR_PROFILE,  the file's current profile,  localhost:9092
 *
 * Functions print their errors and return an exit code.
 */
#pragma once

#include "tools/cli/cli.h"
#include "tools/cli/profile_file.h"

#define PROFILE_CURRENT   BYTES("current")
#define PROFILE_BOOTSTRAP BYTES("bootstrap.servers")
#define PROFILE_TIMEOUT   BYTES("request.timeout.ms")

/* A missing file is an empty one. */
int profiles_load(struct cli *c, struct profile_file *out);
/* Replaces the file atomically. Only its owner can read it. */
int profiles_save(struct cli *c, const struct profile_file *f);
/* CLI_NOT_FOUND if the file has no such profile. */
int profiles_require(struct cli *c, const struct profile_file *f, struct bytes name);
/* Selects the profile for this command, if any, and adds its settings to the options that were not given. A profile with
 * a setting that this version cannot honour, such as TLS or SASL, is refused. */
int profile_apply(struct cli *c);

/* tools/cli/profile.h: named connection profiles in $XDG_CONFIG_HOME/weir/profiles (~/.config/weir/profiles).
 *
 * The first of these decides which brokers a command connects to:
 *
 *     -b,  --command-config,  --profile,  $WEIR_BOOTSTRAP,  $WEIR_COMMAND_CONFIG,  $WEIR_PROFILE,  the current profile,  localhost:9092
 *
 * $WEIR_PROFILE and the current profile apply only if no earlier source in this list is given. A profile's credentials are therefore
 * sent to another address only if the user passes --profile.
 *
 * Functions print their errors and return an exit code.
 */
#pragma once

#include "tools/cli/cli.h"
#include "tools/cli/profile_file.h"

#define PROFILE_CURRENT   BYTES("current")
#define PROFILE_BOOTSTRAP BYTES("bootstrap.servers")
#define PROFILE_COMMAND_CONFIG \
    BYTES("command.config") /* a properties file; the profile's own keys win */
/* The base directory for relative paths in the properties file. The default is the working directory. */
#define PROFILE_COMMAND_DIRECTORY BYTES("command.config.directory")
#define PROFILE_TIMEOUT           BYTES("request.timeout.ms")

/* Reads the file of profiles. A missing file counts as empty. */
int profiles_load(struct cli *c, struct profile_file *out);
/* Replaces the file atomically. Only its owner can read it. */
int profiles_save(struct cli *c, const struct profile_file *f);
/* Returns CLI_NOT_FOUND if the file has no such profile. */
int profiles_require(struct cli *c, const struct profile_file *f, struct bytes name);
/* Adds the settings of the profile's properties file, if it has one, to c->settings. */
int profile_read_properties(struct cli *c, const struct profile_file *f, struct bytes name);
/* Adds the profile's settings to c->settings. An unknown setting is refused. */
int profile_read(struct cli *c, const struct profile_file *f, struct bytes name);
/* Fills c->settings from the profile and the properties file of this command, and adds the options that they imply. */
int profile_apply(struct cli *c);

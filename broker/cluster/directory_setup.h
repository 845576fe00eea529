/* broker/cluster/directory_setup.h: opens the log directories beside the home (broker/core/directories.h).
 *
 * storage/README.md has the rules. Every function blocks, and is called while no core runs. They are in the order of their use.
 */
#pragma once

#include "broker/cluster/copy_check.h"

/* Sets *out to the configured directory that has the node's metadata, or will get it. It points into the config. Changes nothing.
 * Returns ERR_USAGE if two directories have metadata, or if none has although the node is not new and no new disk is confirmed. */
enum err directories_find_home(struct env *env, const struct config *config, struct bytes *out);
/* Returns log.dirs, or an empty list if --data overrides it. */
struct bytes directories_listed(const struct node *n);
/* Sets n->directories if the node has, or has had, several. Checks, formats and locks them, and reads their journals. The home must be
 * locked and its history loaded; `home` is updated. A directory that cannot be used is offline, which is no error.
 * An incomplete copy is ERR_USAGE. `home_kind` is from copy_check_if_copied(). */
enum err directories_open(struct node *n, struct identity *home, enum copy_kind home_kind);
/* Ends their recovery. Call it when all logs are open, before store_recover_end() of the home. */
enum err directories_end_recovery(struct node *n);
/* Admits the directories of a lost home from the next startup on, if the controller has accepted the new one. Returns disk errors. */
enum err directories_save_adoption(const struct node *n);
/* Takes a step in each online directory (directory_roster.h), as far as there is room. */
void directories_stamp(struct node *n);

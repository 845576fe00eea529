/* broker/cluster/copy_check.h: makes sure that a copied directory is complete and durable before the node relies on it.
 *
 * An interrupted `cp` leaves a directory that looks valid, and a finished one leaves it in the page cache. So a clean shutdown saves an
 * inventory (broker/cluster/inventory.h), and a copy must have all of its files. A copy from a crashed or running node has no
 * inventory. On a node with several directories, an operator must then confirm it.
 *
 * ORDER    Check, accept, end, forget. After a crash between two of them, the next startup still sees an accepted copy.
 * BLOCKS   Every function. `id` is the directory's identity as read from it, or all 0 if it has none.
 * ERRORS   ERR_USAGE: the copy is incomplete or cannot be checked, and has no file COPY_CHECK_OVERRIDE. Otherwise ERR_NOMEM and disk errors.
 */
#pragma once

#include "broker/cluster/identity.h"

/* An operator creates this file to use a copy although it may be incomplete. It must stay until copy_check_forget(). */
#define COPY_CHECK_OVERRIDE "accept-incomplete"

/* COPY_MAY_LACK_LOGS is a copy without an inventory, or with the override. */
enum copy_kind { COPY_NONE, COPY_COMPLETE, COPY_MAY_LACK_LOGS };

/* Checks a directory that is known to be a copy, and syncs its file system. A volume snapshot is COPY_NONE. */
enum err copy_check(struct env *env, const char *path, const struct identity *id,
                    enum copy_kind *out);
/* Does the same if the file times show that the directory is a copy. Call it at startup, before anything is created there. */
enum err copy_check_if_copied(struct env *env, const char *path, const struct identity *id,
                              enum copy_kind *out);
/* Saves that the check has passed. Call it before anything in the directory changes. A full disk is no error. */
enum err copy_check_accept(struct env *env, const char *path, const struct identity *id,
                           enum copy_kind kind);
/* Removes the inventory, also from `id`, because the logs are about to change. The directory must be locked.
 * A full disk is no error. */
enum err copy_check_end(struct env *env, const char *path, struct identity *id,
                        enum copy_kind kind);
/* Makes a copy an ordinary directory, and removes its override. Call it when the roster says whether logs may be missing. */
void copy_check_forget(struct env *env, const char *path, enum copy_kind kind);
/* Returns ERR_USAGE if the metadata log has no records and no vote, although a directory has logs. They would be removed as strays.
 * Call it when only the metadata log is open. The override does not apply. */
enum err copy_check_metadata(const struct node *n);
/* Saves the inventory of each online directory, after all stores have closed without an error. Only logs a failure. */
void copy_check_save_inventories(const struct node *n);

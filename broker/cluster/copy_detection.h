/* broker/cluster/copy_detection.h: tells from the times of its files that a data directory was copied since its last run.
 *
 * A snapshot of a whole volume keeps all times, and cannot be told from the original.
 */
#pragma once

#include "broker/cluster/history_file.h"

/* Blocks. Call it at startup, with the directory locked and before the clock file is replaced. For a copy, it sets history->is_copied
 * and tries to save the history. Returns true if the caller must save the history again. */
bool copy_detect(struct env *env, const char *data_dir, struct history_file *history);
/* Blocks, and changes nothing. True if any log directory, even a partial copy of one, looks copied since meta.properties was written.
 * Set `had_time` if the original is known to have a saved lock time; older releases save none. */
bool copy_has_signs(struct env *env, const char *path, bool had_time);
/* Blocks. Saves the lock time of a locked directory other than the home, as far as there is room. */
void copy_save_lock_time(struct env *env, const char *path);
/* Blocks, and writes a temporary file. True if even that file looks copied, as on a file system with wrong creation times. */
bool copy_signs_are_meaningless(struct env *env, const char *dir);

/* These block. A durable mark keeps a directory looking copied while its files change.
 * copy_is_marked() is true only for a mark with `is_verified`, and not in a further copy of the directory. */
bool copy_is_marked(struct env *env, const char *dir);
enum err copy_mark(struct env *env, const char *path, bool is_verified);
void copy_unmark(struct env *env, const char *path);

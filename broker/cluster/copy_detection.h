/* broker/cluster/copy_detection.h: tells from the times of its files that a data directory was copied since its last run.
 *
 * A snapshot of a whole volume keeps all times, and cannot be told from the original.
 */
#pragma once

#include "broker/cluster/history_file.h"

/* Blocks. Call it at startup, with the directory locked and before the clock file is replaced. For a copy, it sets history->is_copied
 * and tries to save the history. Returns true if the caller must save the history again. */
bool copy_detect(struct env *env, const char *data_dir, struct history_file *history);

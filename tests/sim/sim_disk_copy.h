/* tests/sim/sim_disk_copy.h: backups of simulated directories. The calls take no time, never fail, and are durable at once. */
#pragma once

#include "tests/sim/sim_disk.h"

/* Like rm -rf. No process may have a file in it open. */
void sim_disk_remove(struct sim_disk *d, const char *path);
/* Replaces `to_dir` with a copy of `from_dir`, which must exist. Neither may contain the other. The copy has what reads see, so for a
 * running node it is an atomic snapshot. */
void sim_disk_copy(const struct sim_disk *from, const char *from_dir, struct sim_disk *to,
                   const char *to_dir);
/* Like sim_disk_copy() on one disk, but `to_dir` must exist, and keeps its inode number. */
void sim_disk_copy_into(struct sim_disk *d, const char *from_dir, const char *to_dir);
/* The exception: as after a real `cp`, a power loss can take the content of the files. */
void sim_disk_copy_unsynced(const struct sim_disk *from, const char *from_dir, struct sim_disk *to,
                            const char *to_dir);
/* Gives all files a new modification time, so that a copy looks as if `cp -r` had made it. Before the first call, times are unknown. */
void sim_disk_touch(struct sim_disk *d);
/* Makes the copies on `to` look like a volume snapshot of `from`. */
void sim_disk_keep_times(const struct sim_disk *from, struct sim_disk *to);
/* Makes the copy of a directory on `to` look like the same one, on a disk that was moved. */
void sim_disk_keep_inode(const struct sim_disk *from, struct sim_disk *to, const char *dir);
/* Gives the disk a block device and its machine a boot id, so that its directories are recognized in a new location. */
void sim_disk_attach(struct sim_disk *d);
/* Makes a copied file look like an original. */
void sim_disk_touch_one(struct sim_disk *d, const char *path);

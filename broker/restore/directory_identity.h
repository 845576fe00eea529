/* broker/restore/directory_identity.h: tells a data directory from a snapshot of its volume.
 *
 * A snapshot has the same inodes and file times, but is on another device. A device number is valid only until the machine restarts.
 * A disk's serial number also survives a move to another machine, but not all storage has one.
 */
#pragma once

#include "base/env.h"

/* Two checksums, each of which includes the directory's inode. 0 means unknown. They are stored, so never change their inputs. */
struct directory_identity {
    uint32_t
        mount; /* the block device, or else the host name and path, in this boot of this machine */
    uint32_t serial; /* the disk, and the partition or logical volume on it */
};

/* Blocks. `path` is absolute. Never fails: what cannot be read is unknown. */
struct directory_identity directory_identity_read(struct env *env, const char *path);
/* The serial numbers decide if both are known, and else the mounts. False if those are unknown too. */
bool directory_identity_matches(struct directory_identity a, struct directory_identity b);

/* broker/restore/directory_identity.h: tells a data directory from a snapshot of its volume.
 *
 * A snapshot has the same inodes and file times, but is on another device. A device can be recognized only until the machine restarts.
 * A disk's serial number would last longer, but hypervisors give the same one to the disks of different machines.
 */
#pragma once

#include "base/env.h"

enum { DIRECTORY_IDENTITY_UNKNOWN = 0 };

/* Returns a checksum of the directory's inode, the machine's boot id and the block device. Returns DIRECTORY_IDENTITY_UNKNOWN
 * if one of them is missing, as on Btrfs, ZFS and NFS. It is stored, so never change its inputs. `path` is absolute. Blocks. */
uint32_t directory_identity_read(struct env *env, const char *path);
/* False if the identities differ or are unknown. */
bool directory_identity_matches(uint32_t a, uint32_t b);

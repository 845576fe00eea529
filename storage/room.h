/* storage/room.h: the last bytes and inodes of the disk, which are kept for the journal and the metadata. Internal to storage.
 *
 * FLOOR     The reserve (reserve.h) covers the records that wait in memory, but not the directories and files of thousands of new
 *           logs. So those are created only while enough is left to delete a topic and to start the broker again.
 * HEADROOM  Another program does not respect the floor. <data>/headroom/ holds a few inodes and blocks that only a startup frees.
 *
 * All functions block and may run on any thread.
 */
#pragma once

#include "base/env.h"

enum { ROOM_BLOCK_BYTES = 4096 }; /* assumed for a directory, and for the partial block of a file */

struct room {
    uint64_t bytes, files;
};

/* The floor of a file system of this size. Does not block. */
uint64_t room_floor_bytes(uint32_t cores, uint64_t total_bytes);
/* Returns ERR_NOSPACE if using `need` would leave less free than the floor (see above) for this many cores. With 0 cores there is no floor.
 * Returns OK if the disk cannot be measured, and a later write then reports any lack of space. */
enum err room_check(struct env *env, const char *data_dir, uint32_t cores, struct room need);

/* Creates the headroom files unless they exist. Can fail with ERR_NOSPACE or ERR_IO. */
enum err headroom_make(struct env *env, const char *data_dir, uint32_t cores);
/* Removes the headroom if the disk is nearly full. */
void headroom_release(struct env *env, const char *data_dir);

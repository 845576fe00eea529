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

/* ERR_NOSPACE: after `need` was taken, less than the floor for so many cores would be left. With 0 cores there is no floor. A disk
 * that cannot be measured has room: the write will tell. */
enum err room_check(struct env *env, const char *data_dir, uint32_t cores, struct room need);

/* Creates the headroom unless it exists. ERR_NOSPACE, ERR_IO. */
enum err headroom_make(struct env *env, const char *data_dir, uint32_t cores);
/* Removes it if the disk is nearly full. */
void headroom_release(struct env *env, const char *data_dir);

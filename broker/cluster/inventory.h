/* broker/cluster/inventory.h: <data>/inventory, which lists the files of a stopped node's directory that cannot be rebuilt.
 *
 * A *tag* is a positive checksum of that file. meta.properties stores it, so that a missing or outdated inventory is noticed too.
 *
 * BLOCKS   Every function with an env. They return disk errors and ERR_NOMEM, and ERR_LIMIT beyond INVENTORY_BYTES_MAX.
 */
#pragma once

#include "base/env.h"

#define INVENTORY_FILE "inventory"

enum { INVENTORY_BYTES_MAX = 256 << 20, INVENTORY_ANY_SIZE = -1 };

struct inventory_row {
    int64_t bytes;             /* INVENTORY_ANY_SIZE: the file must only not be empty */
    char name[ENV_PATH_BYTES]; /* relative to the directory */
};

/* Removes the first row from `text`. Returns ERR_CORRUPT if it is malformed. */
enum err inventory_take_row(struct bytes *text, struct inventory_row *out);
/* Lists the directory's files, and saves the list durably. The directory must be locked. */
enum err inventory_save(struct env *env, const char *dir, int32_t *tag);
/* Returns ERR_CORRUPT, and names the first such file in `wrong`, if one is missing or has another size. Further files are allowed. */
enum err inventory_compare(struct env *env, const char *dir, int32_t tag,
                           struct inventory_row *wrong);
/* Sets *out to the saved rows, in which those of a folder are adjacent. Returns ERR_CORRUPT for another tag. Always free *out. */
enum err inventory_read(struct env *env, const char *dir, int32_t tag, struct buf *out);
/* Orders the files of one log: its checkpoint, and then its segments by offset. */
bool inventory_is_later(const char *name, const char *than);
/* Sets *out to a row for the last file that each log has now. Skips what it cannot read. Always free *out. */
enum err inventory_list_ends(struct env *env, const char *dir, struct buf *out);
/* Sets *out to true if any log has a segment or a checkpoint. */
enum err inventory_finds_logs(struct env *env, const char *dir, bool *out);

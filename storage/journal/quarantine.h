/* storage/journal/quarantine.h: copies the entries of failed logs to a separate journal file, so that the shared files can be reused.
 *
 * Internal to storage. Any thread may call these functions.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

struct journal;
struct journal_file;
struct store_recovery;

/* Describes one copy. The core fills it in, and a helper thread executes it. */
struct quarantine_order {
    char journal_dir[ENV_PATH_BYTES];
    struct plog_key *keys;
    size_t key_count, key_cap;
    struct buf files; /* names in journal_dir, oldest first, each with a NUL */
    struct buf
        ends; /* a uint64_t end position for each file; later groups have failed or are in flight */
    uint64_t incarnation;
    uint32_t core, number; /* parts of the new file's name; each number is used only once */
    uint64_t bytes_max;    /* the copy fails with ERR_IO if the file would be larger */
    uint64_t bytes;        /* out: size of the new file */
};

void quarantine_order_init(struct quarantine_order *o, const char *journal_dir);
void quarantine_order_deinit(struct quarantine_order *o);
/* The first function adds a log to copy, and the second adds a journal file to read. Both can fail with ERR_NOMEM. */
enum err quarantine_order_key(struct quarantine_order *o, const struct plog_key *key);
enum err quarantine_order_file(struct quarantine_order *o, const struct journal *j,
                               const struct journal_file *f);
/* Adds all files that startup has scanned, and raises bytes_max by their size. It reads only fields that are constant after the scan.
 * Can fail with ERR_NOMEM. */
enum err quarantine_order_old_files(struct quarantine_order *o, const struct store_recovery *r);

/* Blocks. Reads the listed files, and copies the entries of the listed logs. */
enum err quarantine_copy(struct env *env, struct quarantine_order *o);
/* Like quarantine_copy(), for journals that are already scanned. Copies the entries of every log that is marked `failed`. Blocks. */
enum err quarantine_write(struct store_recovery *r, struct quarantine_order *o);

/* True if this is the name of a quarantine file. */
bool quarantine_has_name(const char *name);
/* Replaces a quarantine file with one that lacks the entries of these logs, or removes the file if no other entries are left. A crash
 * leaves either the old file or the new one. Blocks. */
enum err quarantine_drop_logs(struct env *env, const char *journal_dir, const char *name,
                              const struct plog_key *keys, size_t key_count);

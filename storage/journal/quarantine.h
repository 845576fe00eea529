/* storage/journal/quarantine.h: the entries of failed logs get a journal file of their own, so that the others may go.
 *
 * Storage's own. Any thread; calls marked B block.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

struct journal;
struct journal_file;
struct store_recovery;

/* What to copy, and to where. The core fills it, a helper carries it out. */
struct quarantine_order {
    char journal_dir[ENV_PATH_BYTES];
    struct plog_key *keys;
    size_t key_count, key_cap;
    struct buf files; /* names in journal_dir, oldest first, each with a NUL */
    struct buf ends;  /* a uint64_t for each: groups after it have failed, or are being written */
    uint64_t incarnation;
    uint32_t core, number; /* of the file that is made: each number once */
    uint64_t bytes_max;    /* ERR_IO: it would be larger */
    uint64_t bytes;        /* out */
};

void quarantine_order_init(struct quarantine_order *o, const char *journal_dir);
void quarantine_order_deinit(struct quarantine_order *o);
/* ERR_NOMEM. */
enum err quarantine_order_key(struct quarantine_order *o, const struct plog_key *key);
enum err quarantine_order_file(struct quarantine_order *o, const struct journal *j,
                               const struct journal_file *f);

/* B. Reads the files and copies what the logs have there. */
enum err quarantine_copy(struct env *env, struct quarantine_order *o);
/* B. The same with what a start has read: the entries of every log that is marked failed. */
enum err quarantine_write(struct store_recovery *r, struct quarantine_order *o);

/* Is this journal file a quarantine file, by its name? */
bool quarantine_has_name(const char *name);
/* B. Replaces a quarantine file with one that lacks the entries of these logs, or removes it if no others are left. After a crash
 * there is the old file or the new one. */
enum err quarantine_drop_logs(struct env *env, const char *journal_dir, const char *name,
                              const struct plog_key *keys, size_t key_count);

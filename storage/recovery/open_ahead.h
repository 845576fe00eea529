/* storage/recovery/open_ahead.h: opens the logs of several stores at the same time, before their owners call plog_open().
 *
 * It affects only speed: plog_open() opens any log that was left out, and reports its error.
 */
#pragma once

#include "storage/store.h"

enum {
    OPEN_AHEAD_THREADS_MAX = 16,
    OPEN_AHEAD_THREAD_BYTES =
        16 << 20, /* working memory of a thread, plus twice the largest batch */
};

struct open_ahead_log {
    struct store *store;
    struct plog_config config; /* without callbacks; plog_open() supplies them */
};

/* Blocks. Call between store_new() and store_recover_end(), with logs that were not opened before. Each store, with its memory accounts,
 * is used by one of at most `threads` threads. */
void store_recover_open_ahead(struct store_recovery *r, const struct open_ahead_log *logs,
                              size_t count, size_t threads);

/* -- internal to storage -- */

/* Returns the log if it was opened ahead, or NULL. The caller owns it from now on. */
struct plog *open_ahead_take(const struct store *s, const struct plog_config *config);
/* Frees the logs that were not taken. */
void open_ahead_drop(const struct store_recovery *r);

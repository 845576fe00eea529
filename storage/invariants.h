/* storage/invariants.h: what holds for a store between any two events. The simulator calls these after every step.
 *
 * A violation is a failed ASSERT. The checks read memory only, and take time in proportion to the journal files, the streams and
 * the logs with unflushed entries. They run on the store's core.
 */
#pragma once

struct store;
struct store_recovery;

/* Direct writes: nothing is acknowledged before it is synced and named, and the journal can tell where each stream ends. */
void stream_check(const struct store *s);
/* The journal and its replay: files and groups are in order, and no file is given up while a log or an earlier run needs it. */
void journal_check(const struct store *s);
/* Reserve and space: a full disk is refused or waited for, never both, and preallocation is accounted for. */
void space_check(const struct store *s);
/* All three. */
void store_check(const struct store *s);

/* The journals as startup has read them: files and each log's entries are in replay order. Once, after the scan. */
void recovery_check(const struct store_recovery *r);

/* storage/invariants.h: checks the invariants that hold for a store between any two events. The simulator runs them after every step.
 *
 * A violation is a failed ASSERT. The checks read memory only, and take time in proportion to the journal files, the logs that
 * bypass the journal and the logs with unflushed entries. They run on the store's core.
 */
#pragma once

struct store;
struct store_recovery;

/* Checks journal bypass: nothing is acknowledged before its SYNCED entry, and the journal records where each bypassing log ends. */
void bypass_check(const struct store *s);
/* Checks the journal: files and groups are in order, and no file is recycled while a log or an earlier run needs it. */
void journal_check(const struct store *s);
/* Checks disk space: on a full disk appends either wait or are refused, and preallocation is accounted for. */
void space_check(const struct store *s);
/* Runs the three checks above. */
void store_check(const struct store *s);

/* Checks that the journal files, and each log's entries, are in replay order. Call it once at startup, after the journal scan. */
void recovery_check(const struct store_recovery *r);

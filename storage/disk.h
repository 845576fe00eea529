/* storage/disk.h: a data directory, and what its stores (one per core) share. Internal to storage.
 *
 * Stores join and leave while no core runs. In between, the members and the count do not change.
 */
#pragma once

#include "base/env.h"
#include "storage/background.h"
#include "storage/bypass_report.h"
#include "storage/compaction/admission.h"
#include "storage/journal/shared_journal.h"
#include "storage/store.h"

struct store;
struct store_recovery;

enum { DISK_STORES_MAX = STORE_JOURNALS * JOURNAL_PARTS_MAX };

/* A request to free space, passed from store to store and back to its sender (held_space.c). The core that has it owns it. */
struct space_request {
    struct env_job job;
    uint32_t sender;     /* index in disk.members */
    bool needs_reserves; /* the sender never got a reserve, and has no room for its journal */
    bool found_held;     /* one of the stores so far held space */
};

struct disk {
    /* Number of stores that have joined, and number that have not left yet. */
    uint32_t count, users;
    int lock; /* descriptor that locks the data directory, or -1 */
    struct shared_journal
        journals[STORE_JOURNALS]; /* store i writes to journal i % STORE_JOURNALS */

    struct store_recovery *recovery; /* owned; kept after startup for deferred logs, or NULL */
    struct bypass_trial trial;       /* belongs to the core of the first store */
    struct background background;
    struct compaction_admission compactions;
    struct store_member {
        struct env_poller *home;
        struct space_request
            request; /* stored here, because it may outlive the store that sent it */
        struct bypass_report report; /* stored here, because the report may outlive its sender */
    } members[DISK_STORES_MAX];
};

/* Adds `s` to the disk of store `other`, or to a new disk if `other` is NULL. Can fail with ERR_NOMEM or ERR_LIMIT. */
enum err disk_join(struct store *s, const struct store *other);
/* Removes `s` from its disk. The last store to leave frees the disk. If that happens in store_close(), it first drops the pending job
 * events of all members. It is safe to call this for a store that has not joined. */
void disk_leave(struct store *s);
/* Announces that the stores in the bit mask are about to get appends, which should share a group commit. Any core
 * may call this. */
void disk_expect_appends(struct disk *d, uint64_t stores);

/* broker/queues/share_stored.h: a share_state as entries of a map from 64-bit keys to bytes (broker/queues/queue_state.h).
 *
 * Locks are not stored: a locked span is stored as it was before it was acquired. No I/O.
 */
#pragma once

#include "broker/queues/share_state.h"

/* Lower keys are the first offsets of spans. The first two kinds need FEATURE_LEVEL_2. */
#define SHARE_ENTRY_SCHEDULED ((UINT64_C(1) << 62) + 1)
#define SHARE_ENTRY_POSTPONED ((UINT64_C(1) << 62) + 2) /* plus the number of a page */
#define SHARE_ENTRY_KEYS      (UINT64_C(2) << 62)       /* plus the hash of a record key */
#define SHARE_ENTRY_HEAD      (UINT64_C(3) << 62)

enum { SHARE_POSITION_BYTES_MAX = 512, SHARE_HEAD_SPANS_MAX = 128 };

/* Of share_stored_pending(). A save has a limited size, so work that can wait stops here until the next one. */
enum { SHARE_PENDING_MAX = 4096 };

/* What is stored together with the state. */
struct share_head {
    int32_t state_epoch;
    struct bytes position; /* of the lanes; empty while the start offset is not chosen */
};

struct share_output {
    void (*put)(void *context, uint64_t key, struct bytes value);
    void (*remove)(void *context, uint64_t key);
    void *context;
};

/* Writes the head and all changes since the last save, which must be stored atomically. Returns the save's generation. */
int64_t share_stored_save(struct share_state *s, const struct share_head *head,
                          const struct share_output *out);
/* About how many entries the next save will write. */
size_t share_stored_pending(const struct share_state *s);
/* The next save removes this entry. */
void share_stored_remove(struct share_state *s, uint64_t key);

/* Loads one entry into a new state, in any order. For SHARE_ENTRY_HEAD it fills *head with views into `value`. ERR_CORRUPT,
 * ERR_NOMEM: discard the state. */
enum err share_stored_load(struct share_state *s, uint64_t key, struct bytes value,
                           struct share_head *head);
/* All entries are loaded. */
void share_stored_loaded(struct share_state *s);

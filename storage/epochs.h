/* storage/epochs.h: verifies the leader epoch of a batch that was read from a file. Internal to storage.
 *
 * A batch's checksum does not cover its leader epoch, so the epoch is compared with those that the log has in memory.
 * Internal entries share offsets, so they are identified by their Raft index, which is verified too.
 */
#pragma once

#include "storage/storage_internal.h"

/* The leader epochs of a log and the indexes of its internal entries, both in ascending order. */
struct epochs {
    struct epoch_run *at;
    uint64_t *internal;
    uint32_t count, internal_count;
    int64_t internal_total; /* includes the entries of deleted segments, which `internal` omits */
};

/* A view for the log's core, valid until the log changes. */
struct epochs epochs_of(const struct plog *l);
/* A copy for a job on another thread. Call it on the log's core, and free the copy with epochs_free(). ERR_NOMEM. */
enum err epochs_copy(const struct plog *l, struct epochs *out);
void epochs_free(struct epochs *copy);
/* Returns how many epochs begin at or before the offset. */
uint32_t epochs_up_to(const struct epochs *epochs, int64_t offset);
/* Returns false if the batch's leader epoch is not the one of its place in the log, or if it is an internal entry that the log does not
 * have at that index. A segment header always matches, because it is not an entry. */
bool epochs_match(const struct epochs *epochs, const struct batch_header *h);

/* broker/coordinators/groups/offsets/offsets_rewind.h: moves committed offsets back over the records that a forced recovery has lost.
 *
 * New records get the offsets of the lost ones, so a group that had read the lost records would skip the new ones. Many clients commit
 * no leader epoch, and cannot detect that. So once a partition has had a forced recovery, each commit stores the partition's epoch.
 *
 * An offset is unchecked if it was committed before its partition's last forced recovery, or with a leader epoch from before it.
 * OffsetFetch refuses it with a retriable error,
 * until broker/coordinators/rewind_monitor.h has found where the surviving records end. The coordinator may be offline during any number
 * of recoveries. Share groups need none of this, because the partition's leader truncates their state.
 *
 * A link's first offset (protocol/first_offsets.h) is unchecked too once its topic is writable, because retention may have passed it.
 *
 * OWNER    The coordinator's core, outside an operation unless stated otherwise.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"

struct offset_commit_key;
struct offset_commit_value;

enum offset_check {
    OFFSET_CHECK_NONE,
    OFFSET_CHECK_RECOVERY, /* needs the end of its last_epoch */
    OFFSET_CHECK_START,    /* needs the log start */
    OFFSET_CHECK_PROMOTED, /* is deleted */
};

struct unchecked_offset {
    enum offset_check check;
    struct bytes group, topic;
    struct uuid topic_id;
    int32_t partition;
    int32_t forced_term; /* of the partition's last recovery */
    int32_t last_epoch;  /* records of later leader epochs were written after the commit */
    /* Set by the caller if last_epoch ends at the log start. A lower offset then moves up. */
    bool ends_at_start;
};

/* True if a consumer could not tell from this committed offset that its records were lost. Some clients commit 0 for no epoch. */
static inline bool offset_hides_truncation(int64_t offset, int32_t leader_epoch)
{
    return offset > 0 && leader_epoch <= 0;
}

/* Call when a transaction commits an offset. May be called inside an operation. */
void offsets_rewind_note(struct groups *g, const struct offset_commit_key *key,
                         const struct offset_commit_value *value);
/* Returns true if an offset may have become unchecked since the last offsets_list_unchecked(). */
bool offsets_need_rewind(const struct groups *g);
/* Lists up to `max` unchecked offsets after the first `skip`, and returns their number. The names are copied into the arena. */
int32_t offsets_list_unchecked(struct groups *g, struct arena *arena, int32_t skip,
                               struct unchecked_offset *out, int32_t max);
/* Stores the offset as checked, or deletes it. `end` is what its check needs. Does nothing if the offset or the recovery has changed.
 * Returns false if the coordinator cannot write now. */
bool offsets_rewind(struct groups *g, const struct unchecked_offset *u, int64_t end);
/* Once the log is durable up to the result, so is everything that offsets_rewind() has done. */
int64_t offsets_written_end(const struct groups *g);
/* Returns true if an offset is OFFSET_CHECK_PROMOTED, or the log is not durable up to `deleted_end`. */
bool offsets_await_promotion(const struct groups *g, int64_t deleted_end);

/* broker/replica/replica_truncation.h: removes committed records from the end of a read-only log, on all its replicas.
 *
 * The controller names one replica. That one truncates its log, appends the group's current configuration in a much higher term, and
 * campaigns. Every Raft message names the sender's last truncation. A replica that sees a newer one truncates its own log, and one that
 * sees an older one drops the message. So a replica that was down needs no metadata to catch up, and copies only what it lacks.
 *
 * SAFETY  1. Only one replica begins a truncation, and it has all committed entries.
 *         2. A replica saves the truncation with its vote before it touches its log, and Raft stays stopped until it has finished.
 *         3. A truncated log ends in an outdated configuration. So the replica does not campaign until it has the new configuration
 *            entry (raft_start.first_term), and with it all records that were kept.
 *         4. The new leader needs a majority of the current voters. From then on the replicas that have not truncated commit nothing.
 *            Until then they may elect a leader, so the caller must keep the log read-only.
 *         5. Such a leader completes no reassignment that keeps the first replica, which needs the votes of the former members.
 * EPOCH   The leader epoch rises, so consumers and durable maps can tell which offsets were reused.
 * LEVEL   FEATURE_LEVEL_5.
 * OWNER   The core of the replica.
 */
#pragma once

#include "broker/replica/replica.h"

/* Callbacks to the owner of each replica, which receive replica.context. */
struct replica_truncation_hooks {
    /* Called repeatedly before the truncation. Returns true once the owner has deleted all files that were derived from the records. */
    bool (*prepare)(void *context);
    /* Called after the truncation. The owner of an unreplicated log must raise its leader epoch by one. */
    void (*done)(void *context);
};

struct truncation_order {
    int64_t offset; /* the new log end offset */
    int64_t
        generation; /* the log continues as a mirror of this generation (storage/plog_mirror.h) */
    /* The replicas that the metadata lists. They become the voters if a crash has left the log without its configuration. */
    uint64_t members[PARTITION_REPLICA_COUNT_MAX];
    int member_count;
};

/* Call on the named replica until it returns OK. The log then has the generation, or does not end
 * after the offset. If it cannot be truncated there (storage/plog_discard.h), it gets the
 * generation and keeps its records. Returns ERR_AGAIN if the work is in progress, or the replica is
 * not an up-to-date voter yet. Can also fail with the errors of plog_append(). */
enum err replica_truncate(struct replica *r, const struct truncation_order *order);
/* Detects the exception to SAFETY rule 4 above: both replicas of a pair have taken over, and only
 * the second has truncated its log. Returns true on the first replica, given the term of the
 * partition's last takeover. That replica's log must not change until the other is back. */
bool replica_may_have_missed_truncation(const struct replica *r, int32_t takeover_term);
/* Frees the state of a truncation in progress. replica.c calls it before the log is closed. */
void replica_truncation_free(struct replica *r);
/* On the leader of a truncated mirror: plog_reopen_transaction() for all replicas. Fails like replica_append_mirror(). */
enum err replica_reopen_transaction(struct replica *r, int64_t producer_id, int64_t first_offset);
/* True if this mirror may have been truncated and has copied nothing since. A transaction that looks committed may then still be aborted.
 * The caller knows that `safe_generation` reopens nothing, or passes -1. */
bool replica_may_reopen_transactions(const struct replica *r, int64_t safe_generation);

/* broker/partition/partition_offsets.c: the offsets and leader epochs of a partition, and the checks that requests make against them.
 *
 * partition.h declares these functions. They run on the partition's core and change nothing.
 */
#include "broker/core/node.h"
#include "broker/partition/partition_internal.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/returned_disk.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"
#include "storage/plog_producers.h"

int64_t partition_high_watermark(const struct partition *p)
{
    return replica_committed(&p->replica);
}

struct transactions *partition_transactions(const struct partition *p)
{
    return producers_transactions(plog_producers(p->log));
}

int64_t partition_last_stable(const struct partition *p)
{
    int64_t end = transactions_stable_end(partition_transactions(p), partition_high_watermark(p));

    return MAX(end,
               plog_start(p->log)); /* an open transaction may have begun before the log start */
}

/* The `last_end` of a producer whose state is still on disk. No batch is accepted with it. */
enum { END_NOT_LOADED = -2 };

struct producer_fence partition_producer_fence(const struct partition *p, int64_t producer_id)
{
    return (struct producer_fence){
        .leader_epoch = p->replica.role.epoch,
        .last_end = plog_load_producer(p->log, producer_id) == OK
                        ? producers_last_end(plog_producers(p->log), producer_id)
                        : END_NOT_LOADED,
    };
}

int32_t partition_crash_epochs(const struct partition *p)
{
    return replica_is_replicated(&p->replica)
               ? 0
               : MIN(p->core->node->unclean_ends, RESTORE_EPOCH_GAP / 2);
}

bool partition_may_have_lost_marker(const struct partition *p, int64_t producer_id)
{
    const int64_t begun_at = p->replica.role.epoch < FORCED_TERM_GAP
                                 ? -1
                                 : transactions_begun_at(partition_transactions(p), producer_id);

    if (begun_at < 0) {
        return false;
    }
    const int32_t epoch = partition_epoch_at(p, begun_at);
    const int32_t least = p->replica.role.epoch - FORCED_TERM_GAP / 2;

    /* A crash loop also raises the epoch, but loses no marker. */
    return epoch < least &&
           (epoch < least - partition_crash_epochs(p) || epoch < partition_forced_term(p));
}

enum kafka_error partition_check_stand(const struct partition *p, int64_t producer_id,
                                       struct producer_fence was)
{
    if (was.last_end == END_NOT_LOADED &&
        transactions_begun_at(partition_transactions(p), producer_id) < 0) {
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    if (was.leader_epoch != p->replica.role.epoch) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    /* The next transaction would join the open one. A producer that is refused aborts, which ends both. */
    if (partition_may_have_lost_marker(p, producer_id)) {
        return KAFKA_INVALID_TXN_STATE;
    }
    if (transactions_begun_at(partition_transactions(p), producer_id) >= 0) {
        return returned_disk_is_possible(p) ? KAFKA_NOT_ENOUGH_REPLICAS : KAFKA_NONE;
    }
    return producer_fence_equal(partition_producer_fence(p, producer_id), was)
               ? KAFKA_NONE
               : KAFKA_NOT_ENOUGH_REPLICAS;
}

enum kafka_error partition_check_reader(const struct partition *p, int32_t current_leader_epoch)
{
    if (!plog_is_known(
            p->log)) { /* an out-of-range error would make a consumer reset its position */
        return KAFKA_STORAGE_ERROR;
    }
    if (current_leader_epoch == -1 || current_leader_epoch == p->replica.role.epoch) {
        return KAFKA_NONE;
    }
    return current_leader_epoch < p->replica.role.epoch ? KAFKA_FENCED_LEADER_EPOCH
                                                        : KAFKA_UNKNOWN_LEADER_EPOCH;
}

enum kafka_error partition_check_leader(const struct partition *p, int32_t current_leader_epoch)
{
    return plog_is_known(p->log) && (!p->replica.role.serving || partition_holds_lost_end(p))
               ? KAFKA_NOT_LEADER_OR_FOLLOWER
               : partition_check_reader(p, current_leader_epoch);
}

bool partition_end_is_known(const struct partition *p)
{
    return plog_is_known(p->log) && plog_state(p->log) != ERR_CORRUPT;
}

enum kafka_error partition_check_epoch(const struct partition *p, int32_t current_leader_epoch)
{
    const enum kafka_error error = partition_check_leader(p, current_leader_epoch);

    return error != KAFKA_NONE || partition_end_is_known(p) ? error : KAFKA_STORAGE_ERROR;
}

static bool find_epoch_end(const struct partition *p, int32_t epoch, int32_t *found_epoch,
                           int64_t *end_offset)
{
    *found_epoch = epoch;
    if (epoch == -1 || epoch > p->replica.role.epoch) {
        *found_epoch = -1;
        *end_offset = -1;
    } else if (epoch == p->replica.role.epoch) {
        *end_offset = plog_end(p->log);
    } else if (!returned_disk_epoch_end(p, epoch, found_epoch, end_offset)) {
        struct remote_log log = {0};

        if (plog_start(p->log) > 0 && !partition_remote_log(p, &log)) {
            return false;
        }
        partition_remote_epoch_end(p, &log, epoch, found_epoch, end_offset);
    }
    return true;
}

/* Kafka's first epoch is 0, and applications name it when they seek. A replicated log has no records below ELECTED_EPOCH_MIN, so such an
 * epoch stands for that of the oldest record. After a forced recovery or a restore, the records of epoch 0 may really be lost. */
bool partition_epoch_end(const struct partition *p, int32_t epoch, int32_t *found_epoch,
                         int64_t *end_offset)
{
    enum { ELECTED_EPOCH_MIN = 2, RECOVERED_EPOCH_MIN = 1000 };
    struct remote_log log = {0};

    if (p->holds_writes || !find_epoch_end(p, epoch, found_epoch, end_offset)) {
        return false;
    }
    if (epoch < 0 || epoch >= ELECTED_EPOCH_MIN || !replica_is_replicated(&p->replica) ||
        (plog_start(p->log) > 0 && !partition_remote_log(p, &log)) || *end_offset != log.start) {
        return true;
    }
    int32_t oldest = partition_epoch_at(p, log.start), unused;

    *found_epoch = epoch;
    return oldest >= RECOVERED_EPOCH_MIN || find_epoch_end(p, oldest, &unused, end_offset);
}

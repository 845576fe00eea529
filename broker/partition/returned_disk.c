/* broker/partition/returned_disk.c: compares a position's epoch with those of the log.
 *
 * Forced recoveries of a sole replica are twice FORCED_TERM_GAP epochs apart, so a log that is within one gap has served the epoch.
 */
#include "broker/partition/returned_disk.h"

#include "broker/controller/registration.h"
#include "broker/core/directories.h"
#include "broker/partition/partition_internal.h"
#include "protocol/election_type.h"
#include "storage/plog_raft.h"
#include "storage/several_disks.h"

bool returned_disk_has_log(const struct core *c, const struct image_topic *topic, int32_t partition)
{
    const struct replica_config replica = {.key = {topic->id, partition},
                                           .id = partition_own_replica(c, topic, partition)};
    const struct plog_config log = {.key = replica_log_key(&replica), .topic = topic->name};

    core_for_each_store (c, s) {
        if (topic->partitions[partition].replica_count == 1 &&
            store_find_log(s, &log) == LOG_TRACE_DATA) {
            return true;
        }
    }
    return false;
}

bool returned_disk_is_possible(const struct partition *p)
{
    if (!registration_is_awaited(p->core)) {
        return false;
    }
    const struct image_topic *t = image_topic_by_id(p->core->image, p->key.topic_id);

    return t != NULL && p->key.partition < t->partition_count &&
           t->partitions[p->key.partition].replica_count == 1;
}

struct image_takeover returned_disk_takeover(const struct core *c, const struct image_partition *p)
{
    return p->replica_count > 1 || partitions_may_open(c, c->image) ? p->takeover
                                                                    : (struct image_takeover){0};
}

/* Returns no takeover if the partition has several replicas, or is being deleted. */
static struct image_takeover sole_takeover(const struct partition *p)
{
    const struct image_topic *t = image_topic_by_id(p->core->image, p->key.topic_id);

    return t != NULL && p->key.partition < t->partition_count &&
                   t->partitions[p->key.partition].replica_count == 1
               ? returned_disk_takeover(p->core, &t->partitions[p->key.partition])
               : (struct image_takeover){0};
}

/* A log that has lost the entries of this epoch has skipped at most one gap after it. */
static bool was_lost_here(const struct partition *p, int32_t epoch)
{
    const int64_t limit =
        (int64_t)epoch + FORCED_TERM_GAP + FORCED_TERM_GAP / 4 + partition_crash_epochs(p);
    int32_t next;
    int64_t end;

    return plog_epoch_end(p->log, (int32_t)MIN(limit, (int64_t)INT32_MAX), &next, &end) &&
           next > epoch;
}

bool returned_disk_epoch_end(const struct partition *p, int32_t epoch, int32_t *found_epoch,
                             int64_t *end_offset)
{
    if (!plog_epoch_end(p->log, epoch, found_epoch, end_offset)) {
        return false;
    }
    if ((int64_t)epoch - *found_epoch >= FORCED_TERM_GAP && !was_lost_here(p, epoch)) {
        const struct image_takeover t = sole_takeover(p);

        if (t.first_forced_term > 0 && epoch >= t.first_forced_term && epoch < t.forced_term) {
            *end_offset = plog_start(p->log);
        }
    }
    return true;
}

void returned_disk_note_epoch(struct partition *p)
{
    const struct plog_internal entry = {
        .kind = INTERNAL_TERM_START, .term = p->replica.role.epoch, .wall_ms = p->core->wall_ms};
    const int32_t forced_term = sole_takeover(p).forced_term;
    struct plog_appended at;

    if (forced_term > 0 && p->machine == NULL && p->replica.role.serving &&
        plog_end(p->log) > plog_start(p->log) && plog_epoch(p->log) < forced_term) {
        (void)plog_append_internal(p->log, &entry, &at);
    }
}

/* broker/partition/lost_end.c: decides when the hold begins and ends.
 *
 * No recovery is needed by a replica that can copy the records again, from its leader or through a link, or by a coordinator that does not
 * follow recoveries. A log that ends in corruption refuses appends anyway, and only an operator may give that end up.
 * An operator also decides if a reassignment may already have copied the lost records.
 */
#include "broker/partition/lost_end.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/cluster_links.h"
#include "broker/image/provisional.h"
#include "broker/partition/machine.h"
#include "broker/partition/partition_internal.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/returned_disk.h"
#include "broker/partition/trim.h"
#include "broker/replica/replica_takeover.h"
#include "storage/plog_raft.h"

/* Replicas that a reassignment is adding do not count. */
static bool is_sole(const struct partition *p, const struct image_partition *now)
{
    const int32_t at = provisional_sole_original(now);

    return at >= 0 && image_replica_id(now, at) == p->replica.id;
}

void lost_end_save(struct partition *p, const struct image_topic *topic)
{
    const int32_t forced_term = topic->partitions[p->key.partition].takeover.forced_term;

    if (plog_folder_was_lost(p->log) && !replica_is_replicated(&p->replica) &&
        p->replica.role.serving) {
        plog_save_lost_end(p->log, p->replica.role.epoch);
    }
    /* After another restart, that older recovery would seem to have handled this loss. */
    if (plog_end_was_lost(p->log) && !plog_end_is_hidden(p->log) &&
        plog_lost_epoch(p->log) < forced_term && is_sole(p, &topic->partitions[p->key.partition])) {
        plog_save_lost_end(p->log, forced_term);
    }
}

static bool needs_recovery(const struct partition *p, const struct image_topic *topic)
{
    const struct image *image = p->core->image;
    const struct machine_kind *kind = partition_machine_kind(p->core->node, p->topic);

    return image_allows(image, FEATURE_LEVEL_8) && (kind == NULL || kind->follows_recoveries) &&
           mirror_is_writable(image_mirror(image, topic->id));
}

void lost_end_check(struct partition *p, const struct image_topic *topic)
{
    const struct image_partition *now = &topic->partitions[p->key.partition];

    p->lost_epoch = plog_lost_epoch(p->log);
    if (!is_sole(p, now)) {
        return;
    }
    if (plog_end_was_lost(p->log) || plog_folder_was_lost(p->log)) {
        p->core->stats.replica_ends_lost++;
        log_error("the only replica has lost its newest records; check the disk",
                  "topic=%.*s partition=%" PRId32 " end_offset=%" PRId64, BYTES_ARG(topic->name),
                  p->key.partition, plog_end(p->log));
    }
    if (p->lost_epoch >= 0 && needs_recovery(p, topic) &&
        (now->replica_count == 1 || !replica_may_have_copies(&p->replica)) &&
        !plog_end_is_hidden(p->log)) {
        partition_hold(p, HOLD_FOR_LOST_END, true);
        lost_end_follow(p, now);
    }
}

static enum err truncate_hidden(struct partition *p)
{
    uint64_t ticket;

    log_warn("discarding the corrupt end of a log",
             "topic=%.*s partition=%" PRId32 " end_offset=%" PRId64, BYTES_ARG(p->topic),
             p->key.partition, plog_end(p->log));
    return plog_truncate_index(p->log, plog_bound_last(p->log).index, &ticket);
}

/* The recovery comes first, because nothing would show the loss after a crash. */
enum err lost_end_discard_hidden(struct partition *p)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    if (topic == NULL || p->key.partition >= topic->partition_count) {
        return fail(ERR_NOT_FOUND, "the partition has been deleted");
    }
    const struct image_partition *now = &topic->partitions[p->key.partition];

    if (!needs_recovery(p, topic)) {
        return truncate_hidden(p);
    }
    p->lost_epoch = MAX(p->replica.role.epoch, now->takeover.forced_term);
    partition_hold(p, HOLD_FOR_LOST_END, true);
    reassignment_apply_follow(p, now);
    return OK;
}

void lost_end_follow(struct partition *p, const struct image_partition *now)
{
    if (partition_holds_lost_end(p) &&
        (!is_sole(p, now) || returned_disk_takeover(p->core, now).forced_term > p->lost_epoch)) {
        partition_hold(p, HOLD_FOR_LOST_END, false);
        if (plog_end_is_hidden(p->log) && (!is_sole(p, now) || truncate_hidden(p) != OK)) {
            trims_refuse(p, KAFKA_STORAGE_ERROR);
        }
    }
}

bool lost_end_request(struct partition *p, struct takeover_request *out)
{
    struct replica_stall stall = {.term = (uint32_t)p->replica.role.epoch};

    /* The remaining log may name voters that are gone, and then it gets no leader. */
    if (!partition_holds_lost_end(p) ||
        (!p->replica.role.serving && !replica_stall(&p->replica, &stall))) {
        return false;
    }
    *out = (struct takeover_request){p->replica.id, (int32_t)stall.term, p->lost_epoch};
    return true;
}

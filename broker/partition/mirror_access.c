/* broker/partition/mirror_access.c: compares a partition's log with the mirror record in the image.
 *
 * If they disagree, the higher generation wins. Within a generation, the mirror is promoted if
 * either the log or the record says so.
 */
#include "broker/partition/mirror_access.h"

#include "broker/core/node.h"
#include "broker/image/cluster_links.h"
#include "broker/image/restored_topics.h"
#include "storage/plog_mirror.h"

/* A rebuild skips 2^32 metadata offsets (broker/metadata/metadata_rebuild.c), of which the lost changes have used only a few. */
#define REBUILD_DISTANCE_MIN (INT64_C(1) << 31)

bool quorum_was_rebuilt_since(const struct core *c, int64_t offset)
{
    return c->node->quorum_term > 0 && image_version(c->image) - offset >= REBUILD_DISTANCE_MIN;
}

bool mirror_is_orphan(const struct partition *p)
{
    const struct mirror_entry log = plog_mirror(p->log, NULL);

    if (log.mode != MIRROR_LOG_COPYING || !quorum_was_rebuilt_since(p->core, log.generation)) {
        return false;
    }
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);

    return record == NULL || (mirror_is_writable(record) && record->revision < log.generation);
}

int64_t mirror_generation(const struct partition *p)
{
    const int64_t epoch = image_mirror(p->core->image, p->key.topic_id)->epoch;
    const int64_t generation = plog_mirror(p->log, NULL).generation;

    return image_version(p->core->image) > generation ? MAX(generation, epoch) : epoch;
}

uint64_t mirror_truncating_replica(const struct partition *p)
{
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);

    if (record == NULL || p->key.partition >= record->truncating_replicas.len ||
        plog_mirror(p->log, NULL).generation >= record->epoch) {
        return 0;
    }
    return (uint64_t)record->truncating_replicas.at[p->key.partition];
}

int64_t mirror_promotion_due(const struct partition *p)
{
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);
    const struct mirror_entry log = plog_mirror(p->log, NULL);

    if (log.mode == MIRROR_LOG_ENDING) {
        return log.generation;
    }
    if (log.mode == MIRROR_LOG_COPYING && mirror_is_orphan(p)) {
        return 0;
    }
    if (record == NULL) {
        /* The topic's link was deleted, unless the image is older than the mirror. */
        return log.mode == MIRROR_LOG_COPYING && image_version(p->core->image) > log.generation
                   ? log.generation
                   : 0;
    }
    const int64_t generation = mirror_generation(p);
    bool is_behind = log.generation < generation ||
                     (log.generation == generation && log.mode == MIRROR_LOG_COPYING);

    return mirror_is_writable(record) && is_behind ? generation : 0;
}

int64_t restored_start_due(const struct partition *p)
{
    int64_t end = image_restored_end(p->core->image, p->key.topic_id, p->key.partition);

    return end > 0 && plog_start(p->log) < end && plog_end(p->log) <= end ? end : 0;
}

enum mirror_access mirror_access(const struct partition *p)
{
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);
    const struct mirror_entry log = plog_mirror(p->log, NULL);

    if (p->holds_writes || restored_start_due(p) != 0) {
        return MIRROR_WRITABLE_SOON;
    }
    if (log.mode == MIRROR_LOG_NEVER && record == NULL) {
        return MIRROR_WRITABLE;
    }
    if (mirror_promotion_due(p) != 0) {
        return MIRROR_WRITABLE_SOON;
    }
    return log.mode == MIRROR_LOG_PROMOTED && (record == NULL || record->epoch <= log.generation)
               ? MIRROR_WRITABLE
               : MIRROR_READ_ONLY;
}

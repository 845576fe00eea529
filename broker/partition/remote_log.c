/* broker/partition/remote_log.c: asks the tiering observer for the list of objects, and answers what needs no download.
 *
 * The objects are sorted by offset and by leader epoch, so lookups are binary searches over their summaries.
 */
#include "broker/partition/remote_log.h"

#include "base/sort.h"
#include "broker/image/image_records.h"

static const struct partition_observer *lister_of(const struct partition *p)
{
    const struct partition_observer *o = p->observers;

    while (o != NULL && (o->hooks->knows & OBSERVER_KNOWS_REMOTE_LOG) == 0) {
        o = o->next;
    }
    return o;
}

/* The setting alone is not enough: older releases stored it without acting on it, and such a topic
 * has no folder in the object store. */
static bool may_have_objects(const struct partition *p)
{
    const struct image *image = p->core->image;
    struct remote_folder_record probe = {.topic_id = p->key.topic_id};

    if (!p->settings.remote.enabled) {
        return false;
    }
    int32_t at = image_record_lower_bound(image, RECORDS_REMOTE_FOLDER, &probe);

    if (at == image_record_count(image, RECORDS_REMOTE_FOLDER)) {
        return false;
    }
    const struct remote_folder_record *folder = image_record_at(image, RECORDS_REMOTE_FOLDER, at);

    return uuid_equal(folder->topic_id, p->key.topic_id);
}

bool partition_is_tiered(const struct partition *p)
{
    return lister_of(p) != NULL || may_have_objects(p);
}

bool partition_remote_log(const struct partition *p, struct remote_log *out)
{
    const struct partition_observer *o = lister_of(p);

    *out = (struct remote_log){.start = plog_start(p->log)};
    if (o == NULL) {
        return !may_have_objects(p);
    }
    if (!o->hooks->remote_log(o, out)) {
        return false;
    }
    out->start = MIN(out->start, plog_start(p->log));
    return true;
}

struct remote_summary partition_remote_summary(const struct partition *p, size_t i)
{
    const struct partition_observer *o = lister_of(p);
    struct remote_summary summary;

    ASSERT(o != NULL);
    o->hooks->remote_summary(o, i, &summary);
    return summary;
}

struct remote_object partition_remote_object(const struct partition *p, size_t i, char *key)
{
    const struct partition_observer *o = lister_of(p);

    ASSERT(o != NULL);
    size_t len = o->hooks->remote_key(o, i, key);

    return (struct remote_object){{(const uint8_t *)key, len}, partition_remote_summary(p, i)};
}

size_t partition_remote_find(const struct partition *p, const struct remote_log *log,
                             int64_t offset)
{
    return LOWER_BOUND(i, log->object_count, partition_remote_summary(p, i).end_offset <= offset);
}

enum err partition_remote_locate(const struct partition *p, const struct remote_log *log,
                                 int64_t offset, size_t *out)
{
    *out = partition_remote_find(p, log, offset);
    if (*out == log->object_count || partition_remote_summary(p, *out).base_offset > offset) {
        p->core->stats.remote_fetch_errors++;
        return fail(ERR_IO, "no object has offset %" PRId64 " of partition %d of %.*s", offset,
                    p->key.partition, BYTES_ARG(p->topic));
    }
    return OK;
}

int64_t partition_log_start(const struct partition *p)
{
    struct remote_log log;

    if (plog_start(p->log) == 0) {
        return 0;
    }
    return partition_remote_log(p, &log) ? log.start : LOG_START_UNKNOWN;
}

int64_t partition_log_start_min(const struct partition *p)
{
    int64_t start = partition_log_start(p);

    return start == LOG_START_UNKNOWN ? MIN(p->known_log_start, plog_start(p->log)) : start;
}

enum err partition_remote_await(struct partition *p, struct remote_wait *w, struct remote_log *out)
{
    if (p->deleted) {
        return ERR_CLOSED;
    }
    return partition_remote_log(p, out) ? OK : remote_wait_in(p->core, &p->remote_waits, w);
}

void partition_remote_changed(struct partition *p)
{
    p->known_log_start = partition_log_start_min(p);
    remote_waits_wake(p->core, &p->remote_waits);
    partition_enter(p);
    observers_moved(p, OK);
    partition_leave(p);
}

struct plog_time_bounds partition_remote_time_bounds(const struct partition *p, int64_t offset)
{
    struct plog_time_bounds b = {BATCH_NO_TIMESTAMP, BATCH_NO_TIMESTAMP};
    struct remote_log log;

    if (partition_remote_log(p, &log)) {
        size_t i = partition_remote_find(p, &log, offset);

        b.earliest_ms = i > 0 ? partition_remote_summary(p, i - 1).max_timestamp : b.earliest_ms;
        b.latest_ms =
            i < log.object_count ? partition_remote_summary(p, i).max_timestamp : b.latest_ms;
    }
    return b;
}

/* ---- leader epochs ---- */

/* The last object before `end` that has batches, plus one; 0 if there is none. */
static size_t with_batches_before(const struct partition *p, size_t end)
{
    while (end > 0 && partition_remote_summary(p, end - 1).data_bytes == 0) {
        end--;
    }
    return end;
}

/* An object without batches has the epoch of the last object before it that has batches. */
static bool is_after_epoch(const struct partition *p, size_t object, int32_t epoch)
{
    size_t last = with_batches_before(p, object + 1);

    return last > 0 && partition_remote_summary(p, last - 1).leader_epoch > epoch;
}

void partition_remote_epoch_end(const struct partition *p, const struct remote_log *log,
                                int32_t epoch, int32_t *found_epoch, int64_t *end_offset)
{
    size_t low = LOWER_BOUND(i, log->object_count, !is_after_epoch(p, i, epoch));
    size_t last = with_batches_before(p, low);

    *end_offset = log->start;
    if (last > 0 && partition_remote_summary(p, low - 1).end_offset > log->start) {
        *found_epoch = partition_remote_summary(p, last - 1).leader_epoch;
        *end_offset = MIN(partition_remote_summary(p, low - 1).end_offset, plog_start(p->log));
    }
}

/* The smallest epoch of the local log that ends after `offset`. */
static int32_t local_epoch_at(const struct partition *p, int64_t offset)
{
    int32_t epoch;
    int64_t end;

    return LOWER_BOUND(i, p->replica.role.epoch,
                       !plog_epoch_end(p->log, i, &epoch, &end) ||
                           (end <= offset && epoch != plog_epoch(p->log)));
}

int32_t partition_epoch_at(const struct partition *p, int64_t offset)
{
    struct remote_log log;

    if (offset < plog_start(p->log) && partition_remote_log(p, &log)) {
        for (size_t i = partition_remote_find(p, &log, offset); i < log.object_count; i++) {
            struct remote_summary s = partition_remote_summary(p, i);

            if (s.data_bytes > 0) {
                return s.leader_epoch;
            }
        }
    }
    return local_epoch_at(p, MAX(offset, plog_start(p->log)));
}

/* broker/queues/limits/depth_limit.c: compares a group's depth with the limits.
 *
 * For refusing, the size of n jobs is taken to be that of the log's last n records. That needs no state, and one stuck job does not
 * make the finished records after it count. A drop cannot be retried, so it uses only lower bounds.
 */
#include "broker/queues/limits/depth_limit.h"

#include "broker/image/sqs_catalog.h"
#include "broker/partition/mirror_access.h"
#include "broker/queues/bands/band_index.h"
#include "broker/queues/bands/band_outcomes.h"
#include "broker/queues/limits/depth_scan.h"
#include "broker/queues/limits/oldest_jobs.h"
#include "broker/queues/share_schedule.h"
#include "broker/queues/share_start.h"
#include "storage/retention.h"

#include <stdio.h>

enum {
    GROUP_BYTES_SHOWN = 100,
    DROP_WITHIN_US = 5 * US_PER_MS,
    /* A group that drops refuses producers only when its excess is above both its limit and these. */
    EXCESS_JOBS = 10000,
    EXCESS_BYTES = 16 << 20,
};

/* 0 or less: no limit. */
struct limits {
    int64_t jobs, bytes;
};

static struct limits limits_of(const struct partition *p)
{
    return (struct limits){p->settings.queue.depth_max, p->settings.queue.depth_bytes_max};
}

static bool has_limit(const struct partition *p)
{
    return limits_of(p).jobs > 0 || limits_of(p).bytes > 0;
}

/* Estimates the size of `count` jobs. `job_bytes` is their mean size, or 0 if that is not known. */
static int64_t bytes_of_jobs(const struct partition *p, int64_t count, int64_t job_bytes)
{
    return job_bytes > 0 ? count * job_bytes
                         : (int64_t)plog_bytes_from(
                               p->log, MAX(plog_end(p->log) - count, plog_start(p->log)));
}

static bool reaches(const struct partition *p, struct limits limits, int64_t count,
                    int64_t job_bytes)
{
    return (limits.jobs > 0 && count >= limits.jobs) ||
           (limits.bytes > 0 && count > 0 && bytes_of_jobs(p, count, job_bytes) >= limits.bytes);
}

static bool drops(struct share_partition *sp)
{
    const enum queue_overflow overflow = sp->partition->settings.queue.overflow;

    return overflow != OVERFLOW_REFUSE && !sp->settings.is_subscription &&
           (overflow == OVERFLOW_DROP || sp->settings.dead_letter_topic.len > 0) &&
           mirror_access(sp->partition) == MIRROR_WRITABLE &&
           share_rights_of_sweep(sp) == SHARE_ALLOWED;
}

/* ---- refusing ---- */

static int64_t with_excess(int64_t limit, int64_t excess)
{
    return limit <= 0 || limit > INT64_MAX / 4 ? limit : limit + MAX(limit, excess);
}

/* Counts at most `records_max` records. */
static bool refuses(struct share_partition *sp, int64_t records_max)
{
    const struct partition *p = sp->partition;
    struct limits limits = limits_of(p);

    if (!reaches(p, limits, share_partition_depth(sp), 0)) {
        return false;
    }
    share_partition_refresh(sp);
    share_partition_wake_later(sp);
    if (sp->filter != NULL || sp->depth_scan != NULL) {
        depth_scan_run(sp);
    }
    const struct depth_counts counts = depth_scan_counts(sp, false);
    int64_t depth = share_partition_depth(sp);

    depth = MIN(depth, records_max) - counts.others;

    if (drops(sp)) {
        depth -= sp->state.records[SHARE_RECORD_LOCKED] + sp->state.records[SHARE_RECORD_HIDDEN];
        limits = (struct limits){with_excess(limits.jobs, EXCESS_JOBS),
                                 with_excess(limits.bytes, EXCESS_BYTES)};
    }
    share_partition_changed(sp);
    return reaches(p, limits, depth, counts.job_bytes);
}

static const char *explain(struct share_leader *l, struct share_partition *sp)
{
    const struct limits limits = limits_of(l->partition);
    const bool is_count = limits.jobs > 0 && share_partition_depth(sp) >= limits.jobs;

    snprintf(l->refusal, sizeof(l->refusal),
             "Share group %.*s has reached weir.queue.depth.max%s (%" PRId64
             " unfinished %s) in this partition. %s",
             BYTES_ARG(bytes_slice(share_partition_group(sp), 0, GROUP_BYTES_SHOWN)),
             is_count ? "" : ".bytes", is_count ? limits.jobs : limits.bytes,
             is_count ? "records" : "bytes",
             l->partition->settings.queue.overflow == OVERFLOW_REFUSE
                 ? "Retry when it has caught up, or delete the group if it is not used."
                 : "It cannot make room now; check its dead-letter topic and 'weir share status'.");
    return l->refusal;
}

/* An SQS queue has its limit from the start, although its state is otherwise created by the first receive. */
static void start_sqs_group(struct share_leader *l)
{
    struct sqs_group_name room;
    const struct bytes group = sqs_group_of(l->partition->topic, &room);
    struct share_partition *sp =
        share_leader_has(l, group) ? NULL : share_leader_create(l, group, 0);

    if (sp != NULL) {
        (void)share_start(sp); /* the first receive tries again */
        share_partition_changed(sp);
    }
}

const char *depth_limit_refusal(struct share_leader *l)
{
    const struct partition *p = l->partition;

    if (!has_limit(p)) {
        return NULL;
    }
    if (image_sqs_queue(p->core->image, p->topic) != NULL) {
        (l->phase == SHARE_LEADER_ACTIVE ? start_sqs_group : share_leader_load)(l);
    }
    if (l->phase != SHARE_LEADER_ACTIVE) {
        return l->waiting_since_us != 0 &&
                       reaches(p, limits_of(p), plog_end(p->log) - plog_start(p->log), 0)
                   ? "The queue may be at its depth limit, and its leader is still loading the "
                     "share groups. Retry."
                   : NULL;
    }
    share_for_each_group(l, sp)
    {
        if (refuses(sp, INT64_MAX)) {
            return explain(l, sp);
        }
    }
    return NULL;
}

/* A lower bound on the records that count towards the group's limit until the transaction that begins at this offset has ended. */
static int64_t held_from(struct share_partition *sp, int64_t first_offset)
{
    const struct partition *p = sp->partition;
    const struct band_index *index = band_index_find(p);
    uint64_t generation;
    const struct band_table *table = index == NULL ? NULL : band_index_table(index, &generation);

    if (band_outcomes_are_needed(p)) {
        return plog_end(p->log) - first_offset;
    }
    if (!sp->settings.read_committed || sp->bands == NULL ||
        (table == NULL && p->settings.queue.enabled)) {
        return 0;
    }
    /* A record that is not indexed yet may turn out to be delayed, and then does not count. */
    const int64_t end = table == NULL ? plog_end(p->log) : table->end;

    return bands_backlog(sp->bands, end).ready_min -
           bands_backlog(sp->bands, first_offset).ready_max;
}

const char *depth_limit_final_refusal(struct share_leader *l, int64_t first_offset)
{
    const struct partition *p = l->partition;

    if (l->phase != SHARE_LEADER_ACTIVE || !has_limit(p)) {
        return NULL;
    }
    share_for_each_group(l, sp)
    {
        if (refuses(sp, INT64_MAX) && refuses(sp, held_from(sp, first_offset))) {
            return "The records since the start of this transaction have reached "
                   "weir.queue.depth.max or weir.queue.depth.max.bytes, and workers cannot take "
                   "them while it is open. Abort it, and use smaller transactions or raise the "
                   "limit.";
        }
    }
    return NULL;
}

/* ---- dropping ---- */

void depth_limit_records_added(struct share_leader *l)
{
    const struct partition *p = l->partition;

    if (p->settings.queue.overflow == OVERFLOW_REFUSE || !has_limit(p)) {
        return;
    }
    share_for_each_group(l, sp)
    {
        if (reaches(p, limits_of(p), share_partition_depth(sp), 0)) {
            share_partition_sweep_within(sp, DROP_WITHIN_US);
        }
    }
}

/* The newest job always fits. */
static struct job_excess excess_of(struct share_partition *sp)
{
    const struct share_spans *s = &sp->state;
    const struct limits limits = limits_of(sp->partition);
    const struct depth_counts counts = depth_scan_counts(sp, true);
    const int64_t untaken = counts.ready_min - counts.others;
    const int64_t waiting = untaken - counts.unsure + share_schedule_count(sp).ready_min +
                            s->records[SHARE_RECORD_AVAILABLE] + s->records[SHARE_RECORD_QUEUED] +
                            s->records[SHARE_RECORD_WAITING] - s->delayed +
                            MIN(s->keys.deferred, s->postponed.count);

    return (struct job_excess){
        .jobs = limits.jobs > 0 ? waiting - limits.jobs : 0,
        .bytes = limits.bytes > 0 ? depth_scan_bytes_min(sp, waiting, untaken) - limits.bytes : 0,
        .jobs_max = waiting - 1};
}

bool depth_limit_sweep(struct share_partition *sp)
{
    const struct partition *p = sp->partition;
    const int64_t depth = has_limit(p) ? share_partition_depth(sp) : 0;
    const bool is_reached = reaches(p, limits_of(p), depth, 0);

    if (!reaches(p, limits_of(p), 2 * depth, 0) || (sp->filter == NULL && !drops(sp))) {
        depth_scan_close(sp);
        return false;
    }
    if (is_reached || sp->depth_scan != NULL) {
        depth_scan_run(sp);
    }
    if (!is_reached || !drops(sp) || share_schedule_state(sp) != BANDS_INDEX_READY ||
        bands_index_state(sp->bands) != BANDS_INDEX_READY) {
        return false;
    }
    return oldest_jobs_drop(sp, excess_of(sp));
}

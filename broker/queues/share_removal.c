/* broker/queues/share_removal.c: holds retention back for retries, and counts the records that retention deletes.
 *
 * With priorities or due times, the position does not say which deleted offsets were unfinished, and the index forgets them. So
 * the backlog is measured before and after the log start moves. After a failover, for example, there is no such measurement. All
 * deleted offsets from the floor of the saved position on are then counted, which may include finished records. To keep those few,
 * each save raises that floor to the lowest record that may not have been yielded.
 * An estimated measurement also errs on the high side, so that a loss is never shown as zero.
 */
#include "broker/queues/share_removal.h"

#include "broker/image/restore_pauses.h"
#include "broker/partition/remote_log.h"
#include "broker/queues/share_leader.h"
#include "storage/store.h"

enum {
    ABSENT_US = 60 * US_PER_S, /* without a fetch for this long, a group has no workers */
    MEASURED_US =
        5 * US_PER_S, /* with replicas, DeleteRecords moves the log start a moment later */
};

/* ---- holding retention back ---- */

static bool has_workers(const struct share_partition *sp)
{
    return sp->partition->core->now_us - MAX(sp->fetched_us, sp->leader->loaded_us) < ABSENT_US;
}

/* Returns true if this span blocks retention. A span in its first attempt does not, because a group that is slower than its producers
 * would then disable retention. */
static bool holds(const struct share_partition *sp, const struct share_span *span)
{
    if (span->state == SHARE_RECORD_AVAILABLE || span->state == SHARE_RECORD_QUEUED) {
        return span->delivery_count > 0 &&
               (sp->settings.dead_letter_topic.len > 0 || has_workers(sp));
    }
    return !span_is_held(span) || span->delivery_count > 1;
}

/* A record that has used all its attempts is kept until its dead letter is written, even if the group drops expired records. */
static int64_t lowest_dead(const struct share_partition *sp)
{
    const struct share_spans *s = &sp->state;
    int64_t lowest = INT64_MAX;

    for (const struct share_span *span = share_spans_next(s, SHARE_RECORD_DEAD); span != NULL;
         span = share_spans_after(s, span)) {
        lowest =
            span->last < sp->log_start ? lowest : MIN(lowest, MAX(span_first(span), sp->log_start));
    }
    return lowest;
}

int64_t share_removal_held_from(const struct share_partition *sp)
{
    if (sp->settings.drops_expired) {
        return lowest_dead(sp);
    }
    const struct share_span *span = share_spans_from(&sp->state, sp->log_start);

    while (span != NULL && !holds(sp, span)) {
        span = share_spans_from(&sp->state, span->last + 1);
    }
    return span == NULL ? INT64_MAX : MAX(span_first(span), sp->log_start);
}

static bool is_past_retention(const struct partition *p, int64_t offset)
{
    return (p->settings.cleanup & CLEANUP_DELETE) != 0 && p->settings.retention_ms >= 0 &&
           store_now(p->core->store).earliest_ms - plog_stamp_at(p->log, offset).append_ms >
               restore_pauses_real_age(p->core->image, p->key.topic_id, p->settings.retention_ms,
                                       store_now(p->core->store).earliest_ms);
}

static void give_up_abandoned(struct share_partition *sp)
{
    struct share_spans *s = &sp->state;

    for (struct share_span *span = share_spans_from(s, sp->log_start);
         span != NULL && share_format_pending(s) < SHARE_PENDING_MAX &&
         is_past_retention(sp->partition, span->last);
         span = share_spans_from(s, span->last + 1)) {
        if (span->state == SHARE_RECORD_AVAILABLE && span->delivery_count > 0) {
            share_spans_give_up(s, span, SHARE_CAUSE_EXPIRED);
        }
    }
}

/* ---- counting deleted records ---- */

void share_removal_begin(struct share_partition *sp)
{
    share_partition_refresh(sp);
    if (share_keeps_expired(&sp->settings) && !has_workers(sp) && !sp->state.failed &&
        !share_partition_rests(sp)) {
        give_up_abandoned(sp);
    }
    share_partition_changed(sp);
    if (sp->bands != NULL && bands_position(sp->bands)->order != BANDS_PLAIN) {
        int64_t end = partition_high_watermark(sp->partition);

        sp->removal = (struct share_removal){.measured_us = sp->partition->core->now_us,
                                             .backlog = bands_backlog(sp->bands, end),
                                             .end = end,
                                             .taken = sp->taken,
                                             .saved_floor = sp->removal.saved_floor};
    }
}

void share_removal_end(struct share_partition *sp)
{
    if (sp->bands != NULL && sp->log_start != partition_log_start_min(sp->partition)) {
        share_partition_refresh(sp);
        share_partition_plan_sweep(sp);
        share_partition_changed(sp);
    }
}

/* The bands' offsets do not show delayed records that were skipped, and the reader may have forgotten the deleted ones already. */
static int64_t unfinished_from(const struct share_partition *sp)
{
    const struct bands_position *position = bands_position(sp->bands);

    return MAX(position->floor, position->order == BANDS_PRIORITY ? sp->removal.saved_floor
                                                                  : position->bands[0].offset);
}

void share_removal_count(struct share_partition *sp, int64_t log_start)
{
    const struct bands_position *position = bands_position(sp->bands);
    struct share_removal *before = &sp->removal;
    int64_t count = log_start - MAX(unfinished_from(sp), sp->log_start) -
                    offset_set_remove(&sp->state.ahead, 0, log_start);

    if (before->measured_us != 0 && log_start <= before->end &&
        sp->partition->core->now_us - before->measured_us < MEASURED_US) {
        struct bands_backlog now = bands_backlog(sp->bands, before->end);

        count = MIN(log_start - MAX(before->backlog.lowest_offset, sp->log_start),
                    before->backlog.ready + before->backlog.scheduled - now.ready - now.scheduled -
                        (sp->taken - before->taken) + before->backlog.undercount_max +
                        now.overcount_max);
    }
    before->measured_us = 0;
    sp->state.outcomes[SHARE_REMOVED] += (uint64_t)MAX(count, 0);
    sp->state.wants_save = sp->state.wants_save || log_start > MAX(position->floor, sp->log_start);
}

struct bands_position share_removal_position(struct share_partition *sp)
{
    struct bands_position position = *bands_position(sp->bands);

    /* The floor must not pass deleted records that are not counted yet. */
    if (sp->log_start == partition_log_start_min(sp->partition)) {
        sp->removal.saved_floor = MAX(sp->removal.saved_floor, bands_lowest_pending(sp->bands));
    }
    position.floor = MAX(MAX(position.floor, sp->removal.saved_floor), sp->log_start);
    for (int band = 0; band < BANDS_MAX; band++) {
        position.bands[band].offset = MAX(position.bands[band].offset, position.floor);
    }
    return position;
}

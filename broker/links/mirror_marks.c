/* broker/links/mirror_marks.c: keeps the marks of a mirror partition, and stores them in the metadata.
 *
 * CLOCKS  The wall clock can be set back, and the monotonic one stops while a machine is suspended. The larger age counts.
 * WRITES  A mark is due when the wall clock enters a new period, so that all partitions of a topic share one metadata record.
 */
#include "broker/links/mirror_marks.h"

#include "broker/config/config.h"
#include "broker/links/link_task_internal.h"
#include "broker/links/mirror_internal.h"
#include "storage/retention.h"

enum { PERIODS_PER_RETENTION = 16, CLOCK_SKEW_MS = 60 * 1000 };

static struct mirror_mark stored_in(const struct mirror_record *record, int32_t partition)
{
    if (record == NULL || partition >= record->marks.len) {
        return (struct mirror_mark){0};
    }
    return (struct mirror_mark){.offset = record->marks.at[partition].offset,
                                .wall_ms = MAX(record->marks.at[partition].time_ms, 0)};
}

static struct mirror_mark stored(const struct partition *p)
{
    return stored_in(image_mirror(p->core->image, p->key.topic_id), p->key.partition);
}

static int64_t age_ms(const struct partition *p, struct mirror_mark mark)
{
    const struct core *c = p->core;

    if (mark.wall_ms <= 0 || mark.offset > plog_end(p->log) ||
        (mark.us == 0 && mark.wall_ms > c->wall_ms + CLOCK_SKEW_MS)) {
        return INT64_MAX;
    }
    return MAX(c->wall_ms - mark.wall_ms,
               mark.us == 0 ? 0 : (int64_t)((c->now_us - mark.us) / US_PER_MS));
}

static struct mirror_mark newer(const struct partition *p, struct mirror_mark a,
                                struct mirror_mark b)
{
    return age_ms(p, b) < age_ms(p, a) ? b : a;
}

static struct mirror_mark confirmed(const struct mirror_partition *m)
{
    const struct mirror_mark latest = m->marks.latest;
    const struct mirror_fetcher *f = m->fetcher;

    return m->is_answered && f->answered_us > latest.us
               ? (struct mirror_mark){latest.offset, f->answered_ms, f->answered_us}
               : latest;
}

static struct mirror_mark newest_reached(const struct mirror_partition *m)
{
    return newer(m->partition, newer(m->partition, m->marks.reached, m->marks.next), confirmed(m));
}

/* The source's later records were written after the newest one here, unless a producer gave that a time in the future. */
static struct mirror_mark estimated(const struct partition *p)
{
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);
    const int64_t end = plog_end(p->log), record_ms = plog_surviving_timestamp(p->log);
    const int64_t append_ms = plog_stamp_at(p->log, end - 1).append_ms;
    int64_t ms = record_ms > append_ms + CLOCK_SKEW_MS ? 0 : MIN(record_ms, append_ms);

    if (record != NULL && record->revision == record->epoch) {
        ms = MAX(ms, record->state_ms); /* the topic was created at state_ms */
    }
    return (struct mirror_mark){.offset = end, .wall_ms = ms};
}

void mirror_marks_confirm(struct mirror_partition *m)
{
    m->marks.latest = confirmed(m);
}

void mirror_marks_note(struct mirror_partition *m, int64_t source_end, bool is_empty)
{
    const struct partition *p = m->partition;
    struct mirror_marks *marks = &m->marks;

    if (marks->generation != m->generation) {
        *marks = (struct mirror_marks){.generation = m->generation, .term = -1};
    }
    marks->reached = newest_reached(m);
    marks->latest = (struct mirror_mark){source_end, m->fetcher->sent_ms, m->fetcher->sent_us};
    if (marks->next.offset <= plog_end(p->log)) {
        marks->next = marks->latest;
    }
    if (is_empty) {
        marks->reached = marks->latest;
        marks->reached.offset = m->sent.offset;
    } else if (marks->term != p->replica.role.epoch && age_ms(p, stored(p)) == INT64_MAX) {
        marks->reached = newer(p, marks->reached, estimated(p));
    }
    marks->term = p->replica.role.epoch;
}

int64_t mirror_marks_age_ms(const struct mirror_partition *m)
{
    ASSERT(m->marks.generation == m->generation);
    return age_ms(m->partition, newer(m->partition, newest_reached(m), stored(m->partition)));
}

struct mirror_mark mirror_marks_due(const struct mirror_partition *m)
{
    const struct partition *p = m->partition;
    const int64_t retention_ms = p->settings.delete_retention_ms;

    /* With a retention below the task's interval, a stored mark would always be too old. */
    if ((p->settings.cleanup & CLEANUP_COMPACT) == 0 || m->marks.generation != m->generation ||
        retention_ms < config_i64(p->core->config, CONFIG_WEIR_LINK_SYNC_INTERVAL_MS) ||
        !image_allows(p->core->image, FEATURE_LEVEL_5)) {
        return (struct mirror_mark){0};
    }
    const struct mirror_mark mark = newest_reached(m), old = stored(p);
    const int64_t period_ms = MAX(retention_ms / PERIODS_PER_RETENTION, 1);
    const bool is_due =
        age_ms(p, old) == INT64_MAX || mark.wall_ms / period_ms > old.wall_ms / period_ms;

    return is_due && age_ms(p, mark) < age_ms(p, old) ? mark : (struct mirror_mark){0};
}

/* ---- in the link's task ---- */

static struct mirror_mark reported(const struct reported_mirror *m, int32_t partition)
{
    const struct link_status_response_partition *status = m->partitions[partition].status;

    return status == NULL || status->revision != m->record->revision
               ? (struct mirror_mark){0}
               : (struct mirror_mark){.offset = status->mark_offset, .wall_ms = status->mark_ms};
}

void mirror_marks_store(struct link_round *r, const struct reported_mirror *m)
{
    bool is_due = false;

    for (int32_t i = 0; i < m->topic->partition_count; i++) {
        is_due = is_due || reported(m, i).wall_ms > 0;
    }
    if (!is_due || m->record->state != MIRROR_COPYING) { /* a change would delay a promotion */
        return;
    }
    struct update_mirrors_request_change *change = link_round_change(r, m->record);

    change->marks = update_mirrors_request_marks_new(r->task.arena, m->topic->partition_count);
    for (int32_t i = 0; i < change->marks.len; i++) {
        const struct mirror_mark mark =
            reported(m, i).wall_ms > 0 ? reported(m, i) : stored_in(m->record, i);

        change->marks.at[i].offset = mark.offset;
        change->marks.at[i].time_ms = mark.wall_ms;
    }
}

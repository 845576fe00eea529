/* broker/links/link_promotion.c: decides when mirrors are promoted.
 *
 * READY    The mirror ends where the source does, the source has no open transaction, and its ends have not moved for quiet_ms.
 * TOGETHER The topics of one request are promoted in one change, when all are ready. An application's output may pause while it still
 *          works on its input, and a transaction may span the topics. A promotion of all topics also waits for those that it cannot
 *          promote, because it ends the link.
 */
#include "broker/links/link_task_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/sort.h"

#include <stdio.h>
#include <stdlib.h>

static int compare_ids(const void *a, const void *b)
{
    return uuid_compare(((const struct promotion_wait *)a)->topic_id,
                        ((const struct promotion_wait *)b)->topic_id);
}

/* Returns NULL if the mirror is not being promoted. */
static struct promotion_wait *wait_of(const struct link_task *t, const struct reported_mirror *m)
{
    const struct uuid id = m->record->topic_id;

    return t->wait_count == 0 ? NULL
                              : bsearch(&(struct promotion_wait){.topic_id = id}, t->waits,
                                        (size_t)t->wait_count, sizeof(*t->waits), compare_ids);
}

PRINTF_LIKE(2, 3) static void wait_for(struct promotion_wait *w, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(w->message, sizeof(w->message), format, arguments);
    va_end(arguments);
}

/* Makes t->waits list the mirrors that are being promoted. Returns false if out of memory. */
static bool renew_waits(struct link_task *t)
{
    const struct status_query *s = &t->source_round.status;
    int32_t count = 0;

    for (int32_t i = 0; i < s->mirror_count; i++) {
        count += s->mirrors[i].record->state == MIRROR_PROMOTING;
    }
    struct promotion_wait *waits = count == 0 ? NULL : mem_zalloc((size_t)count, sizeof(*waits));
    if (waits == NULL && count > 0) {
        return false;
    }
    for (int32_t i = 0, k = 0; k < count; i++) {
        const struct reported_mirror *m = &s->mirrors[i];

        if (m->record->state == MIRROR_PROMOTING) {
            const struct promotion_wait *old = wait_of(t, m);

            waits[k++] =
                old != NULL ? *old : (struct promotion_wait){.topic_id = m->record->topic_id};
        }
    }
    if (count > 0) {
        qsort(waits, (size_t)count, sizeof(*waits), compare_ids);
    }
    mem_free(t->waits);
    t->waits = waits;
    t->wait_count = count;
    return true;
}

bool link_promotion_select(struct link_task *t)
{
    const struct status_query *s = &t->source_round.status;

    if (!renew_waits(t) || (t->wait_count == 0 && t->source_round.link->promotion_ms == 0)) {
        return false;
    }
    for (int32_t i = 0; i < s->mirror_count; i++) {
        struct source_topic *source = source_round_topic(t, &s->mirrors[i]);

        if (source != NULL) {
            source->is_selected = s->mirrors[i].record->state == MIRROR_PROMOTING;
        }
    }
    return true;
}

/* Returns 0 if an end is unknown. */
static uint64_t hash_of_ends(const struct source_topic *source)
{
    const int64_t *ends = source->offsets[SOURCE_END];

    for (int32_t i = 0; i < source->partition_count; i++) {
        if (ends == NULL || ends[i] < 0) {
            return 0;
        }
    }
    return 1 | bytes_hash((struct bytes){(const uint8_t *)ends,
                                         (size_t)source->partition_count * sizeof(*ends)},
                          0);
}

static void check_partitions(struct promotion_wait *w, const struct reported_mirror *m,
                             const struct source_topic *source)
{
    uint64_t missing = 0;

    for (int32_t i = 0; i < source->partition_count; i++) {
        const struct link_status_response_partition *local = m->partitions[i].status;
        const int64_t end = source->offsets[SOURCE_END][i];

        if (local == NULL || local->end_offset < 0) {
            wait_for(w, "Partition %d has no leader on this cluster.", i);
        } else if (local->stop_reason != MIRROR_STOP_NONE || local->end_offset > end) {
            wait_for(w, "Partition %d differs from the source.", i);
        } else if (!local->is_read_only && local->message.len > 0) {
            wait_for(w, "Partition %d: %.*s", i, BYTES_ARG(local->message));
        } else if (local->end_offset < end) {
            missing += (uint64_t)(end - local->end_offset);
            wait_for(w, "%" PRIu64 " records are not copied yet.", missing);
        } else if (local->lag_records < 0) {
            wait_for(w, "Partition %d has not been compared with the source yet.", i);
        } else if (missing == 0 && source->offsets[SOURCE_STABLE][i] != end) {
            wait_for(w,
                     "Partition %d has an open transaction on the source, at offset %" PRId64
                     ". If it hangs, abort it there. `weir link status` may name its producer.",
                     i, source->offsets[SOURCE_STABLE][i]);
        }
    }
}

static void check_mirror(struct link_task *t, struct promotion_wait *w,
                         const struct reported_mirror *m)
{
    const struct source_topic *source = source_round_topic(t, m);
    const uint64_t hash = source == NULL ? 0 : hash_of_ends(source);

    w->message[0] = '\0';
    if (hash == 0 || source->offsets[SOURCE_STABLE] == NULL) {
        wait_for(w, "The source has not reported the topic's end offsets.");
        return;
    }
    if (hash != w->ends_hash) {
        w->ends_hash = hash;
        w->quiet_since_us = t->core->now_us;
    }
    if (source->partition_count != m->topic->partition_count) {
        wait_for(w, "The topic has %d partitions on the source, and %d here.",
                 source->partition_count, m->topic->partition_count);
        return;
    }
    if (t->core->now_us - w->quiet_since_us < (uint64_t)m->record->quiet_ms * US_PER_MS) {
        wait_for(w, "The source must get no records for %d ms. Stop its producers.",
                 m->record->quiet_ms);
    }
    check_partitions(w, m, source);
}

static int compare_requests(const void *a, const void *b)
{
    const int64_t x = ((const struct reported_mirror *)a)->record->state_ms;
    const int64_t y = ((const struct reported_mirror *)b)->record->state_ms;

    return COMPARE(x, y);
}

/* Returns NULL if a promotion of all topics would leave none behind. */
static const char *why_incomplete(const struct link_task *t)
{
    const struct status_query *s = &t->source_round.status;

    for (int32_t i = 0; i < s->mirror_count; i++) {
        const struct mirror_record *record = s->mirrors[i].record;

        if (!mirror_is_writable(record) && record->state != MIRROR_PROMOTING) {
            return "Another topic has stopped, or its promotion was cancelled. Promote the link "
                   "again, or name the topics to promote.";
        }
    }
    return t->unmirrored > 0 ? "Other topics of the source have no mirror yet." : NULL;
}

/* Selects the source topics of one request's mirrors if all are ready, and returns true then. */
static bool select_together(struct link_task *t, const struct reported_mirror *mirrors,
                            int32_t count)
{
    const char *incomplete = mirrors[0].record->state_ms == t->source_round.link->promotion_ms
                                 ? why_incomplete(t)
                                 : NULL;
    const struct reported_mirror *late = NULL;

    for (int32_t i = 0; late == NULL && i < count; i++) {
        late = wait_of(t, &mirrors[i])->message[0] == '\0' ? NULL : &mirrors[i];
    }
    for (int32_t i = 0; i < count; i++) {
        struct promotion_wait *w = wait_of(t, &mirrors[i]);
        struct source_topic *source = source_round_topic(t, &mirrors[i]);

        if (w->message[0] == '\0' && late != NULL) {
            wait_for(w, "It is promoted together with %.*s, which is not ready.",
                     BYTES_ARG(late->topic->name));
        } else if (w->message[0] == '\0' && incomplete != NULL) {
            wait_for(w, "%s", incomplete);
        }
        if (source != NULL) {
            source->is_selected = w->message[0] == '\0';
        }
    }
    if (late != NULL) {
        log_debug("a promotion waits", "topic=%.*s: %s", BYTES_ARG(late->topic->name),
                  wait_of(t, late)->message);
    }
    return late == NULL && incomplete == NULL;
}

bool link_promotion_select_ready(struct link_task *t)
{
    struct link_round *r = &t->source_round;
    struct reported_mirror *sorted =
        ARENA_ARRAY(r->task.arena, struct reported_mirror, t->wait_count);
    int32_t count = 0;
    bool has_ready = false;

    if (sorted == NULL) {
        return false;
    }
    for (int32_t i = 0; i < r->status.mirror_count; i++) {
        struct promotion_wait *w = wait_of(t, &r->status.mirrors[i]);

        if (w != NULL) {
            check_mirror(t, w, &r->status.mirrors[i]);
            sorted[count++] = r->status.mirrors[i];
        }
    }
    qsort(sorted, (size_t)count, sizeof(*sorted), compare_requests);
    t->ends_link = r->link->promotion_ms != 0 && t->unmirrored == 0;
    for (int32_t first = 0, end = 0; first < count; first = end) {
        while (end < count && compare_requests(&sorted[first], &sorted[end]) == 0) {
            end++;
        }
        const bool is_ready = select_together(t, sorted + first, end - first);
        has_ready = has_ready || is_ready;
        t->ends_link = t->ends_link && is_ready;
    }
    return has_ready || t->ends_link;
}

void link_promotion_note_wait(struct link_task *t, const char *reason)
{
    for (int32_t i = 0; i < t->wait_count; i++) {
        struct promotion_wait *w = &t->waits[i];

        if (w->message[0] == '\0') {
            wait_for(w, "%s", reason);
            memcpy(w->last_failure, w->message, sizeof(w->message));
        }
    }
}

static void note_failure(struct link_task *t, const struct link_step *step, const char *reason)
{
    struct promotion_wait w;

    wait_for(&w, "The step '%s' must succeed or be skipped. %s", step->name, reason);
    link_promotion_note_wait(t, w.message);
}

void link_promotion_note_failed_step(struct link_task *t)
{
    note_failure(t, link_step_table[t->steps.failed - t->steps.states],
                 t->steps.failed->report.failure);
}

void link_promotion_note_checkpoint(struct link_task *t, const char *reason)
{
    note_failure(t, &link_checkpoint, reason);
}

bool link_promotion_confirm(struct link_task *t)
{
    struct link_round *r = &t->source_round;

    for (int32_t i = 0; i < r->status.mirror_count; i++) {
        const struct reported_mirror *m = &r->status.mirrors[i];
        const struct source_topic *source = source_round_topic(t, m);

        if (source == NULL || !source->is_selected) {
            continue;
        }
        if (hash_of_ends(source) != wait_of(t, m)->ends_hash) {
            return false;
        }
        ASSERT(m->record->state == MIRROR_PROMOTING && !mirror_is_truncating(m->record));
        ASSERT(wait_of(t, m)->message[0] == '\0' && wait_of(t, m)->ends_hash != 0);
        ASSERT(source->partition_count == m->topic->partition_count);
        link_round_change(r, m->record)->state = MIRROR_PROMOTED;
    }
    ASSERT(!t->ends_link || (t->unmirrored == 0 && r->update.changes.len >= t->wait_count));
    r->update.ended_promotion_ms = t->ends_link ? r->link->promotion_ms : 0;
    log_info("promoting mirror topics", "link=%.*s topics=%d", BYTES_ARG(r->link->name),
             r->update.changes.len);
    return true;
}

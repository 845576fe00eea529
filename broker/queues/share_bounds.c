/* broker/queues/share_bounds.c: the limits of a group, and the sources of its new records.
 *
 * share_limit_reached() repeats the checks of the other functions for reporting, so add a new limit in both places.
 */
#include "broker/queues/share_bounds.h"

#include "broker/queues/share_format.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_schedule.h"

/* A group may have this many waiting records and pages of postponed records even when memory is
 * short. */
enum { WAITING_MIN = 256, POSTPONED_PAGES_MIN = 64 };
/* When the memory is full, a group may have this many locked records, and as many that wait. */
enum { RECORDS_WHEN_FULL = 16 };

bool share_may_work(const struct share_partition *sp)
{
    return share_partition_is_started(sp) && !sp->state.failed &&
           !share_leader_is_draining(sp->leader) &&
           share_format_pending(&sp->state) < SHARE_PENDING_MAX;
}

static enum share_limit limit_on_new(const struct share_partition *sp)
{
    const struct share_spans *s = &sp->state;
    int64_t waiting =
        s->records[SHARE_RECORD_WAITING] + s->records[SHARE_RECORD_DEAD] + s->keys.blocked;

    /* Exclude delayed spans: they date from before the group could postpone records, and may stay for weeks. */
    if (waiting - (s->may_postpone ? s->delayed : 0) >= sp->settings.waiting_max) {
        return SHARE_LIMIT_WAITING;
    }
    const enum memory_pressure pressure = share_core_pressure(sp->reader.shared);

    return pressure != MEMORY_PRESSURE_NONE &&
                   waiting + s->records[SHARE_RECORD_HIDDEN] >=
                       (pressure == MEMORY_PRESSURE_FULL ? RECORDS_WHEN_FULL : WAITING_MIN)
               ? SHARE_LIMIT_MEMORY
               : SHARE_LIMIT_NONE;
}

bool share_may_take_new(const struct share_partition *sp)
{
    return limit_on_new(sp) == SHARE_LIMIT_NONE;
}

int64_t share_free_locks(const struct share_partition *sp)
{
    const int64_t *records = sp->state.records;
    const int64_t locks = sp->settings.locks_max - records[SHARE_RECORD_LOCKED] -
                          (sp->settings.stores_locks ? records[SHARE_RECORD_HIDDEN] : 0);

    return share_core_pressure(sp->reader.shared) == MEMORY_PRESSURE_FULL
               ? MIN(locks, RECORDS_WHEN_FULL - records[SHARE_RECORD_LOCKED])
               : locks;
}

int64_t share_free_receipts(const struct share_partition *sp)
{
    return SHARE_RECEIPTS_MAX - sp->state.records[SHARE_RECORD_HIDDEN];
}

static bool may_postpone_more(const struct share_partition *sp)
{
    return sp->state.postponed.page_count < POSTPONED_PAGES_MIN || !share_decision_uses_keys(sp) ||
           share_core_pressure(sp->reader.shared) == MEMORY_PRESSURE_NONE;
}

static enum err peek_bands(struct share_partition *sp, struct bands_run *run)
{
    if (!share_schedule_has_room(sp)) {
        return ERR_AGAIN;
    }
    if (!may_postpone_more(sp)) {
        return ERR_NOT_FOUND;
    }
    enum err e = bands_peek(sp->bands, share_partition_end(sp), run);

    if (e == ERR_NOT_FOUND) {
        sp->next_due_ms = run->next_due_ms;
    }
    return e;
}

enum err share_peek(struct share_partition *sp, struct bands_run *run, bool *is_released)
{
    struct bands_run released;

    *is_released = false;
    if (!share_may_take_new(sp)) {
        return ERR_NOT_FOUND;
    }
    enum err scheduled = share_schedule_peek(sp, &released);
    enum err e = scheduled == OK && bands_ascend(sp->bands) ? ERR_NOT_FOUND : peek_bands(sp, run);

    if (scheduled == OK && (e != OK || run->priority == 0)) {
        *run = released;
        *is_released = true;
        return OK;
    }
    return e == ERR_NOT_FOUND ? scheduled : e;
}

bool share_can_acquire(struct share_partition *sp)
{
    struct bands_run run;
    bool is_released;

    return share_may_work(sp) && sp->reader.read_state != SHARE_READ_PENDING &&
           (sp->state.records[SHARE_RECORD_AVAILABLE] > 0 ||
            (sp->state.keys.starved.root != NULL && !sp->scan_is_interrupted) ||
            share_schedule_can_rebuild(sp) || share_peek(sp, &run, &is_released) == OK);
}

bool share_awaits_index(const struct share_partition *sp)
{
    const struct bands_position *position = bands_position(sp->bands);

    /* With priorities, bands_peek() itself waits for the index. */
    return position->order == BANDS_IN_ORDER &&
           position->bands[0].offset < share_partition_end(sp) && share_may_take_new(sp) &&
           may_postpone_more(sp);
}

enum share_limit share_limit_reached(struct share_partition *sp)
{
    if (sp->bands == NULL) {
        return SHARE_LIMIT_NONE;
    }
    const struct share_spans *s = &sp->state;
    struct bands_backlog backlog = bands_backlog(sp->bands, share_partition_end(sp));
    bool takes_delayed = bands_position(sp->bands)->order == BANDS_IN_ORDER;
    bool has_fresh = backlog.ready > 0 || (takes_delayed && backlog.scheduled > 0);
    bool has_new = has_fresh || share_schedule_count(sp).ready > 0;
    bool is_starved = s->keys.starved.root != NULL;
    enum bands_index_state index = MAX(bands_index_state(sp->bands), share_schedule_state(sp));

    if (!has_new && !is_starved && s->records[SHARE_RECORD_AVAILABLE] == 0) {
        return SHARE_LIMIT_NONE;
    }
    if (index != BANDS_INDEX_READY && (has_new || is_starved)) {
        return index == BANDS_INDEX_FAILED ? SHARE_LIMIT_INDEX_FAILED : SHARE_LIMIT_INDEX_BEHIND;
    }
    if (has_new && !share_may_take_new(sp)) {
        return limit_on_new(sp);
    }
    if ((has_fresh && !may_postpone_more(sp)) ||
        (share_free_locks(sp) <= 0 &&
         share_core_pressure(sp->reader.shared) == MEMORY_PRESSURE_FULL)) {
        return SHARE_LIMIT_MEMORY;
    }
    if (share_format_pending(s) >= SHARE_PENDING_MAX) {
        return SHARE_LIMIT_UNSAVED;
    }
    return share_free_locks(sp) > 0 && share_free_receipts(sp) > 0 ? SHARE_LIMIT_NONE
                                                                   : SHARE_LIMIT_LOCKS;
}

/* broker/queues/share_partition.c: the settings, the timer and the waiting fetches of a share group on a partition.
 *
 * WAKING   New records wake only one waiting fetch. After that fetch has retried, the next fetch is woken if records are left. So one
 *          record costs one acquire operation however many members wait.
 * TIMER    One timer serves the next lock expiry, the next due time and the next sweep. The timer is never moved to a later time,
 *          because firing early costs less than moving it for every fetch.
 */
#include "broker/queues/share_partition.h"

#include "base/mem.h"
#include "broker/partition/remote_log.h"
#include "broker/queues/bands/band_outcomes.h"
#include "broker/queues/limits/depth_scan.h"
#include "broker/queues/share_acquire.h"
#include "broker/queues/share_fair.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_keys.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_schedule.h"
#include "broker/queues/share_skip.h"
#include "broker/queues/share_start.h"
#include "broker/queues/tenant_scan.h"
#include "storage/store.h"

enum {
    SWEEP_US = US_PER_S,
    WALL_WAIT_MS_MAX = 60 * 1000, /* limits a wait, because the wall clock may jump */
    TIMEOUTS_PER_TURN = 512,
    SAVE_PENDING_MIN =
        512, /* this many unsaved entries trigger a save even if no request waits for one */
    BACKLOG_US = 10 * US_PER_MS,
};

/* ---- fetches that wait ---- */

void share_part_park(struct list *parked, struct share_part *part)
{
    part->attempt.did_park = true;
    part->on_partition.parked_in = parked;
    list_add_last(parked, &part->on_partition.parked);
}

static void wake_first(struct core *c, struct list *parked)
{
    struct share_part *part =
        CONTAINER_OF(list_take(parked), struct share_part, on_partition.parked);

    part->on_partition.was_woken = true;
    share_post(c, part->call->core->index, &part->on_partition.wake);
}

void share_parts_wake(struct core *c, struct list *parked)
{
    while (!list_empty(parked)) {
        wake_first(c, parked);
    }
}

void share_partition_wake_all(struct share_partition *sp)
{
    share_parts_wake(sp->partition->core, &sp->parked);
    share_parts_wake(sp->partition->core, &sp->parked_receives);
}

static void wake_one(struct share_partition *sp)
{
    struct list *parked = NULL;

    if (!list_empty(&sp->parked) && share_free_locks(sp) > 0) {
        parked = &sp->parked;
    } else if (!list_empty(&sp->parked_receives) && share_free_receipts(sp) > 0) {
        parked = &sp->parked_receives;
    }
    if (parked != NULL && share_can_acquire(sp)) {
        sp->has_woken = true;
        wake_first(sp->partition->core, parked);
    }
}

static void wake_busy(struct core *c, struct list *parked)
{
    list_for_each (parked, link) {
        if (CONTAINER_OF(link, struct share_part, on_partition.parked)->attempt.is_busy) {
            list_remove(parked, link);
            list_add_first(parked, link);
            wake_first(c, parked);
        }
    }
}

/* ---- settings and clocks ---- */

static void follow_filter(struct share_partition *sp)
{
    struct bytes text = bytes_trim(sp->settings.filter);

    if (bytes_equal(text, buf_view(&sp->filter_text))) {
        return;
    }
    record_filter_free(sp->filter);
    sp->filter = NULL;
    buf_reset(&sp->filter_text);
    /* The filter was validated when it was set, so this fails only if memory runs out. */
    if (text.len > 0 &&
        (record_filter_parse(text, &sp->filter) != OK || buf_add(&sp->filter_text, text) != OK)) {
        sp->state.failed = true;
    }
}

static void follow_order(struct share_partition *sp)
{
    const struct partition *p = sp->partition;
    struct share_spans *s = &sp->state;
    enum bands_order before = bands_position(sp->bands)->order;

    bands_reorder(sp->bands, share_partition_order(sp));
    /* If weir.queue is turned off later, the stored order tells the next leader whether delays still apply. */
    if (bands_position(sp->bands)->order != before) {
        s->wants_save = true;
        share_partition_wake_later(sp);
    }
    /* Records of a compacted topic are not postponed, because compaction would remove the records but leave their bits set.
     * Without bits, however, a key's search would find the records that were taken ahead. */
    s->may_postpone =
        s->postponed.count > 0 || s->ahead.count > 0 ||
        ((p->settings.cleanup & CLEANUP_COMPACT) == 0 && p->core->feature_level >= FEATURE_LEVEL_2);
    if (s->keys.blocked > 0 && !share_decision_uses_keys(sp)) {
        share_keys_to_schedule(s);
    }
    share_schedule_refresh(sp);
    if (sp->tenant_scan != NULL &&
        (bands_position(sp->bands)->order != before || !share_fair_applies(sp))) {
        tenant_scan_close(sp);
    }
}

void share_partition_refresh(struct share_partition *sp)
{
    const struct core *c = sp->partition->core;
    int64_t log_start = partition_log_start_min(sp->partition);

    share_skip_apply(sp);
    if (sp->image_number != c->share_core->image_number) {
        sp->image_number = c->share_core->image_number;
        share_settings_resolve(c->config, c->image, share_partition_group(sp), &sp->settings);
        follow_filter(sp);
    }
    if (sp->bands == NULL) {
        return;
    }
    if (sp->log_start != log_start) {
        share_removal_count(sp, log_start);
        sp->log_start = log_start;
        sp->state.needs_trim = true;
    }
    if (sp->state.needs_trim) {
        share_spans_trim(&sp->state, log_start);
    }
    follow_order(sp);
}

enum bands_order share_partition_order(const struct share_partition *sp)
{
    if (!sp->partition->settings.queue.enabled) {
        return BANDS_PLAIN;
    }
    return sp->settings.key_order || sp->settings.is_sequential || sp->state.keys.unmarked > 0
               ? BANDS_IN_ORDER
               : BANDS_PRIORITY;
}

struct share_time share_partition_time(const struct share_partition *sp)
{
    return (struct share_time){.monotonic_ms = (int64_t)(sp->partition->core->now_us / US_PER_MS),
                               .wall_ms = bands_now_ms(sp->partition)};
}

/* This avoids bands_now_ms(), which lags for some minutes after a long shutdown. A lock stored with that time would end early. */
void share_partition_read_clock(struct share_partition *sp)
{
    const struct core *c = sp->partition->core;

    sp->state.clock = (struct share_time){.monotonic_ms = (int64_t)(env_now_us(c->env) / US_PER_MS),
                                          .wall_ms = store_now(c->store).latest_ms};
}

int64_t share_partition_end(const struct share_partition *sp)
{
    return sp->settings.read_committed || band_outcomes_are_needed(sp->partition)
               ? partition_last_stable(sp->partition)
               : partition_high_watermark(sp->partition);
}

bool share_partition_is_started(const struct share_partition *sp)
{
    return sp->bands != NULL && sp->state.committed >= sp->start_generation;
}

/* ---- the timer ---- */

static void set_timer(struct share_partition *sp)
{
    struct core *c = sp->partition->core;
    const struct share_span *locked = share_spans_next(&sp->state, SHARE_RECORD_LOCKED);
    const struct share_span *waiting = share_spans_next(&sp->state, SHARE_RECORD_WAITING);
    const struct share_span *hidden = share_spans_next_to_show(&sp->state);
    int64_t wall_ms = MIN(sp->next_due_ms, sp->head_expires_ms);
    uint64_t due_us = sp->sweep_us == 0 ? UINT64_MAX : sp->sweep_us;

    if (locked != NULL) {
        due_us = MIN(due_us, (uint64_t)(locked->by_state.major + 1) * US_PER_MS);
    }
    if (hidden != NULL) {
        due_us = MIN(due_us, (uint64_t)MAX(hidden->by_state.major, 0) * US_PER_MS);
    }
    wall_ms = waiting == NULL ? wall_ms : MIN(wall_ms, waiting->by_state.major);
    if (wall_ms != INT64_MAX) {
        int64_t now_ms = bands_now_ms(sp->partition);
        int64_t wait_ms = MIN(MAX(wall_ms, now_ms) - now_ms, WALL_WAIT_MS_MAX);

        due_us = MIN(due_us, c->now_us + (uint64_t)wait_ms * US_PER_MS);
    }
    if (due_us != UINT64_MAX && (!timer_pending(&sp->timer) || due_us < sp->timer.due_us)) {
        timer_wheel_cancel(&c->timers, &sp->timer);
        timer_wheel_add(&c->timers, &sp->timer, due_us);
    }
}

void share_partition_advance(struct share_partition *sp)
{
    int64_t available = sp->state.records[SHARE_RECORD_AVAILABLE];

    share_spans_advance(&sp->state, share_partition_time(sp), TIMEOUTS_PER_TURN);
    if (sp->state.records[SHARE_RECORD_AVAILABLE] > available) {
        share_partition_plan_sweep(sp);
    }
}

static void timer_fired(struct timer *t)
{
    struct share_partition *sp = CONTAINER_OF(t, struct share_partition, timer);
    struct share_time now = share_partition_time(sp);
    uint64_t now_us = sp->partition->core->now_us;

    share_partition_refresh(sp);
    share_partition_advance(sp);
    if (sp->next_due_ms <= now.wall_ms) {
        sp->next_due_ms = INT64_MAX;
        share_partition_plan_sweep(sp);
    }
    if ((sp->sweep_us != 0 && sp->sweep_us <= now_us) || sp->head_expires_ms <= now.wall_ms) {
        sp->sweep_us = 0;
        sp->head_expires_ms = INT64_MAX;
        if (!share_partition_rests(sp) && share_rights_of_sweep(sp) == SHARE_ALLOWED) {
            share_sweep(sp);
        }
    }
    share_partition_changed(sp);
}

void share_partition_plan_sweep(struct share_partition *sp)
{
    if (sp->sweep_us == 0) {
        sp->sweep_us = sp->partition->core->now_us + SWEEP_US;
    }
}

void share_partition_wake_later(struct share_partition *sp)
{
    if (sp->leader->phase == SHARE_LEADER_ACTIVE) {
        share_partition_plan_sweep(sp);
        set_timer(sp);
    }
}

void share_partition_sweep_within(struct share_partition *sp, uint64_t delay_us)
{
    share_partition_plan_sweep(sp);
    sp->sweep_us = MIN(sp->sweep_us, sp->partition->core->now_us + delay_us);
    set_timer(sp);
}

void share_partition_changed(struct share_partition *sp)
{
    struct share_spans *s = &sp->state;

    share_skip_interrupt(sp);
    dead_letters_write(sp);
    if (s->wants_save || s->failed || share_format_pending(s) >= SAVE_PENDING_MIN) {
        share_leader_save_soon(sp->leader, sp);
    }
    if (sp->awaits_dead_letters && !dead_letters_are_moving(sp)) {
        sp->awaits_dead_letters = false;
        wake_busy(sp->partition->core, &sp->parked_receives);
    }
    if (!sp->has_woken) {
        wake_one(sp);
    }
    share_schedule_run(sp);
    tenant_scan_continue(sp->tenant_scan);
    set_timer(sp);
}

/* ---- lifecycle ---- */

/* Fetches that wait only for the disk must be woken even if there is no record, so that they can end. */
void share_partition_resume(struct share_partition *sp)
{
    if (sp->leader->phase != SHARE_LEADER_ACTIVE) {
        return;
    }
    share_partition_refresh(sp);
    wake_busy(sp->partition->core, &sp->parked);
    wake_busy(sp->partition->core, &sp->parked_receives);
    sp->scan_is_interrupted = false;
    if (sp->sweep_is_interrupted) {
        sp->sweep_us = sp->partition->core->now_us;
    }
    share_partition_plan_sweep(sp);
    share_partition_changed(sp);
}

static void resume(void *context)
{
    struct share_partition *sp = context;

    if (sp->skip != NULL) {
        sp->skip->wake(sp->skip);
    } else {
        share_partition_resume(sp);
    }
}

static void read_ended(struct share_reader *r)
{
    resume(CONTAINER_OF(r, struct share_partition, reader));
}

struct share_partition *share_partition_new(struct share_leader *leader, struct bytes group)
{
    struct core *c = leader->partition->core;
    struct memory_account *memory = &c->memory[MEMORY_QUEUES];
    struct share_partition *sp = mem_counted_alloc(&memory->bytes, sizeof(*sp) + group.len);

    if (sp == NULL) {
        return NULL;
    }
    memory_user_adds(memory, MEMORY_USER_TOPIC, leader->partition->topic, sizeof(*sp) + group.len);
    sp->leader = leader;
    list_add_last(&leader->unmuted, &sp->unmuted);
    sp->partition = leader->partition;
    sp->group_len = group.len;
    if (group.len > 0) {
        memcpy(sp->group, group.at, group.len);
    }
    sp->timer.fire = timer_fired;
    sp->next_due_ms = sp->head_expires_ms = INT64_MAX;
    buf_init(&sp->filter_text, RECORD_FILTER_BYTES_MAX);
    share_spans_init(&sp->state, &sp->settings, &memory->bytes, env_random(c->env));
    share_partition_read_clock(sp);
    share_reader_init(&sp->reader, sp->partition, read_ended);
    return sp;
}

void share_partition_open(struct share_partition *sp, const struct bands_position *position)
{
    ASSERT(sp->bands == NULL);
    if (bands_open(sp->partition, position, resume, sp, &sp->bands) != OK) {
        sp->bands = NULL;
        sp->state.failed = true;
    } else {
        bands_exclude(sp->bands, &sp->state.ahead);
    }
    share_partition_plan_sweep(sp);
}

enum err share_partition_open_scan(struct share_partition *sp, int64_t offset)
{
    bool is_plain = bands_position(sp->bands)->order == BANDS_PLAIN;
    struct bands_position position =
        bands_position_at(is_plain ? BANDS_PLAIN : BANDS_IN_ORDER, offset);

    bands_close(sp->scan_bands);
    sp->scan_bands = NULL;
    return bands_open(sp->partition, &position, resume, sp, &sp->scan_bands);
}

void share_partition_free(struct share_partition *sp)
{
    struct core *c = sp->partition->core;

    share_skip_interrupt(sp);
    list_remove(&sp->leader->unmuted, &sp->unmuted);
    share_partition_wake_all(sp);
    timer_wheel_cancel(&c->timers, &sp->timer);
    share_start_cancel(sp);
    dead_letters_close(sp);
    share_rights_deinit(&sp->rights);
    share_schedule_close(sp);
    depth_scan_close(sp);
    tenant_scan_close(sp);
    share_reader_close(&sp->reader);
    bands_close(sp->scan_bands);
    bands_close(sp->bands);
    share_spans_deinit(&sp->state);
    record_filter_free(sp->filter);
    buf_deinit(&sp->filter_text);
    mem_counted_free(sp);
}

/* ---- lag and depth ---- */

/* Counts the records that the bands have yielded and that are due but not finished. */
static int64_t unfinished(const struct share_spans *s)
{
    int64_t records = s->keys.deferred - s->delayed;

    for (int state = 0; state < SHARE_RECORD_STATE_COUNT; state++) {
        records += s->records[state];
    }
    return records;
}

void share_partition_describe(struct share_partition *sp, struct share_summary *out)
{
    const struct share_spans *s = &sp->state;

    share_skip_apply(sp);
    *out = (struct share_summary){.exists = true,
                                  .state_epoch = sp->state_epoch,
                                  .leader_epoch = sp->partition->replica.role.epoch,
                                  .start_offset = -1,
                                  .lag = -1};
    if (sp->bands == NULL) {
        return;
    }
    struct bands_backlog backlog =
        bands_backlog(sp->bands, partition_high_watermark(sp->partition));
    int64_t lowest = MAX(backlog.lowest_offset, bands_position(sp->bands)->floor);
    struct share_scheduled postponed = share_schedule_count(sp);
    bool is_known = !backlog.is_unknown && share_schedule_state(sp) == BANDS_INDEX_READY &&
                    (lowest >= plog_start(sp->partition->log) ||
                     partition_log_start(sp->partition) != LOG_START_UNKNOWN);

    backlog.ready += postponed.ready;
    out->start_offset =
        MAX(MIN(lowest, share_spans_lowest(s)), partition_log_start_min(sp->partition));
    out->lag = is_known ? backlog.ready + postponed.waiting + unfinished(s) : -1;
    out->depth = (struct share_depth){
        .ready = backlog.ready + s->records[SHARE_RECORD_AVAILABLE],
        .locked = s->records[SHARE_RECORD_LOCKED] + s->records[SHARE_RECORD_HIDDEN],
        .waiting = s->records[SHARE_RECORD_WAITING] - s->delayed + s->records[SHARE_RECORD_QUEUED] +
                   s->keys.deferred + postponed.waiting,
        .scheduled = backlog.scheduled + postponed.scheduled + s->delayed,
        .dead_letters_pending = s->records[SHARE_RECORD_DEAD]};
    if (out->depth.ready + s->keys.deferred + s->records[SHARE_RECORD_QUEUED] > 0 &&
        sp->oldest_ready_ms > 0) {
        out->depth.oldest_ready_age_ms = MAX(bands_now_ms(sp->partition) - sp->oldest_ready_ms, 0);
    }
}

int64_t share_partition_depth(struct share_partition *sp)
{
    const struct partition *p = sp->partition;

    if (sp->bands == NULL) {
        return 0;
    }
    share_skip_apply(sp);
    /* Between two measurements, every new record counts as ready. */
    if (sp->backlog_us == 0 || p->core->now_us - sp->backlog_us >= BACKLOG_US) {
        int64_t end = partition_high_watermark(p);
        struct share_scheduled postponed = share_schedule_count(sp);

        sp->backlog_us = p->core->now_us;
        sp->backlog_base = bands_backlog(sp->bands, end).ready + postponed.ready +
                           postponed.waiting - end + sp->taken;
    }
    return sp->backlog_base + plog_end(p->log) - sp->taken + unfinished(&sp->state);
}

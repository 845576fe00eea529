/* broker/queues/bands/band_memory.c: keeps a band index within MEMORY_DEDUPLICATION and MEMORY_QUEUES.
 *
 * Everything but the summaries of blocks can leave memory once its block is written. So an index that must free memory seals its open
 * block early, and spills the ids of written blocks. It checks when its size changes, and on a timer while it has anything to free.
 */
#include "broker/queues/bands/band_store.h"

#include "broker/core/core.h"
#include "broker/queues/bands/band_room.h"
#include "storage/retention.h"

enum {
    SPILL_PERCENT = 70,
    FEW_RECORDS = 256, /* fewer records than this are not sealed or spilled unless memory is full */
    /* Producers must wait if an index that lacks memory lags by more records than this. */
    LAG_RECORDS_MAX = 4 * BAND_STEP_RECORDS,
    WAIT_US = 100 * US_PER_MS,
    CHECK_US = US_PER_S,
    SMALL_CHECK_US = 10 * US_PER_S,
    SMALL_IDLE_US = 60 * US_PER_S, /* how long a small number of expired ids may stay in memory */
};

static struct memory_account *account_of(const struct band_index *x, enum memory_kind kind)
{
    return &x->partition->core->memory[kind];
}

static bool is_short(const struct band_index *x, enum memory_kind kind)
{
    return memory_excess(account_of(x, kind), SPILL_PERCENT) > 0 ||
           (kind == MEMORY_DEDUPLICATION && band_ids_room(account_of(x, kind)) == 0);
}

/* Without room, only about one index at a time may take a step. */
static bool ids_are_full(const struct band_index *x)
{
    const struct memory_account *a = account_of(x, MEMORY_DEDUPLICATION);

    return memory_pressure(a) == MEMORY_PRESSURE_FULL ||
           (band_ids_room(a) == 0 && memory_budget_used(a->budget, a->kind) >
                                         (size_t)BAND_STEP_RECORDS * BAND_ID_MEMORY_BYTES);
}

/* Updates the bytes charged to a memory account. Returns true if the amount has changed. */
static bool charge(struct band_index *x, enum memory_kind kind, size_t *charged, size_t bytes)
{
    struct memory_account *a = account_of(x, kind);
    const size_t before = *charged;

    *charged = bytes;
    if (bytes > before) {
        memory_charge(a, bytes - before);
        memory_user_adds(a, MEMORY_USER_TOPIC, x->partition->topic, bytes - before);
    } else if (bytes < before) {
        memory_release(a, before - bytes);
    }
    return bytes != before;
}

bool band_memory_count(struct band_index *x)
{
    const struct band_table *t = &x->table;
    size_t ids =
        (size_t)t->ids.capacity * BAND_ID_MEMORY_BYTES + x->lookup_bytes + x->outcomes.aborted.cap;
    size_t rest = t->blocks.cap + x->cached_bytes +
                  (size_t)t->saved_ids.blocks.capacity * sizeof(struct band_id_block);

    for (size_t i = x->saved; i < band_table_count(t); i++) {
        ids += band_table_at(t, i)->detail->ids.cap;
        rest += band_detail_bytes(band_table_at(t, i)->detail);
    }
    const bool has_changed = charge(x, MEMORY_DEDUPLICATION, &x->memory.id_bytes, ids);

    return charge(x, MEMORY_QUEUES, &x->memory.block_bytes, rest) || has_changed;
}

/* ---- freeing memory ---- */

static const struct band_detail *open_detail(const struct band_table *t)
{
    static const struct band_detail none;

    return t->last_is_open ? band_table_at(t, band_table_count(t) - 1)->detail : &none;
}

/* Drops the ids of written blocks from memory, and returns their number. */
static uint32_t spill(struct band_index *x)
{
    struct band_table *t = &x->table;
    const uint32_t before = t->ids.count;
    uint32_t unsaved = 0;

    if (x->lookup_bytes > 0) { /* the lookup does not search the blocks that would be spilled */
        return 0;
    }
    for (size_t i = x->saved; i < band_table_count(t); i++) {
        unsaved += band_id_count(band_table_at(t, i)->detail);
    }
    if (band_ids_keep_newest(&t->ids, unsaved)) {
        band_saved_ids_spill(&t->saved_ids, t->saved_ids.blocks.len);
    }
    return before - t->ids.count;
}

static bool have_expired(const struct band_index *x, const struct band_id_rules *rules)
{
    const struct band_table *t = &x->table;
    const uint64_t idle_us = x->partition->core->now_us - x->memory.ids_added_us;

    return t->ids.count > 0 && rules->now_ms - t->ids.newest_ms >= rules->window_ms &&
           idle_us >= (t->ids.capacity > FEW_RECORDS ? CHECK_US : SMALL_IDLE_US);
}

/* True if the next step may double the table of ids, and the larger table does not fit in memory
 * beside the current table. */
static bool cannot_grow(const struct band_index *x, const struct band_id_rules *rules)
{
    const struct band_ids *ids = &x->table.ids;

    return ids->capacity >= BAND_STEP_RECORDS && ids->capacity < band_ids_max(rules) &&
           ids->count + BAND_STEP_RECORDS > ids->capacity &&
           2 * (size_t)ids->capacity * BAND_ID_MEMORY_BYTES >
               band_ids_room(account_of(x, MEMORY_DEDUPLICATION));
}

/* A record that repeats a deleted id can be indexed long after the window: on a replica that lags, or again after a restart. */
static void trim_ids(struct band_index *x, struct band_id_rules rules)
{
    const struct partition *p = x->partition;
    const int64_t saved_end = band_store_saved_end(x);

    if (x->copy.state != COPY_IDLE || x->table.end < plog_end(p->log) ||
        p->replica.role.leader < 0) {
        return;
    }
    if (saved_end < x->table.end) {
        rules.now_ms = MIN(rules.now_ms, plog_segment_created_ms(p->log, saved_end));
    } else if (!p->replica.role.serving) { /* the leader may have more records */
        rules.now_ms = MIN(rules.now_ms, plog_stamp_at(p->log, saved_end - 1).append_ms);
    }
    band_saved_ids_trim(&x->table.saved_ids, plog_start(p->log), &rules);
}

static void free_ids(struct band_index *x, bool is_check)
{
    const struct band_id_rules rules = band_index_id_rules(x->partition);
    struct band_table *t = &x->table;
    const bool expired = have_expired(x, &rules);
    const uint32_t few = expired || (is_check && ids_are_full(x)) ? 0 : FEW_RECORDS;

    if (expired || is_short(x, MEMORY_DEDUPLICATION) || cannot_grow(x, &rules)) {
        const uint32_t spilled = t->ids.count > few ? spill(x) : 0;

        account_of(x, MEMORY_DEDUPLICATION)->evictions += expired ? 0 : spilled;
        if (band_id_count(open_detail(t)) > few) {
            band_table_seal(t);
        }
    }
    if (is_check && t->ids.count < t->ids.capacity / 4) {
        (void)band_ids_keep_newest(&t->ids, t->ids.count);
    }
    trim_ids(x, rules);
    x->memory.live_spilled = band_saved_ids_live(&t->saved_ids, &rules);
}

static void check_fired(struct timer *timer)
{
    struct band_index *x = CONTAINER_OF(timer, struct band_index, memory.timer);

    x->memory.is_check_due = true;
    core_chore_wake(&x->chore);
}

static void check_within(struct band_index *x, uint64_t us)
{
    struct core *c = x->partition->core;

    if (!timer_pending(&x->memory.timer) || c->now_us + us < x->memory.check_us) {
        x->memory.check_us = c->now_us + us;
        x->memory.timer.fire = check_fired;
        timer_wheel_cancel(&c->timers, &x->memory.timer);
        core_timer(c, &x->memory.timer, us);
    }
}

static void plan_check(struct band_index *x)
{
    const struct band_table *t = &x->table;
    const bool is_large =
        t->ids.capacity > FEW_RECORDS || x->memory.live_spilled > 0 || x->cached_count > 1;
    const bool holds_files =
        t->saved_ids.blocks.len > 0 && t->saved_ids.blocks.at[0].end <= t->from;

    if (is_large || t->ids.count > 0 || holds_files || open_detail(t)->count > FEW_RECORDS) {
        check_within(x, is_large ? CHECK_US : SMALL_CHECK_US);
    }
}

void band_memory_work(struct band_index *x)
{
    const bool is_check = x->memory.is_check_due;

    if (x->table.has_new_ids) {
        x->table.has_new_ids = false;
        x->memory.ids_added_us = x->partition->core->now_us;
    }
    if (band_memory_count(x) || is_check) {
        x->memory.is_check_due = false;
        free_ids(x, is_check);
        if (is_short(x, MEMORY_QUEUES) && open_detail(&x->table)->count > FEW_RECORDS) {
            band_table_seal(&x->table);
        }
        if (is_check && is_short(x, MEMORY_QUEUES)) {
            band_store_uncache(x);
        }
        (void)band_memory_count(x);
    }
    plan_check(x);
}

/* ---- backpressure when memory is short ---- */

bool band_memory_may_index(struct band_index *x, int64_t records)
{
    const bool has_ids = x->partition->settings.queue.dedup_ms > 0;

    x->memory.waits = false;
    if (records <= FEW_RECORDS || x->lookup_bytes > 0) {
        return true;
    }
    if (x->file_task != NULL && band_store_unsaved(x) > 0 &&
        (is_short(x, MEMORY_QUEUES) || (has_ids && is_short(x, MEMORY_DEDUPLICATION)))) {
        return false;
    }
    x->memory.waits = has_ids && ids_are_full(x);
    if (x->memory.waits) {
        check_within(x, WAIT_US);
    }
    return !x->memory.waits;
}

bool band_memory_admits(const struct band_index *x)
{
    const struct partition *p = x->partition;
    /* A large transaction must not wait for an index that waits for its end. */
    const int64_t end = band_outcomes_are_needed(p) ? partition_last_stable(p) : plog_end(p->log);
    const bool lags =
        (x->memory.waits || x->memory.live_spilled > 0) && end - x->table.end > LAG_RECORDS_MAX;

    account_of(x, MEMORY_DEDUPLICATION)->refusals += lags;
    return !lags;
}

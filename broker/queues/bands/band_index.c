/* broker/queues/bands/band_index.c: runs an index's background work, and answers the partition's hooks. band_store.h has the states.
 *
 * MEMORY   Each block takes about 100 bytes. Details stay in memory for the open block, and for up to BAND_UNSAVED_MAX unwritten blocks.
 *          band_memory.c frees more when memory is short.
 * FAILURE  A failed step is retried after RETRY_US. Meanwhile readers get what is already indexed.
 */
#include "broker/queues/bands/band_index.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/restore_pauses.h"
#include "broker/partition/transaction_observer.h"
#include "broker/partition/trim.h"
#include "broker/queues/bands/band_store.h"
#include "storage/store.h"

enum { RETRY_US = 200 * US_PER_MS, WARN_US = 60 * US_PER_S };

static const struct transaction_hooks hooks;

static struct band_index *index_of(const struct partition *p)
{
    struct partition_observer *o = partition_observer(p, &hooks.base);

    return o == NULL ? NULL : CONTAINER_OF(o, struct band_index, observer);
}

struct band_id_rules band_index_id_rules(const struct partition *p)
{
    return (struct band_id_rules){.window_ms = p->settings.queue.dedup_ms,
                                  .count_max = p->settings.queue.dedup_max,
                                  .now_ms = store_now(p->core->store).earliest_ms,
                                  .keeps_window = p->settings.queue.keeps_dedup_window};
}

static void retry_fired(struct timer *t)
{
    struct band_index *x = CONTAINER_OF(t, struct band_index, retry);

    x->needs_wake = true;
    core_chore_wake(&x->chore);
}

void band_index_wake_later(struct band_index *x)
{
    if (!timer_pending(&x->retry)) {
        core_timer(x->partition->core, &x->retry, RETRY_US);
    }
}

static bool cannot_write(const struct band_index *x)
{
    return x->has_write_failed || x->state == BAND_INDEX_LOAD_FAILED;
}

void band_index_fail(struct band_index *x, const char *what, enum err e)
{
    const struct partition *p = x->partition;

    if (x->warned_us == 0 || p->core->now_us - x->warned_us >= WARN_US) {
        x->warned_us = p->core->now_us;
        log_warn("the index of a queue has failed, retrying",
                 "topic=%.*s partition=%d step=%s error=%s: %s%s", BYTES_ARG(p->topic),
                 p->key.partition, what, err_name(e), err_cause(e),
                 cannot_write(x) && p->settings.queue.dedup_ms > 0
                     ? "; records are kept until their ids are written, or weir.queue.dedup.ms is 0"
                     : "");
    }
    band_index_wake_later(x);
}

void band_index_unload(struct band_index *x)
{
    band_copy_cancel(x);
    band_scan_drop_lookup(x);
    band_task_detach(&x->read_task);
    band_scan_drop_read(x);
    band_table_deinit(&x->table);
    x->outcomes = (struct band_outcomes){0};
    x->state = BAND_INDEX_UNLOADED;
    band_store_uncache(x);
    x->memory.live_spilled = 0;
    x->memory.waits = false;
    (void)band_memory_count(x);
}

void band_index_reload(const struct partition *p)
{
    struct band_index *x = p == NULL ? NULL : index_of(p);

    if (x != NULL && x->state == BAND_INDEX_LOADED) {
        band_index_fail(x, "read", fail(ERR_CORRUPT, "a file of the queue index is corrupt"));
        band_index_unload(x);
    }
}

/* ---- how far the log may be indexed ---- */

static int64_t promised_end(const struct partition *p)
{
    return MIN(replica_promised(&p->replica), plog_end(p->log));
}

int64_t band_index_indexable_end(const struct band_index *x)
{
    const struct partition *p = x->partition;
    const int64_t end = promised_end(p);

    return band_outcomes_are_needed(p) ? MIN(end, x->outcomes.end) : end;
}

/* ---- deleted records ---- */

void band_index_skip_to(struct band_index *x, int64_t offset)
{
    struct band_table *t = &x->table;
    const int64_t deleted_end = MIN(offset, plog_start(x->partition->log));

    /* If records were deleted before they were indexed, all blocks go, so that the table does not claim to cover the gap. */
    if (deleted_end > t->end) {
        (void)band_table_drop_below(t, INT64_MAX);
        x->saved = 0;
        t->from = t->sealed_end = t->end = deleted_end;
        x->needs_wake = true;
    }
    band_table_skip_to(t, offset);
}

/* Seals the open block, and so has it written, if it begins below this offset. */
static void save_below(struct band_index *x, int64_t offset)
{
    if (x->table.last_is_open &&
        band_table_at(&x->table, band_table_count(&x->table) - 1)->summary.first < offset) {
        band_table_seal(&x->table);
    }
}

/* True if waiting would save no id that matters: the next record is unreadable, or all records go and their ids have expired.
 * So a trim still cures a corrupt log, and a full disk. */
static bool is_waiting_useless(const struct band_index *x, int64_t wanted)
{
    const struct partition *p = x->partition;

    if (x->state == BAND_INDEX_LOADED && x->is_stuck && band_store_saved_end(x) == x->table.end &&
        (x->scan_err == ERR_CORRUPT || x->scan_err == ERR_IO)) {
        return true;
    }
    return cannot_write(x) && wanted == plog_end(p->log) &&
           store_now(p->core->store).earliest_ms - plog_stamp_at(p->log, wanted - 1).append_ms >
               p->settings.queue.dedup_ms;
}

/* Records are deleted only after their ids are durable. */
static int64_t deletable_end(struct partition_observer *o, int64_t wanted)
{
    struct band_index *x = CONTAINER_OF(o, struct band_index, observer);
    const struct partition *p = x->partition;
    const int64_t synced_end = x->has_unsynced_files ? x->synced.end : INT64_MAX;
    const int64_t end = MAX(MIN(synced_end, band_store_saved_end(x)), plog_start(p->log));

    if (p->settings.queue.dedup_ms == 0 || wanted <= end || is_waiting_useless(x, wanted)) {
        return wanted;
    }
    if (wanted > x->wanted_end) {
        x->wanted_end = wanted;
        core_chore_wake(&x->chore);
    }
    return end;
}

static void serve_deletions(struct band_index *x)
{
    if (x->table.end >= x->wanted_end || x->is_stuck) {
        save_below(x, x->wanted_end);
    }
    if (deletable_end(&x->observer, x->wanted_end) == x->wanted_end) {
        x->wanted_end = 0;
        trims_advance(x->partition, OK);
    } else if (cannot_write(x) || (x->outcomes.has_failed && x->table.end < x->wanted_end)) {
        x->wanted_end = 0;
        trims_refuse(x->partition, KAFKA_STORAGE_ERROR);
    }
}

static void follow_log_start(struct band_index *x)
{
    int64_t start = plog_start(x->partition->log);

    if (start <
        x->table.from) { /* the log was replaced by the leader's log, which begins earlier */
        band_index_unload(x);
        return;
    }
    int64_t needed = start;

    if (x->partition->settings.queue.dedup_ms == 0) {
        band_copy_cancel(x);
        band_index_skip_to(x, start);
    } else { /* the blocks of deleted records stay until they are written */
        save_below(x, start);
        needed = MIN(start, band_store_saved_end(x));
    }
    if (start > x->table.end) {
        band_copy_start(x, start);
    }
    size_t dropped = band_table_drop_below(&x->table, needed);
    x->saved -= MIN(dropped, x->saved);
    if (band_table_count(&x->table) == 0) {
        x->table.from = x->table.sealed_end = MIN(start, x->table.end);
    }
    if (x->partition->settings.queue.dedup_ms == 0 &&
        x->table.ids.capacity + x->table.saved_ids.count > 0) {
        band_scan_drop_lookup(x);
        band_table_forget_ids(&x->table);
    }
}

/* Wakes the listeners. Their order rotates, so that they take turns at using the single read task. */
static void wake_listeners(struct band_index *x)
{
    x->needs_wake = false;
    list_for_each (&x->listeners, link) {
        CONTAINER_OF(link, struct band_listener, link)->is_due = true;
    }
    while (!list_empty(&x->listeners) &&
           CONTAINER_OF(list_first(&x->listeners), struct band_listener, link)->is_due) {
        struct band_listener *l =
            CONTAINER_OF(list_take(&x->listeners), struct band_listener, link);

        list_add_last(&x->listeners, &l->link);
        l->is_due = false;
        l->wake(l);
    }
    if (!list_empty(&x->listeners)) {
        list_add_last(&x->listeners, list_take(&x->listeners));
    }
}

static uint64_t work(struct core *c, struct core_chore *chore)
{
    struct band_index *x = CONTAINER_OF(chore, struct band_index, chore);
    bool more = false;

    if (c->stopping || band_index_is_truncating(x) || !plog_is_known(x->partition->log)) {
        return UINT64_MAX;
    }
    if (x->state == BAND_INDEX_LOADED) {
        band_outcomes_follow(x);
        follow_log_start(x);
    }
    if (x->copy.state != COPY_IDLE) {
        band_scan_drop_read(x);
        band_scan_drop_lookup(x);
        band_copy_work(x);
    }
    if (x->state == BAND_INDEX_LOADED) {
        more = x->copy.state == COPY_IDLE && band_scan_step(x);
        band_memory_work(x);
    }
    if (x->wanted_end > 0) {
        serve_deletions(x);
    }
    if (x->file_task == NULL && !timer_pending(&x->retry)) {
        band_store_work(x);
    }
    if (x->needs_wake) {
        wake_listeners(x);
    }
    return more ? 0 : UINT64_MAX;
}

/* ---- lifecycle ---- */

static void index_free(struct band_index *x)
{
    struct core *c = x->partition->core;

    while (!list_empty(&x->listeners)) {
        (void)list_take(&x->listeners);
    }
    while (!list_empty(&x->muted_listeners)) {
        (void)list_take(&x->muted_listeners);
    }
    band_index_unload(x);
    band_task_detach(&x->file_task);
    band_copy_forget_successor(x);
    partition_unobserve(x->partition, &x->observer);
    core_chore_cancel(&x->chore);
    timer_wheel_cancel(&c->timers, &x->retry);
    timer_wheel_cancel(&c->timers, &x->idle);
    timer_wheel_cancel(&c->timers, &x->memory.timer);
    mem_counted_free(x);
}

static void log_moved(struct partition_observer *o, enum err e)
{
    (void)e;
    core_chore_wake(&CONTAINER_OF(o, struct band_index, observer)->chore);
}

static bool prepare_truncation(struct partition_observer *o)
{
    struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    if (!band_index_is_truncating(x)) {
        band_index_unload(x);
        x->state = BAND_INDEX_CLEARING;
    }
    if (x->state == BAND_INDEX_CLEARING && x->file_task == NULL && !x->partition->core->stopping) {
        band_store_work(x);
    }
    return x->state == BAND_INDEX_CLEARED;
}

static void truncated(struct partition_observer *o)
{
    struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    if (band_index_is_truncating(x)) {
        x->state = BAND_INDEX_UNLOADED;
    }
    x->promised = x->wanted_end = 0;
    core_chore_wake(&x->chore);
}

static void closed(struct partition_observer *o)
{
    index_free(CONTAINER_OF(o, struct band_index, observer));
}

/* Records that cannot be indexed, because they are damaged, are kept for the longest delay that they may have. */
static int64_t unindexed_from(const struct band_index *x, int64_t now_ms)
{
    const struct partition *p = x->partition;
    int64_t from = MAX(x->table.end, plog_start(p->log));
    struct plog_stamp stamp = plog_stamp_at(p->log, from);
    int64_t age_ms = now_ms - stamp.append_ms;

    return x->is_stuck && age_ms > p->settings.queue.delay_max_ms &&
                   age_ms - p->settings.queue.delay_max_ms >
                       restore_pauses_real_age(p->core->image, p->key.topic_id,
                                               p->settings.retention_ms, now_ms)
               ? stamp.end
               : from;
}

/* The retention time of a record starts when it is due. */
static int64_t retained_from(struct partition_observer *o)
{
    const struct band_index *x = CONTAINER_OF(o, struct band_index, observer);
    const struct partition *p = x->partition;
    int64_t now_ms = store_now(p->core->store).earliest_ms;
    const int64_t retention_ms =
        restore_pauses_real_age(p->core->image, p->key.topic_id, p->settings.retention_ms, now_ms);

    for (size_t i = 0; i < band_table_count(&x->table); i++) {
        const struct band_summary *s = &band_table_at(&x->table, i)->summary;

        if (s->due_max != 0 && now_ms - s->due_max <= retention_ms) {
            return s->first;
        }
    }
    return unindexed_from(x, now_ms);
}

static enum kafka_error admit(struct partition_observer *o, const char **message)
{
    const struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    if (!band_memory_admits(x)) {
        *message =
            "The broker's memory for de-duplication ids is full. Retry later, or send more slowly.";
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    if (x->table.ids.count + x->memory.live_spilled < x->partition->settings.queue.dedup_max) {
        return KAFKA_NONE;
    }
    const struct band_id_rules rules = band_index_id_rules(x->partition);

    if (!rules.keeps_window ||
        (x->memory.live_spilled == 0 && !band_ids_are_full(&x->table.ids, &rules))) {
        return KAFKA_NONE;
    }
    *message =
        "The partition has received weir.queue.dedup.max ids within weir.queue.dedup.ms. Retry "
        "later, or send more slowly.";
    return KAFKA_NOT_ENOUGH_REPLICAS;
}

static bool holds_removal(struct partition_observer *o, int32_t successor)
{
    return band_copy_awaits_successor(CONTAINER_OF(o, struct band_index, observer), successor);
}

/* If the log has lost a commit marker, the files may have that transaction's ids, even if the setting is off by now.
 * A load removes them only while it is still open. */
static bool holds_abort(struct partition_observer *o)
{
    const struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    return x->generation == 0 && !x->outcomes.allows_abort &&
           image_allows(x->partition->core->image, FEATURE_LEVEL_8) &&
           transactions_oldest(partition_transactions(x->partition)) >= 0;
}

static const struct transaction_hooks hooks = {
    .holds_abort = holds_abort,
    .base = {.moved = log_moved,
             .admit = admit,
             .deletable_end = deletable_end,
             .holds_removal = holds_removal,
             .closed = closed,
             .prepare_truncation = prepare_truncation,
             .truncated = truncated,
             .retained_from = retained_from,
             .knows = OBSERVER_KNOWS_DUE_TIMES | OBSERVER_KNOWS_TRANSACTIONS}};

static struct band_index *index_get(struct partition *p)
{
    struct band_index *x = index_of(p);

    if (x == NULL &&
        (x = mem_counted_alloc(&p->core->memory[MEMORY_QUEUES].bytes, sizeof(*x))) != NULL) {
        x->partition = p;
        x->chore.run = work;
        x->retry.fire = retry_fired;
        partition_observe(p, &x->observer, &hooks.base);
        core_chore_add(p->core, &x->chore);
    }
    return x;
}

void band_index_configure(struct partition *p)
{
    struct band_index *x = p->settings.queue.enabled ? index_get(p) : index_of(p);

    if (x != NULL && !p->settings.queue.enabled && list_empty(&x->listeners) &&
        list_empty(&x->muted_listeners)) {
        band_store_remove(x);
        index_free(x);
        trims_advance(p, OK);
    } else if (x != NULL && x->state == BAND_INDEX_LOADED && x->table.end < promised_end(p)) {
        core_chore_wake(&x->chore); /* it may no longer have to wait for a transaction */
    }
}

void band_indexes_close(struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct band_index *x = index_of(CONTAINER_OF(link, struct partition, link));

        if (x != NULL) {
            index_free(x);
        }
    }
}

/* ---- readers ---- */

enum err band_index_join(struct partition *p, struct band_listener *l, struct band_index **out)
{
    *out = index_get(p);
    if (*out == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of a queue");
    }
    l->is_due = l->is_muted = false;
    list_add_last(&(*out)->listeners, &l->link);
    return OK;
}

void band_index_leave(struct band_index *x, struct band_listener *l)
{
    if (list_linked(&l->link)) {
        list_remove(l->is_muted ? &x->muted_listeners : &x->listeners, &l->link);
    }
}

void band_index_mute(struct band_index *x, struct band_listener *l, bool is_muted)
{
    if (list_linked(&l->link)) {
        band_index_leave(x, l);
        l->is_muted = is_muted;
        l->is_due = false;
        list_add_last(is_muted ? &x->muted_listeners : &x->listeners, &l->link);
    }
}

const struct band_index *band_index_find(const struct partition *p)
{
    return index_of(p);
}

const struct list *band_index_listeners(const struct band_index *x)
{
    return &x->listeners;
}

const struct band_table *band_index_table(const struct band_index *x, uint64_t *generation)
{
    *generation = x->generation;
    return x->state == BAND_INDEX_LOADED ? &x->table : NULL;
}

int64_t band_index_promised(const struct band_index *x)
{
    return MAX(x->promised, replica_promised(&x->partition->replica));
}

int64_t band_index_goal(const struct band_index *x)
{
    const struct partition *p = x->partition;

    return x->is_stuck ? x->table.end : MIN(promised_end(p), band_outcomes_goal(p));
}

int64_t band_index_corrupt_offset(const struct band_index *x)
{
    return x->state == BAND_INDEX_LOADED && x->is_stuck && x->scan_err == ERR_CORRUPT ? x->table.end
                                                                                      : -1;
}

bool band_index_has_failed(const struct band_index *x)
{
    return x->state == BAND_INDEX_LOADED ? x->is_stuck : x->state == BAND_INDEX_LOAD_FAILED;
}

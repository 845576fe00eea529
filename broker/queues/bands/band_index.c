/* broker/queues/bands/band_index.c: reads the log into the band table, and moves blocks between memory and disk.
 *
 * WORK     In the background, the core indexes READ_BYTES of the log per event loop iteration. File I/O runs on helper threads. At
 *          most one task at a time loads, writes or removes files, and at most one other task reads a block.
 * MEMORY   Each block takes about 100 bytes. Per-record details are kept for the open block, for up to UNSAVED_MAX blocks that are not
 *          written yet, and for the CACHED_MAX most recently used blocks. That cache is emptied after IDLE_US without use.
 * FAILURE  A failed step is retried after RETRY_US. Meanwhile readers get what is already indexed. A damaged block triggers a reload,
 *          which drops that block and all later ones.
 */
#include "broker/queues/bands/band_index.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "storage/plog_task.h"
#include "storage/store.h"

enum {
    READ_BYTES = 256 << 10,
    BLOCKS_BYTES_MAX = 1 << 30,
    FILE_BYTES = 1 << 20,
    UNSAVED_MAX = 32,
    CACHED_MAX = 8,
    RETRY_US = 200 * 1000,
    IDLE_US = 10 * 1000 * 1000,
    WARN_US = 60 * 1000 * 1000,
};

enum task_kind { TASK_LOAD, TASK_WRITE, TASK_REMOVE, TASK_CLEAR, TASK_READ };

struct task {
    struct plog_task task;
    enum task_kind kind;
    struct band_index *index; /* NULL if the index was freed or no longer needs the result */
    struct band_files files;  /* used by a LOAD task */
    struct band_block block;  /* the result of a READ task */
    struct band_place place;
    int64_t
        offset; /* the block's first offset for READ and WRITE, or the first file to keep for REMOVE */
    struct buf bytes; /* the encoded block of a WRITE task */
};

struct band_index {
    struct partition_observer observer;
    struct partition *partition;
    struct core_chore chore;
    struct timer retry, idle;
    struct list listeners;
    bool needs_wake; /* the listeners are to be woken */
    bool is_loaded, has_load_failed, is_stuck, is_used;
    bool is_truncating, is_cleared; /* the log is about to be truncated; the files are gone */
    enum err scan_err;              /* the result of the last read of the log */
    uint64_t generation, warned_us;
    struct band_table table;
    int64_t promised; /* band_index_promised() */

    size_t saved;           /* number of the table's blocks that are in files */
    struct band_place next; /* where to write the next block; position 0 starts a new file */
    int64_t removed_below;
    struct task *file_task, *read_task;
    int64_t cached[CACHED_MAX]; /* first offsets of blocks, most recently used first */
    int cached_count;

    struct plog_read read;
    enum { READ_NONE, READ_WAITS, READ_READY } read_state;
};

static const struct partition_hooks hooks;

static struct band_index *index_of(const struct partition *p)
{
    struct partition_observer *o = partition_observer(p, &hooks);

    return o == NULL ? NULL : CONTAINER_OF(o, struct band_index, observer);
}

/* Returns the block that starts at offset `first`, or NULL if that block was dropped. */
static struct band_block *block_at(const struct band_index *x, int64_t first)
{
    size_t i = band_table_find(&x->table, first);

    return i < band_table_count(&x->table) && band_table_at(&x->table, i)->summary.first == first
               ? band_table_at(&x->table, i)
               : NULL;
}

static struct band_id_rules id_rules(const struct partition *p)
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

static void failed(struct band_index *x, const char *what, enum err e)
{
    const struct partition *p = x->partition;

    if (x->warned_us == 0 || p->core->now_us - x->warned_us >= WARN_US) {
        x->warned_us = p->core->now_us;
        log_warn("the index of a queue has failed, retrying",
                 "topic=%.*s partition=%d step=%s error=%s: %s", BYTES_ARG(p->topic),
                 p->key.partition, what, err_name(e), err_cause(e));
    }
    band_index_wake_later(x);
}

/* ---- the cache of details ---- */

static void uncache_last(struct band_index *x)
{
    struct band_block *b = block_at(x, x->cached[--x->cached_count]);

    if (b != NULL) {
        band_detail_free(b->detail);
        b->detail = NULL;
    }
}

static void idle_fired(struct timer *t)
{
    struct band_index *x = CONTAINER_OF(t, struct band_index, idle);

    if (x->is_used) {
        x->is_used = false;
        core_timer(x->partition->core, t, IDLE_US);
        return;
    }
    while (x->cached_count > 0) {
        uncache_last(x);
    }
}

/* Marks a block as most recently used. It must be in a file and have its detail in memory. */
static void cache_touch(struct band_index *x, int64_t first)
{
    int at = 0;

    while (at < x->cached_count && x->cached[at] != first) {
        at++;
    }
    if (at == x->cached_count) {
        if (at == CACHED_MAX) {
            uncache_last(x);
        }
        at = x->cached_count++;
    }
    memmove(&x->cached[1], &x->cached[0], (size_t)at * sizeof(x->cached[0]));
    x->cached[0] = first;
    x->is_used = true;
    if (!timer_pending(&x->idle)) {
        core_timer(x->partition->core, &x->idle, IDLE_US);
    }
}

static void read_drop(struct band_index *x)
{
    if (x->read_state != READ_NONE) {
        plog_read_release(&x->read);
        x->read_state = READ_NONE;
    }
}

/* Drops the index from memory. A running file task is not cancelled, and the next load waits for that task. */
static void unload(struct band_index *x)
{
    if (x->read_task != NULL) {
        x->read_task->index = NULL;
        x->read_task = NULL;
    }
    read_drop(x);
    band_table_deinit(&x->table);
    x->is_loaded = false;
    x->cached_count = 0;
}

/* ---- tasks ---- */

static enum err task_work(struct plog_task *pt, struct env *env, const char *dir)
{
    struct task *t = CONTAINER_OF(pt, struct task, task);

    switch (t->kind) {
    case TASK_LOAD:
        return band_files_load(env, dir, &t->files);
    case TASK_WRITE:
        return band_files_write(env, dir, t->place, buf_view(&t->bytes));
    case TASK_REMOVE:
        return band_files_remove(env, dir, t->offset);
    case TASK_CLEAR:
        TRY(band_files_remove(env, dir, INT64_MAX));
        return env_sync_dir(env, dir);
    case TASK_READ:
        break;
    }
    return band_files_read(env, dir, t->place, &t->block);
}

static void task_free(struct task *t)
{
    buf_deinit(&t->files.blocks);
    band_ids_deinit(&t->files.ids);
    band_detail_free(t->block.detail);
    buf_deinit(&t->bytes);
    mem_free(t);
}

static void loaded(struct band_index *x, struct task *t)
{
    band_table_init(&x->table, &t->files);
    x->saved = band_table_count(&x->table);
    x->next = (struct band_place){0};
    x->removed_below = 0;
    x->is_loaded = x->needs_wake = true;
    x->generation++;
}

static void written(struct band_index *x, const struct task *t)
{
    struct band_block *b = block_at(x, t->offset);
    uint32_t end = t->place.position + t->place.bytes;

    x->next = (struct band_place){.file = t->place.file, .position = end < FILE_BYTES ? end : 0};
    if (b == NULL) {
        return;
    }
    b->place = t->place;
    x->saved++;
    buf_deinit(&b->detail->ids);
    if (list_empty(&x->listeners)) {
        band_detail_free(b->detail);
        b->detail = NULL;
    } else {
        cache_touch(x, t->offset);
    }
}

static void block_read(struct band_index *x, struct task *t, enum err e)
{
    struct band_block *b = block_at(x, t->offset);

    if (b != NULL && e == OK && memcmp(&b->summary, &t->block.summary, sizeof(b->summary)) != 0) {
        e = fail(ERR_CORRUPT, "a file of the queue index was replaced");
    }
    if (b != NULL && e != OK) {
        failed(x, "read", e);
        if (e == ERR_CORRUPT || e == ERR_IO) {
            unload(x);
        }
        return;
    }
    if (b != NULL) {
        ASSERT(b->detail == NULL);
        b->detail = t->block.detail;
        t->block.detail = NULL;
        buf_deinit(&b->detail->ids);
        cache_touch(x, t->offset);
    }
    x->needs_wake = true;
}

static void file_task_done(struct band_index *x, struct task *t, enum err e)
{
    if (x->is_truncating) {
        x->is_cleared = t->kind == TASK_CLEAR && (e == OK || e == ERR_NOT_FOUND);
        return;
    }
    if (t->kind == TASK_LOAD) {
        x->has_load_failed = e != OK && e != ERR_NOT_FOUND;
    }
    if (e == ERR_NOT_FOUND) { /* the log has not made its directory yet */
        band_index_wake_later(x);
    } else if (e != OK) {
        failed(x, t->kind == TASK_LOAD ? "load" : "write", e);
    } else if (t->kind == TASK_LOAD) {
        loaded(x, t);
    } else if (t->kind == TASK_WRITE) {
        written(x, t);
    }
}

static void task_done(struct plog_task *pt, enum err e)
{
    struct task *t = CONTAINER_OF(pt, struct task, task);
    struct band_index *x = t->index;

    if (x != NULL) {
        if (t->kind == TASK_READ) {
            x->read_task = NULL;
            block_read(x, t, e);
        } else {
            x->file_task = NULL;
            file_task_done(x, t, e);
        }
        core_chore_wake(&x->chore);
    }
    task_free(t);
}

/* Takes ownership of the buffers in `like`. Returns NULL and schedules a retry if the task cannot start. */
static struct task *task_start(struct band_index *x, struct task like)
{
    struct task *t = mem_alloc(sizeof(*t));

    if (t != NULL) {
        *t = like;
        t->task = (struct plog_task){task_work, task_done};
        t->index = x;
    }
    if (t == NULL || plog_task_start(x->partition->log, &t->task) != OK) {
        buf_deinit(&like.bytes);
        mem_free(t);
        band_index_wake_later(x);
        return NULL;
    }
    return t;
}

static void load(struct band_index *x)
{
    struct plog *log = x->partition->log;
    struct task t = {.kind = TASK_LOAD,
                     .files = {.log_start = plog_start(log),
                               .log_end = plog_durable_end(log),
                               .rules = id_rules(x->partition)}};

    buf_init(&t.files.blocks, BLOCKS_BYTES_MAX);
    x->file_task = task_start(x, t);
}

static void write_next(struct band_index *x)
{
    const struct band_block *b = band_table_at(&x->table, x->saved);
    struct task t = {.kind = TASK_WRITE, .place = x->next, .offset = b->summary.first};

    buf_init(&t.bytes, BAND_BLOCK_BYTES_MAX);
    enum err e = band_block_encode(&b->summary, b->detail, &t.bytes);
    if (e != OK) {
        failed(x, "write", e);
        return;
    }
    t.place.file = t.place.position == 0 ? b->summary.first : t.place.file;
    t.place.bytes = (uint32_t)t.bytes.len;
    x->file_task = task_start(x, t);
}

static size_t unsaved_count(const struct band_index *x)
{
    return band_table_count(&x->table) - x->saved - (x->table.last_is_open ? 1 : 0);
}

static void maintain_files(struct band_index *x)
{
    /* If every saved block is below the log start, the next one begins a new file. */
    int64_t needed = x->saved > 0 ? band_table_at(&x->table, 0)->place.file : x->table.from;

    if (needed > x->removed_below) {
        x->removed_below = needed;
        x->next.position = x->saved > 0 ? x->next.position : 0;
        x->file_task = task_start(x, (struct task){.kind = TASK_REMOVE, .offset = needed});
    } else if (unsaved_count(x) > 0) {
        write_next(x);
    }
}

/* ---- reading the log ---- */

static int64_t indexable_end(const struct partition *p)
{
    return MIN(replica_promised(&p->replica), plog_end(p->log));
}

static enum err add_batches(struct band_index *x, struct bytes rest)
{
    struct partition *p = x->partition;
    struct band_table *t = &x->table;
    const struct band_id_rules rules = id_rules(p);
    int64_t segment_end = 0;
    struct batch b;

    if (p->core->compression == NULL) {
        TRY(compression_new(&p->core->compression));
    }
    while (batch_next(&rest, &b) == OK) {
        /* A block must not span segments. Retention deletes whole segments, and uses the due times of a segment's blocks to decide
         * when. */
        if (t->last_is_open && b.header.base_offset >= segment_end) {
            int64_t first = band_table_at(t, band_table_count(t) - 1)->summary.first;

            segment_end = plog_stamp_at(p->log, first).end;
            if (b.header.base_offset >= segment_end) {
                band_table_seal(t);
            }
        }
        TRY(band_table_add(t, &b, &rules, p->core->compression));
    }
    return OK;
}

static void take_read(struct band_index *x)
{
    enum err e = x->read.err;

    for (int i = 0; e == OK && i < x->read.range_count; i++) {
        e = add_batches(x, x->read.ranges[i].at);
    }
    if (e == OK && x->read.next_offset <= x->read.offset) {
        e = fail(ERR_CORRUPT, "no batch at offset %" PRId64, x->read.offset);
    }
    x->scan_err = e;
    if (e == OK) {
        band_table_skip_to(&x->table, x->read.next_offset);
        x->is_stuck = false;
    } else if (x->read.offset >= plog_start(x->partition->log)) {
        failed(x, "scan", e);
        x->is_stuck = true;
    }
    read_drop(x);
    x->needs_wake = true;
}

static void read_done(struct plog_read *r)
{
    struct band_index *x = r->context;

    x->read_state = READ_READY;
    core_chore_wake(&x->chore);
}

/* Returns true if there is more to index right away. */
static bool scan(struct band_index *x)
{
    int64_t end = indexable_end(x->partition);

    x->promised = band_index_promised(x);
    if (x->is_stuck && timer_pending(&x->retry)) {
        return false;
    }
    x->is_stuck = x->is_stuck && x->table.end < end;
    if (x->read_state == READ_NONE && x->table.end < end) {
        if (unsaved_count(x) >= UNSAVED_MAX) {
            x->is_stuck = x->is_stuck || timer_pending(&x->retry); /* the write has failed */
            x->needs_wake = x->needs_wake || x->is_stuck;
            return false;
        }
        x->read = (struct plog_read){.log = x->partition->log,
                                     .offset = x->table.end,
                                     .offset_end = end,
                                     .bytes_max = READ_BYTES,
                                     .first_whole = true,
                                     .done = read_done,
                                     .context = x};
        x->read_state = plog_read_start(&x->read) ? READ_READY : READ_WAITS;
    }
    if (x->read_state != READ_READY) {
        return false;
    }
    take_read(x);
    return x->table.end < end;
}

static void follow_log_start(struct band_index *x)
{
    int64_t start = plog_start(x->partition->log);

    if (start <
        x->table.from) { /* the log was replaced by the leader's log, which begins earlier */
        unload(x);
        return;
    }
    x->needs_wake = x->needs_wake || start > x->table.end;
    band_table_skip_to(&x->table, start);
    size_t dropped = band_table_drop_below(&x->table, start);
    x->saved -= MIN(dropped, x->saved);
    if (band_table_count(&x->table) == 0) {
        x->table.from = x->table.sealed_end = MIN(start, x->table.end);
    }
    if (x->partition->settings.queue.dedup_ms == 0) {
        band_ids_deinit(&x->table.ids);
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

    if (c->stopping || x->is_truncating || !plog_is_known(x->partition->log)) {
        return UINT64_MAX;
    }
    if (x->is_loaded) {
        follow_log_start(x);
    }
    if (x->is_loaded) {
        more = scan(x);
    }
    if (x->file_task == NULL && !timer_pending(&x->retry)) {
        (x->is_loaded ? maintain_files : load)(x);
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
    unload(x);
    if (x->file_task != NULL) {
        x->file_task->index = NULL;
    }
    partition_unobserve(x->partition, &x->observer);
    core_chore_cancel(&x->chore);
    timer_wheel_cancel(&c->timers, &x->retry);
    timer_wheel_cancel(&c->timers, &x->idle);
    mem_free(x);
}

static void log_moved(struct partition_observer *o, enum err e)
{
    (void)e;
    core_chore_wake(&CONTAINER_OF(o, struct band_index, observer)->chore);
}

static bool prepare_truncation(struct partition_observer *o)
{
    struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    x->is_truncating = true;
    unload(x);
    if (!x->is_cleared && x->file_task == NULL && !x->partition->core->stopping) {
        x->file_task = task_start(x, (struct task){.kind = TASK_CLEAR});
    }
    return x->is_cleared;
}

static void truncated(struct partition_observer *o)
{
    struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    x->is_truncating = x->is_cleared = false;
    x->promised = 0;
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
                   age_ms - p->settings.queue.delay_max_ms > p->settings.retention_ms
               ? stamp.end
               : from;
}

/* The retention time of a record starts when it is due. */
static int64_t retained_from(struct partition_observer *o)
{
    const struct band_index *x = CONTAINER_OF(o, struct band_index, observer);
    const struct partition *p = x->partition;
    int64_t now_ms = store_now(p->core->store).earliest_ms;

    for (size_t i = 0; i < band_table_count(&x->table); i++) {
        const struct band_summary *s = &band_table_at(&x->table, i)->summary;

        if (s->due_max != 0 && now_ms - s->due_max <= p->settings.retention_ms) {
            return s->first;
        }
    }
    return unindexed_from(x, now_ms);
}

static enum kafka_error admit(struct partition_observer *o, const char **message)
{
    const struct band_index *x = CONTAINER_OF(o, struct band_index, observer);

    if (x->table.ids.count < (uint32_t)x->partition->settings.queue.dedup_max) {
        return KAFKA_NONE;
    }
    const struct band_id_rules rules = id_rules(x->partition);

    if (!rules.keeps_window || !band_ids_are_full(&x->table.ids, &rules)) {
        return KAFKA_NONE;
    }
    *message =
        "The partition has received weir.queue.dedup.max ids within weir.queue.dedup.ms. Retry "
        "later, or send more slowly.";
    return KAFKA_NOT_ENOUGH_REPLICAS;
}

static const struct partition_hooks hooks = {.moved = log_moved,
                                             .admit = admit,
                                             .closed = closed,
                                             .prepare_truncation = prepare_truncation,
                                             .truncated = truncated,
                                             .retained_from = retained_from,
                                             .knows = OBSERVER_KNOWS_DUE_TIMES};

static struct band_index *index_get(struct partition *p)
{
    struct band_index *x = index_of(p);

    if (x == NULL && (x = mem_zalloc(1, sizeof(*x))) != NULL) {
        x->partition = p;
        x->chore.run = work;
        x->retry.fire = retry_fired;
        x->idle.fire = idle_fired;
        partition_observe(p, &x->observer, &hooks);
        core_chore_add(p->core, &x->chore);
    }
    return x;
}

void band_index_configure(struct partition *p)
{
    struct band_index *x = p->settings.queue.enabled ? index_get(p) : index_of(p);

    if (x != NULL && !p->settings.queue.enabled && list_empty(&x->listeners)) {
        struct task *t = task_start(x, (struct task){.kind = TASK_REMOVE, .offset = INT64_MAX});

        if (t != NULL) {
            t->index = NULL;
        }
        index_free(x);
    }
}

void band_indexes_close(struct core *c)
{
    map_for_each(&c->partitions, link)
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
    l->is_due = false;
    list_add_last(&(*out)->listeners, &l->link);
    return OK;
}

void band_index_leave(struct band_index *x, struct band_listener *l)
{
    if (list_linked(&l->link)) {
        list_remove(&x->listeners, &l->link);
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
    return x->is_loaded ? &x->table : NULL;
}

int64_t band_index_promised(const struct band_index *x)
{
    return MAX(x->promised, replica_promised(&x->partition->replica));
}

int64_t band_index_goal(const struct band_index *x)
{
    return x->is_stuck ? x->table.end : indexable_end(x->partition);
}

int64_t band_index_corrupt_offset(const struct band_index *x)
{
    return x->is_loaded && x->is_stuck && x->scan_err == ERR_CORRUPT ? x->table.end : -1;
}

bool band_index_has_failed(const struct band_index *x)
{
    return x->is_loaded ? x->is_stuck : x->has_load_failed;
}

const struct band_detail *band_index_detail(struct band_index *x, const struct band_block *b)
{
    if (b->detail != NULL && b->place.bytes > 0) {
        cache_touch(x, b->summary.first);
    }
    if (b->detail == NULL && x->read_task == NULL) {
        x->read_task = task_start(
            x, (struct task){.kind = TASK_READ, .place = b->place, .offset = b->summary.first});
    }
    return b->detail;
}

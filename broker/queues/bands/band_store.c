/* broker/queues/bands/band_store.c: moves the blocks of a band index between memory and disk.
 *
 * WORK     File I/O runs on helper threads. At most one task loads, writes, syncs or removes files, one reads a block, and one looks up ids.
 * MEMORY   The details of the BAND_CACHED_MAX most recently used blocks are cached. That cache is emptied after IDLE_US without use.
 * FAILURE  A damaged block triggers a reload, which drops that block and all later ones.
 */
#include "broker/queues/bands/band_store.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/core.h"
#include "storage/plog_task.h"

#include <stdio.h>

enum { BLOCKS_BYTES_MAX = 1 << 30, FILE_BYTES = 1 << 20, IDLE_US = 10 * US_PER_S };
enum { LOAD_RETRIES = 10 }; /* after so many, a read error counts as permanent */

enum task_kind {
    TASK_LOAD,
    TASK_WRITE,
    TASK_SYNC,
    TASK_REMOVE,
    TASK_CLEAR,
    TASK_READ,
    TASK_LOOK_UP
};

struct band_task {
    struct plog_task task;
    enum task_kind kind;
    struct band_index *index; /* NULL if the index was freed or no longer needs the result */
    struct band_files files;  /* used by a LOAD task */
    struct band_block block;  /* the result of a READ task */
    struct band_lookup lookup;
    struct band_place place;
    int64_t used_end; /* for WRITE; 0 if it is stored already */
    bool syncs, notes_synced;
    int64_t end; /* the end of the block, for WRITE */
    struct band_sync sync;
    bool is_moved; /* for LOAD; see mark_moved() */
    int64_t
        offset; /* the block's first offset for READ and WRITE, or the first file to keep for REMOVE */
    struct buf bytes; /* the encoded block of a WRITE task */
};

/* Returns the block that starts at offset `first`, or NULL if that block was dropped. */
static struct band_block *block_at(const struct band_index *x, int64_t first)
{
    size_t i = band_table_find(&x->table, first);

    return i < band_table_count(&x->table) && band_table_at(&x->table, i)->summary.first == first
               ? band_table_at(&x->table, i)
               : NULL;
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

void band_store_uncache(struct band_index *x)
{
    while (x->cached_count > 0) {
        uncache_last(x);
    }
    x->cached_bytes = 0;
}

static void count_cache(struct band_index *x)
{
    x->cached_bytes = 0;
    for (int i = 0; i < x->cached_count; i++) {
        const struct band_block *b = block_at(x, x->cached[i]);

        x->cached_bytes += b == NULL ? 0 : band_detail_bytes(b->detail);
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
    band_store_uncache(x);
    (void)band_memory_count(x);
}

/* Marks a block as most recently used. It must be in a file and have its detail in memory. */
static void cache_touch(struct band_index *x, int64_t first)
{
    int at = 0;

    while (at < x->cached_count && x->cached[at] != first) {
        at++;
    }
    if (at == x->cached_count) {
        if (at == BAND_CACHED_MAX) {
            uncache_last(x);
        }
        at = x->cached_count++;
        x->cached[at] = first;
        count_cache(x);
    }
    memmove(&x->cached[1], &x->cached[0], (size_t)at * sizeof(x->cached[0]));
    x->cached[0] = first;
    x->is_used = true;
    if (!timer_pending(&x->idle)) {
        x->idle.fire = idle_fired;
        core_timer(x->partition->core, &x->idle, IDLE_US);
    }
}

/* ---- tasks ---- */

/* An empty file keeps band_copy.is_moved across restarts. Creates it if *is_moved is set, and otherwise looks for it. */
static enum err mark_moved(struct env *env, const char *dir, bool *is_moved)
{
    const bool creates = *is_moved;
    char path[ENV_PATH_BYTES];
    int file;

    (void)snprintf(path, sizeof(path), "%.900s/moved", dir);
    const enum err e =
        env_open(env, path, creates ? ENV_OPEN_WRITE | ENV_OPEN_CREATE : ENV_OPEN_READ, &file);

    if (e != OK) {
        return e == ERR_NOT_FOUND && !creates ? OK : e;
    }
    (void)env_close(env, file);
    *is_moved = true;
    return plog_task_sync_names(env, dir); /* its creator may have died before the sync */
}

static enum err task_work(struct plog_task *pt, struct env *env, const char *dir)
{
    struct band_task *t = CONTAINER_OF(pt, struct band_task, task);

    switch (t->kind) {
    case TASK_LOAD:
        TRY(t->files.rules.window_ms > 0 ? mark_moved(env, dir, &t->is_moved) : OK);
        return band_files_load(env, dir, &t->files);
    case TASK_WRITE:
        TRY(t->used_end > 0 ? band_files_write_used_end(env, dir, t->used_end) : OK);
        TRY(band_files_write(env, dir, t->place, buf_view(&t->bytes), t->syncs));
        if (t->syncs && t->notes_synced) {
            band_files_note_synced(env, dir, t->end);
        }
        return OK;
    case TASK_SYNC:
        TRY(band_files_sync(env, dir, &t->sync));
        if (t->notes_synced && !t->sync.is_removed) {
            band_files_note_synced(env, dir, t->sync.synced.end);
        }
        return OK;
    case TASK_REMOVE:
        return band_files_remove(env, dir, t->offset);
    case TASK_CLEAR:
        TRY(band_files_remove(env, dir, INT64_MAX));
        return env_sync_dir(env, dir);
    case TASK_LOOK_UP:
        return band_files_look_up(env, dir, &t->lookup);
    case TASK_READ:
        break;
    }
    return band_files_read(env, dir, t->place, &t->block);
}

static void task_free(struct band_task *t)
{
    buf_deinit(&t->files.blocks);
    band_ids_deinit(&t->files.ids);
    band_saved_ids_deinit(&t->files.saved_ids);
    memory_account_close(&t->files.account);
    band_lookup_deinit(&t->lookup);
    band_detail_free(t->block.detail);
    buf_deinit(&t->bytes);
    mem_free(t);
}

static void loaded(struct band_index *x, struct band_task *t)
{
    band_table_init(&x->table, &t->files);
    x->saved = band_table_count(&x->table);
    x->next = (struct band_place){0};
    x->removed_below = 0;
    x->has_unsynced_files = x->saved > 0;
    x->synced = t->files.synced;
    x->written_end = x->table.end;
    x->copy.is_moved = t->is_moved;
    x->last_file = x->saved == 0 ? 0 : band_table_at(&x->table, x->saved - 1)->place.file;
    if (t->files.rules.window_ms > 0 && t->files.log_start > 0) {
        band_copy_start(x, 0);
    }
    x->state = BAND_INDEX_LOADED;
    x->needs_wake = true;
    x->generation++;
    x->partition->core->memory[MEMORY_DEDUPLICATION].evictions += t->files.account.evictions;
    x->memory.is_check_due = true;
    (void)band_memory_count(x);
}

static void written(struct band_index *x, const struct band_task *t)
{
    struct band_block *b = block_at(x, t->offset);
    uint32_t end = t->place.position + t->place.bytes;

    x->next = (struct band_place){.file = t->place.file, .position = end < FILE_BYTES ? end : 0};
    x->last_file = t->place.file;
    x->has_unsynced_files = x->has_unsynced_files || !t->syncs;
    if (x->outcomes.unsaved_used_end == t->used_end) {
        x->outcomes.unsaved_used_end = 0;
    }
    x->written_end = t->end;
    if (t->syncs) {
        x->synced = (struct band_synced){t->end, t->place.file};
    }
    if (b == NULL) {
        return;
    }
    const struct band_id_rules rules = band_index_id_rules(x->partition);

    b->place = t->place;
    if (band_saved_ids_add(&x->table.saved_ids, b, &rules) != OK) {
        band_index_fail(x, "write", ERR_NOMEM);
        band_index_unload(x);
        return;
    }
    x->saved++;
    buf_deinit(&b->detail->ids);
    if (list_empty(&x->listeners)) {
        band_detail_free(b->detail);
        b->detail = NULL;
    } else {
        cache_touch(x, t->offset);
    }
}

static void block_read(struct band_index *x, struct band_task *t, enum err e)
{
    struct band_block *b = block_at(x, t->offset);

    if (b != NULL && e == OK && memcmp(&b->summary, &t->block.summary, sizeof(b->summary)) != 0) {
        e = fail(ERR_CORRUPT, "a file of the queue index was replaced");
    }
    if (b != NULL && e != OK) {
        band_index_fail(x, "read", e);
        if (e == ERR_CORRUPT || e == ERR_IO) {
            band_index_unload(x);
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

static void looked_up(struct band_index *x, struct band_task *t, enum err e)
{
    ASSERT(x->state == BAND_INDEX_LOADED);
    x->lookup_task = NULL;
    if (e == OK) {
        x->table.lookup = t->lookup;
        t->lookup = (struct band_lookup){0};
        return;
    }
    band_index_fail(x, "lookup", e);
    band_index_unload(x);
}

static void report_loss(const struct partition *p, const struct band_files *files)
{
    if (files->lost_end > files->synced.end && files->rules.window_ms > 0) {
        p->core->stats.queue_index_losses++;
        log_error(
            "the index files of a queue are damaged or missing, and the log cannot rebuild them; "
            "unless another replica has their de-duplication ids, a repeat is delivered",
            "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64 " do=\"check the disk\"",
            BYTES_ARG(p->topic), p->key.partition, files->synced.end, files->lost_end);
    }
}

static void file_task_done(struct band_index *x, struct band_task *t, enum err e)
{
    ASSERT(x->state != BAND_INDEX_CLEARED);
    if (x->state == BAND_INDEX_CLEARING) {
        if (t->kind == TASK_CLEAR && (e == OK || e == ERR_NOT_FOUND)) {
            x->state = BAND_INDEX_CLEARED;
        }
        return;
    }
    if (t->kind == TASK_LOAD) {
        ASSERT(x->state != BAND_INDEX_LOADED);
        report_loss(x->partition, &t->files);
        x->load_errors = e == ERR_IO ? x->load_errors + 1 : 0;
        x->outcomes.allows_abort = t->files.allows_abort;
        x->state = e == OK || e == ERR_NOT_FOUND ? BAND_INDEX_UNLOADED : BAND_INDEX_LOAD_FAILED;
    }
    if (t->kind == TASK_SYNC && e == ERR_CORRUPT) {
        x->has_write_failed = false;
        band_index_fail(x, "sync", e);
        band_index_unload(x);
        return;
    }
    x->has_write_failed =
        t->kind == TASK_WRITE || t->kind == TASK_SYNC ? e != OK : x->has_write_failed;
    if (e == ERR_NOT_FOUND) { /* the log has not made its directory yet */
        band_index_wake_later(x);
    } else if (e != OK) {
        band_index_fail(x, t->kind == TASK_LOAD ? "load" : "write", e);
    } else if (t->kind == TASK_LOAD) {
        loaded(x, t);
    } else if (t->kind == TASK_WRITE) {
        written(x, t);
    } else if (t->kind == TASK_SYNC) {
        x->synced = t->sync.synced;
        x->has_unsynced_files = x->synced.end < x->written_end;
    }
}

static void task_done(struct plog_task *pt, enum err e)
{
    struct band_task *t = CONTAINER_OF(pt, struct band_task, task);
    struct band_index *x = t->index;

    if (x != NULL) {
        if (t->kind == TASK_READ) {
            ASSERT(x->state == BAND_INDEX_LOADED);
            x->read_task = NULL;
            block_read(x, t, e);
        } else if (t->kind == TASK_LOOK_UP) {
            looked_up(x, t, e);
        } else {
            x->file_task = NULL;
            file_task_done(x, t, e);
        }
        core_chore_wake(&x->chore);
    }
    task_free(t);
}

/* Takes ownership of the buffers in `like`. Returns NULL and schedules a retry if the task cannot start. */
static struct band_task *task_start(struct band_index *x, struct band_task like)
{
    struct band_task *t = mem_alloc(sizeof(*t));

    if (t != NULL) {
        *t = like;
        t->task = (struct plog_task){task_work, task_done};
        t->index = x;
    }
    if (t == NULL || (like.kind == TASK_WRITE || like.is_moved
                          ? plog_task_start_writing
                          : plog_task_start)(x->partition->log, &t->task) != OK) {
        band_lookup_deinit(&like.lookup);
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
    struct band_task t = {.kind = TASK_LOAD,
                          .files = {.log_start = plog_start(log),
                                    .log_end = plog_durable_end(log),
                                    .first_open = band_outcomes_first_open(x->partition),
                                    .retries_reads = x->load_errors < LOAD_RETRIES,
                                    .has_source = band_copy_has_source(x->partition),
                                    .rules = band_index_id_rules(x->partition)}};

    t.is_moved = t.files.rules.window_ms > 0 &&
                 x->partition->core->feature_level < FEATURE_LEVEL_6 &&
                 band_copy_is_being_added(x->partition);
    buf_init(&t.files.blocks, BLOCKS_BYTES_MAX);
    memory_account_open(&t.files.account, x->partition->core->memory[MEMORY_DEDUPLICATION].budget,
                        MEMORY_DEDUPLICATION);
    x->file_task = task_start(x, t);
}

void band_store_look_up(struct band_index *x)
{
    const size_t bytes = band_lookup_bytes(&x->table.lookup);

    x->lookup_task =
        task_start(x, (struct band_task){.kind = TASK_LOOK_UP, .lookup = x->table.lookup});
    x->lookup_bytes = x->lookup_task == NULL ? 0 : bytes;
    x->table.lookup = (struct band_lookup){0};
}

/* After a rollback, version 0.2.0 could rewrite blocks below the synced end without syncing them. */
static bool may_note_synced(const struct band_index *x)
{
    return x->partition->core->feature_level >= FEATURE_LEVEL_5;
}

static void write_next(struct band_index *x)
{
    const struct band_block *b = band_table_at(&x->table, x->saved);
    struct band_task t = {.kind = TASK_WRITE, .place = x->next, .offset = b->summary.first};

    buf_init(&t.bytes, BAND_BLOCK_BYTES_MAX);
    enum err e = band_block_encode(&b->summary, b->detail, &t.bytes);
    if (e != OK) {
        band_index_fail(x, "write", e);
        return;
    }
    t.place.file = t.place.position == 0 ? b->summary.first : t.place.file;
    t.end = b->summary.end;
    t.notes_synced = may_note_synced(x);
    t.used_end = x->outcomes.unsaved_used_end;
    t.syncs = x->partition->settings.queue.dedup_ms > 0;
    t.place.bytes = (uint32_t)t.bytes.len;
    x->file_task = task_start(x, t);
}

static void sync_next(struct band_index *x)
{
    const struct band_sync sync = {.synced = x->synced,
                                   .written_end = x->written_end,
                                   .log_start = plog_start(x->partition->log),
                                   .is_removed = x->removed_below > x->last_file,
                                   .is_retry = x->has_write_failed};

    x->file_task = task_start(
        x, (struct band_task){.kind = TASK_SYNC, .sync = sync, .notes_synced = may_note_synced(x)});
}

size_t band_store_unsaved(const struct band_index *x)
{
    return band_table_count(&x->table) - x->saved - (x->table.last_is_open ? 1 : 0);
}

int64_t band_store_saved_end(const struct band_index *x)
{
    return x->saved < band_table_count(&x->table)
               ? band_table_at(&x->table, x->saved)->summary.first
               : x->table.end;
}

static void maintain_files(struct band_index *x)
{
    /* If every saved block is below the log start, the next one begins a new file. */
    int64_t needed = x->saved > 0 ? band_table_at(&x->table, 0)->place.file : x->table.from;

    if (x->table.saved_ids.blocks.len > 0) {
        needed = MIN(needed, x->table.saved_ids.blocks.at[0].place.file);
    }
    if (x->partition->settings.queue.dedup_ms >
        0) { /* the newest block proves to the next load that no ids are missing */
        needed = MIN(needed, x->last_file);
    }
    if (needed > x->removed_below) {
        /* Only a retry in the same file durably removes what a failed append has left there. */
        const bool retries = x->has_write_failed && x->next.file >= needed;

        x->removed_below = needed;
        x->next.position = x->saved > 0 || retries ? x->next.position : 0;
        x->file_task = task_start(x, (struct band_task){.kind = TASK_REMOVE, .offset = needed});
    } else if (x->has_unsynced_files && x->partition->settings.queue.dedup_ms > 0) {
        sync_next(x);
    } else if (band_store_unsaved(x) > 0) {
        write_next(x);
    }
}

void band_store_work(struct band_index *x)
{
    ASSERT(x->file_task == NULL && x->state != BAND_INDEX_CLEARED);
    if (x->state == BAND_INDEX_LOADED) {
        maintain_files(x);
    } else if (x->state == BAND_INDEX_CLEARING) {
        x->file_task = task_start(x, (struct band_task){.kind = TASK_CLEAR});
    } else {
        load(x);
    }
}

void band_task_detach(struct band_task **task)
{
    if (*task != NULL) {
        (*task)->index = NULL;
        *task = NULL;
    }
}

void band_store_remove(struct band_index *x)
{
    struct band_task *t =
        task_start(x, (struct band_task){.kind = TASK_REMOVE, .offset = INT64_MAX});

    band_task_detach(&t);
}

const struct band_detail *band_index_detail(struct band_index *x, const struct band_block *b)
{
    if (b->detail != NULL && b->place.bytes > 0) {
        cache_touch(x, b->summary.first);
    }
    if (b->detail == NULL && x->read_task == NULL) {
        x->read_task = task_start(
            x,
            (struct band_task){.kind = TASK_READ, .place = b->place, .offset = b->summary.first});
    }
    return b->detail;
}

/* storage/flush.c: from memory to segment files, and what is written beside them.
 *
 * WHY      The journal has made the bytes durable; here they go, in large pieces and without hurry, to where
 *          readers and restarts look for them.
 * JOB      One at a time per log, in the core's flush lane (one after the other): finish cuts that are durable
 *          in the journal, write bytes up to the stable mark into one segment, write that segment's index when
 *          it is complete, write a checkpoint whose position is reached. Nothing but the checkpoint is synced.
 *          A log that streams is written up to its end, and stream.c has it synced. Large pieces of a busy log pass by
 *          the page cache (direct.c).
 * WHEN     A log has flush_bytes() waiting; too much memory is dirty; a journal file is to be recycled;
 *          the store is closed.
 * COUNTS   unflushed_from is the oldest journal generation with an entry that files do not show yet. A job
 *          notes in after_flush what it will be if the job succeeds: zero, or the generation of what came or
 *          was not stable while it ran.
 * FAILURE  ENOSPC of a write: the same bytes are written again later, and the core refuses appends until then. Anything
 *          else, and any failed sync: this log takes nothing until the next start; the journal holds the bytes.
 */
#include "base/mem.h"
#include "storage/direct.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    FLUSH_SLICES = 64,
    MAKE_TRIES_MAX = 100,
    GATHER_US = 100 * 1000,
    GATHER_BYTES_MAX = 768 << 10,
    GATHER_MEMORY_PART = 4,
};

struct flush_job {
    struct store_job job;
    struct plog *log;
    struct segment *segment; /* NULL: no bytes */
    char dir[ENV_PATH_BYTES];
    bool make_dirs, create, opens;
    bool sync_names; /* those of the directory, too: the checkpoint may be all that there is */
    bool witness;    /* is made, with the checkpoint */
    bool direct;     /* past the page cache */
    int file;
    int64_t base;
    uint64_t position, upto; /* in the segment; in the log */
    struct env_slice slices[FLUSH_SLICES];
    struct chunk *chunks[FLUSH_SLICES];
    int count;
    struct file_cut cut;
    struct buf index, checkpoint;
    uint64_t checkpoint_at;
    int64_t checkpoint_end;
    bool covers_control; /* the checkpoint is younger than the cuts in the journal */
    bool covers_all;     /* when it succeeds, files show all that was stable */
};

/* -- on a helper -- */

/* Another core may remove the topic's directory between the two calls, because its log of that topic was the last one
 * (trash.c). Each time that happens a deletion is over, so it ends. */
enum err log_dirs_make(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];
    const char *slash = strrchr(dir, '/');
    enum err e = ERR_NOT_FOUND;

    ASSERT(slash != NULL);
    (void)snprintf(path, sizeof(path), "%.*s", (int)(slash - dir), dir);
    for (int tries = 0; e == ERR_NOT_FOUND && tries < MAKE_TRIES_MAX; tries++) {
        TRY(env_mkdir(env, path));
        e = env_mkdir(env, dir);
    }
    return e;
}

/* Shorter than it is, never longer; synced, because the journal entry goes when the checkpoint is written. Also a file
 * that has the length: an earlier process may have cut it, and its sync have failed. */
enum err segment_file_cut(struct env *env, const char *path, uint64_t bytes)
{
    uint64_t size;
    int file;

    enum err e = env_open(env, path, ENV_OPEN_WRITE, &file);
    if (e != OK) {
        return e == ERR_NOT_FOUND ? OK : e;
    }
    e = env_size(env, file, &size);
    if (e == OK && size >= bytes) {
        e = env_truncate(env, file, bytes);
    }
    if (e == OK) {
        e = sync_once(env_sync(env, file));
    }
    enum err closed = env_close(env, file);
    return e != OK ? e : closed;
}

/* Whatever their names say. For good, because a start may find the journal's entry done. */
static enum err remove_all(struct env *env, const char *dir)
{
    struct buf names;

    buf_init(&names, CHECKPOINT_BYTES_MAX);
    enum err e = segment_list(env, dir, &names);
    for (size_t at = 0; e == OK && at < names.len; at += sizeof(struct segment_name)) {
        e = segment_remove(env, dir, (const struct segment_name *)(const void *)(names.at + at));
    }
    buf_deinit(&names);
    return e == OK ? sync_once(env_sync_dir(env, dir)) : e;
}

static enum err cut_files(struct env *env, const struct flush_job *f)
{
    char path[ENV_PATH_BYTES];

    if (f->cut.all) {
        TRY(remove_all(env, f->dir));
    }
    for (size_t i = 0; i < f->cut.removed.len; i += sizeof(int64_t)) {
        int64_t base;

        memcpy(&base, f->cut.removed.at + i, sizeof(base));
        TRY(segment_remove(env, f->dir, &(struct segment_name){.base = base}));
    }
    if (!f->cut.shorten) {
        return OK;
    }
    TRY(segment_remove_index(env, f->dir, f->cut.base));
    segment_path(f->dir, &(struct segment_name){.base = f->cut.base}, ".log", path);
    return segment_file_cut(env, path, f->cut.position);
}

static enum err write_bytes(struct env *env, struct flush_job *f)
{
    char path[ENV_PATH_BYTES];

    segment_path(f->dir, &(struct segment_name){.base = f->base}, ".log", path);
    if (f->file < 0) {
        TRY(env_open(env, path, ENV_OPEN_WRITE | (f->create ? ENV_OPEN_CREATE : 0U), &f->file));
    }
    return f->direct ? direct_write(env, path, f->file, f->slices, f->count, f->position)
                     : env_write(env, f->file, f->slices, f->count, f->position);
}

static enum err file_write_open(struct env *env, const char *path, struct bytes content, int *file)
{
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, file));
    enum err e = env_truncate(env, *file, 0);
    if (e == OK) {
        e = env_write(env, *file,
                      &(struct env_slice){(uint8_t *)(uintptr_t)content.at, content.len}, 1, 0);
    }
    if (e != OK) {
        (void)env_close(env, *file);
    }
    return e;
}

enum err file_write_whole(struct env *env, const char *path, struct bytes content)
{
    int file;

    TRY(file_write_open(env, path, content, &file));
    return env_close(env, file);
}

enum err file_read_whole(struct env *env, const char *path, struct buf *out)
{
    uint64_t size;
    size_t got = 0;
    int file;

    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_size(env, file, &size);
    if (e == OK) {
        e = size > out->max ? fail(ERR_LIMIT, "%s is too large", path)
                            : buf_reserve(out, (size_t)size);
    }
    if (e == OK && size > 0) {
        e = env_read(env, file, out->at + out->len, (size_t)size, 0, &got);
    }
    enum err closed = env_close(env, file);
    out->len += e == OK ? got : 0;
    return e != OK ? e : closed;
}

static void checkpoint_paths(const char *dir, char path[ENV_PATH_BYTES],
                             char path_new[ENV_PATH_BYTES])
{
    (void)snprintf(path, ENV_PATH_BYTES, "%.1000s/checkpoint", dir);
    (void)snprintf(path_new, ENV_PATH_BYTES, "%.1000s/checkpoint.new", dir);
}

enum err checkpoint_prepare(struct env *env, const char *dir, struct bytes content, int *file)
{
    char path[ENV_PATH_BYTES], path_new[ENV_PATH_BYTES];

    checkpoint_paths(dir, path, path_new);
    return file_write_open(env, path_new, content, file);
}

enum err checkpoint_publish(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES], path_new[ENV_PATH_BYTES];

    checkpoint_paths(dir, path, path_new);
    return env_rename(env, path_new, path);
}

enum err checkpoint_replace(struct env *env, const char *dir, struct bytes content)
{
    int file;

    TRY(checkpoint_prepare(env, dir, content, &file));
    enum err e = sync_once(env_sync(env, file));
    enum err closed = env_close(env, file);
    TRY(e != OK ? e : closed);
    TRY(checkpoint_publish(env, dir));
    return sync_once(env_sync_dir(env, dir));
}

/* Of the log's directory in the topic's, and of that. */
static enum err sync_names(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "%s", dir);
    for (int i = 0; i < 2; i++) {
        char *slash = strrchr(path, '/');

        ASSERT(slash != NULL);
        *slash = '\0';
        TRY(sync_once(env_sync_dir(env, path)));
    }
    return OK;
}

static enum err flush_steps(struct env *env, struct flush_job *f)
{
    char path[ENV_PATH_BYTES];

    if (f->make_dirs) {
        TRY(log_dirs_make(env, f->dir));
    }
    TRY(cut_files(env, f));
    if (f->count > 0) {
        TRY(write_bytes(env, f));
    }
    if (f->index.len > 0) {
        segment_path(f->dir, &(struct segment_name){.base = f->base}, ".idx", path);
        TRY(file_write_whole(env, path, buf_view(&f->index)));
    }
    if (f->checkpoint.len == 0) {
        return OK;
    }
    TRY(checkpoint_replace(env, f->dir, buf_view(&f->checkpoint)));
    TRY(f->sync_names ? sync_names(env, f->dir) : OK);
    if (f->witness) {
        witness_make(env, f->dir);
    }
    return OK;
}

static void flush_work(struct store_job *j)
{
    j->err = flush_steps(j->env, CONTAINER_OF(j, struct flush_job, job));
}

/* -- on the core: checkpoints -- */

static uint64_t checkpoint_every(const struct store *s)
{
    uint64_t each = (uint64_t)UNCHECKPOINTED_BYTES_MAX / MAX(s->logs.len, (size_t)1);

    return MIN(MAX(each, (uint64_t)CHECKPOINT_BYTES_EVERY_MIN), (uint64_t)CHECKPOINT_BYTES_EVERY);
}

static enum err take(const struct plog *l, struct checkpoint *c, struct buf *raft,
                     struct buf *producers)
{
    const struct segment *last = plog_last_segment(l);
    uint32_t i = 0;

    TRY(producers_snapshot(l->producers, producers));
    TRY(l->raft == NULL ? OK : raft_write(l, raft));
    c->segments = mem_zalloc(l->segments.len + 1, sizeof(*c->segments));
    if (c->segments == NULL) {
        return fail(ERR_NOMEM, "out of memory for a checkpoint's segments");
    }
    list_for_each (&l->segments, link) {
        c->segments[i++] = CONTAINER_OF(link, struct segment, link)->summary;
    }
    c->segment_count = i;
    c->start_offset = MAX(l->start, MIN(l->start_said, l->end.offset));
    c->next_offset = l->end.offset;
    c->delta = l->end.delta;
    c->epochs = l->epochs;
    c->epoch_count = l->epoch_count;
    if (last != NULL) {
        c->samples = last->index.at;
        c->sample_count = last->index_loaded ? last->index.count : 0;
        c->interval_bytes = last->index.interval_bytes;
    }
    c->raft = buf_view(raft);
    c->producers = buf_view(producers);
    return OK;
}

enum err checkpoint_take(struct plog *l)
{
    struct checkpoint c = {0};
    struct buf producers, raft;

    buf_reset(&l->checkpoint);
    buf_init(&producers, CHECKPOINT_BYTES_MAX);
    buf_init(&raft, CHECKPOINT_BYTES_MAX);
    enum err e = take(l, &c, &raft, &producers);
    if (e == OK) {
        e = checkpoint_write(&c, &l->checkpoint);
    }
    mem_free(c.segments);
    buf_deinit(&producers);
    buf_deinit(&raft);
    if (e == OK) {
        l->checkpoint_taken_at = l->checkpoint_at = l->end.at;
        l->checkpoint_taken_end = l->end.offset;
        l->taken_covers = true;
        l->stamps_unsaved = false;
    }
    return e;
}

size_t store_flushes_waiting(const struct store *s)
{
    return s->flush_queue.len;
}

static void checkpoint_if_due(struct plog *l)
{
    if (list_empty(&l->segments) && l->raft == NULL) {
        l->must_checkpoint = false; /* no segment, nothing that could be claimed wrongly */
        return;
    }
    if ((l->must_checkpoint && !l->taken_covers) ||
        (l->checkpoint.len == 0 && l->end.at - l->checkpoint_at >= checkpoint_every(l->store))) {
        (void)checkpoint_take(l); /* tried again with the next flush */
    }
}

/* -- on the core: what a job carries -- */

/* The dirty chunks from flushed_at to f->upto. */
static void gather(const struct plog *l, struct flush_job *f)
{
    uint64_t at = l->flushed_at;
    struct list_link *link = list_last(&l->chunks);

    while (link != NULL && CONTAINER_OF(link, struct chunk, in_log)->log_at > at) {
        link = link->prev == &l->chunks.head ? NULL : link->prev;
    }
    for (; link != NULL && at < f->upto && f->count < FLUSH_SLICES;
         link = list_next(&l->chunks, link)) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (!c->dirty || c->log_at + c->used <= at) {
            continue;
        }
        ASSERT(c->log_at <= at);
        size_t len = (size_t)(MIN(c->log_at + c->used, f->upto) - at);
        f->slices[f->count] = (struct env_slice){c->at + (at - c->log_at), len};
        f->chunks[f->count++] = c;
        chunk_ref(c);
        at += len;
    }
    ASSERT(at > l->flushed_at);
    f->upto = at;
}

static void carry_bytes(struct plog *l, struct flush_job *f)
{
    struct segment *g = plog_segment_at(l, l->flushed_at);

    f->upto = l->flushed_at;
    uint64_t limit = stream_flows(l) ? l->end.at : l->stable.at;
    if (limit <= l->flushed_at) {
        return;
    }
    ASSERT(g != NULL);
    f->segment = g;
    segment_use(g);
    f->base = g->summary.base_offset;
    f->file = g->file;
    f->create = !g->created;
    f->position = l->flushed_at - g->at;
    f->upto = MIN(limit, segment_end(g));
    gather(l, f);
    f->direct = stream_passes_cache(l, f->upto - l->flushed_at);
    l->files_written_us = l->store->now_us;
    if (g->sealed && g->index_loaded && f->upto == segment_end(g)) {
        /* Without it the samples are made again from the file. */
        (void)index_write(&g->index, g->summary.base_offset, g->summary.bytes, &f->index);
    }
}

static void carry_checkpoint(struct plog *l, struct flush_job *f)
{
    checkpoint_if_due(l);
    if (l->checkpoint.len > 0 && l->checkpoint_taken_at <= MIN(f->upto, l->stable.at)) {
        f->checkpoint = l->checkpoint;
        f->checkpoint_at = l->checkpoint_taken_at;
        f->checkpoint_end = l->checkpoint_taken_end;
        f->covers_control = l->taken_covers;
        buf_init(&l->checkpoint, CHECKPOINT_BYTES_MAX);
    }
}

static void carry_cut(struct plog *l, struct flush_job *f)
{
    if (l->cut.pending) {
        f->cut = l->cut;
        l->cut = (struct file_cut){0};
        buf_init(&l->cut.removed, CHECKPOINT_BYTES_MAX);
    }
}

static void release(struct flush_job *f)
{
    struct store *s = f->job.store;

    for (int i = 0; i < f->count; i++) {
        chunk_unref(f->chunks[i]);
    }
    if (f->segment != NULL) {
        segment_unuse(f->segment, s);
    }
    buf_deinit(&f->index);
    buf_deinit(&f->checkpoint);
    buf_deinit(&f->cut.removed);
    plog_unuse(f->log);
    mem_free(f);
}

static void flush_drop(struct store_job *j)
{
    release(CONTAINER_OF(j, struct flush_job, job));
}

/* -- on the core: the end of a job -- */

static void undo(struct plog *l, struct flush_job *f)
{
    if (f->checkpoint.len > 0 && l->checkpoint.len == 0) {
        l->taken_covers = false;
        l->checkpoint_at = 0; /* due again */
    }
    if (!f->cut.pending) {
        return;
    }
    if (!l->cut.pending) {
        buf_deinit(&l->cut.removed);
        l->cut = f->cut;
        f->cut.removed = (struct buf){0};
        return;
    }
    l->cut.all = l->cut.all || f->cut.all;
    /* A younger cut waits as well: it goes at least as far back where both shorten. */
    (void)buf_add(&l->cut.removed, buf_view(&f->cut.removed));
    if (f->cut.shorten && !l->cut.shorten) {
        l->cut.shorten = true;
        l->cut.base = f->cut.base;
        l->cut.position = f->cut.position;
    }
}

static void written(struct plog *l, struct flush_job *f)
{
    struct store *s = l->store;
    struct segment *g = f->segment;

    l->flushed_at = MIN(f->upto, l->flush_limit);
    for (int i = 0; i < f->count; i++) {
        struct chunk *c = f->chunks[i];

        if (c->log == &l->chunks && c->log_at + c->used <= l->flushed_at) {
            chunk_set_clean(c);
        }
    }
    if (g == NULL || g->log == NULL) {
        return;
    }
    uint64_t from = l->unflushed_from != 0 ? l->unflushed_from : l->stream.named_from;
    ASSERT(from != 0);
    g->names_unsynced = g->names_unsynced || f->create;
    g->created = true;
    segment_written(g, s, from);
    if (f->index.len > 0 && g->index_loaded && !list_linked(&g->index_lru)) {
        segment_index_loaded(g, s, NULL);
    }
}

static void leave_dirty(struct plog *l, uint64_t from)
{
    l->unflushed_from = from;
    if (from == 0 && list_linked(&l->dirty_link)) {
        list_remove(&l->store->dirty_logs, &l->dirty_link);
    }
}

static void forget_lack_of_space(struct store *s)
{
    if (s->flush_err == ERR_NOSPACE) {
        s->flush_err = OK;
        store_state_changed(s, "segment file");
    }
}

static void succeeded(struct plog *l, struct flush_job *f)
{
    struct store *s = l->store;

    written(l, f);
    if (f->checkpoint.len > 0) {
        l->dir_synced = l->dir_synced || f->sync_names;
        l->checkpoint_end = f->checkpoint_end;
        l->must_checkpoint = l->must_checkpoint && !(f->covers_control && l->taken_covers);
    }
    if (f->covers_all) {
        leave_dirty(l, l->after_flush);
    }
    plog_drop_old(l);
    forget_lack_of_space(s);
    flush_durable(l);
}

static void take_file(struct store *s, struct flush_job *f, enum err e)
{
    if (f->opens && e != OK && f->cut.pending && f->file >= 0) {
        store_close_file(s, f->file); /* the cut is made again, and may remove it */
        f->file = -1;
    }

    if (f->opens) {
        s->opening--;
        f->segment->opening = false;
        if (f->file >= 0) {
            segment_keep(f->segment, s, f->file);
        }
    }
}

static void flush_done(struct store *s, struct store_job *j)
{
    struct flush_job *f = CONTAINER_OF(j, struct flush_job, job);
    struct plog *l = f->log;

    s->flushes--;
    l->flush_busy = false;
    l->dir_made = l->dir_made || f->make_dirs; /* perhaps: it is removed with the log */
    take_file(s, f, j->err);
    if (l->gone || l->failure != OK) {
        release(f);
        return;
    }
    if (j->err == OK) {
        succeeded(l, f);
    } else {
        l->flush_failed_at = MAX(l->flush_failed_at, f->upto);
        undo(l, f);
        if (store_refusal_of(j->err) == ERR_NOSPACE) {
            l->dir_made = l->dir_made && !f->make_dirs;
            store_flush_failed(s, j->err, "segment file");
            flush_want(l);
        } else {
            plog_fail(l, j->why);
        }
    }
    release(f);
}

/* -- on the core: when -- */

void flush_note_entry(struct plog *l)
{
    struct store *s = l->store;
    uint64_t generation = journal_generation(&s->journal);

    if (l->failure != OK) {
        return; /* nothing of it is flushed any more */
    }
    if (l->unflushed_from == 0) {
        l->unflushed_from = generation;
        list_add_last(&s->dirty_logs, &l->dirty_link);
    }
    if (l->flush_busy && l->after_flush == 0) {
        l->after_flush = generation;
    }
}

void flush_want(struct plog *l)
{
    if (!list_linked(&l->flush_link) && !l->gone && l->failure == OK) {
        list_add_last(&l->store->flush_queue, &l->flush_link);
    }
}

/* A write costs much processor time whatever its size, so a log that was written a moment ago gathers more. */
static uint64_t flush_bytes(const struct plog *l)
{
    const struct store *s = l->store;
    uint64_t share = store_dirty_max(s) / GATHER_MEMORY_PART / MAX(s->dirty_logs.len, (size_t)1);
    bool gathers = l->files_written_us != 0 && s->now_us - l->files_written_us < GATHER_US;

    return MAX(gathers ? MIN(share, (uint64_t)GATHER_BYTES_MAX) : 0, (uint64_t)FLUSH_BYTES_MIN);
}

void flush_durable(struct plog *l)
{
    plog_start_follow(l);
    plog_drop_old(l);

    bool cut = l->cut.pending && l->cut.ticket <= l->store->ticket_durable;

    if ((l->stable.at > l->flushed_at && l->stable.at - l->flushed_at >= flush_bytes(l)) || cut ||
        (l->checkpoint.len > 0 && l->checkpoint_taken_at <= l->stable.at)) {
        flush_want(l);
    }
}

void flush_cut(struct plog *l, uint64_t at)
{
    l->flush_limit = MIN(l->flush_limit, at);
    l->flushed_at = MIN(l->flushed_at, at);
    if (l->checkpoint_taken_at > at) {
        buf_reset(&l->checkpoint);
        l->taken_covers = false;
    }
    l->checkpoint_at = MIN(l->checkpoint_at, at);
}

static void submit(struct store *s, struct flush_job *f)
{
    f->opens = f->count > 0 && f->file < 0;
    if (f->opens) {
        f->segment->opening = true;
        s->opening++;
    }
    plog_dir(f->log, f->dir);
    f->log->flush_busy = true;
    f->log->stream.reached = MAX(f->log->stream.reached, f->upto);
    f->log->flush_limit = UINT64_MAX;
    s->flushes++;
    store_submit(s, s->flush_lane, &f->job);
}

void flush_start(struct plog *l)
{
    struct store *s = l->store;

    if (l->flush_busy || l->failure != OK ||
        (l->cut.pending && l->cut.ticket > s->ticket_durable)) {
        return; /* wanted again when that is over */
    }
    /* A job that works with old files would leave one behind. */
    bool others = l->cut.pending && l->cut.all && !s->inline_jobs && (l->compacting || s->removing);
    struct flush_job *f = others ? NULL : mem_zalloc(1, sizeof(*f));
    if (f == NULL) {
        flush_want(l);
        return;
    }
    f->job =
        (struct store_job){.work = flush_work, .done = flush_done, .drop = flush_drop, .store = s};
    f->log = l;
    f->file = -1;
    buf_init(&f->index, CHECKPOINT_BYTES_MAX);
    l->users++;
    carry_bytes(l, f);
    carry_checkpoint(l, f);
    carry_cut(l, f);
    f->make_dirs = !l->dir_made;
    f->sync_names = l->raft != NULL && !l->dir_synced;
    f->witness = plog_note(l).len > 0;
    f->covers_all = f->upto >= l->stable.at &&
                    (!l->must_checkpoint || (f->checkpoint.len > 0 && f->covers_control));
    bool pending = list_linked(&l->open_link) || list_linked(&l->flying_link);
    l->after_flush = pending ? journal_generation(&s->journal) : 0;
    if (f->count == 0 && f->checkpoint.len == 0 && !f->cut.pending) {
        if (f->covers_all) {
            leave_dirty(l, l->after_flush);
        }
        release(f);
        return;
    }
    submit(s, f);
}

static void want_all_dirty(struct store *s)
{
    list_for_each (&s->dirty_logs, link) {
        flush_want(CONTAINER_OF(link, struct plog, dirty_link));
    }
}

void flush_run(struct store *s)
{
    if (s->flush_err != OK && (s->flush_err != ERR_NOSPACE || s->now_us < s->retry_us)) {
        return;
    }
    if (s->flush_err != OK) {
        s->retry_us = s->now_us + RETRY_US;
    }
    if (list_empty(&s->flush_queue) && s->flushes == 0 &&
        (s->memory_wanted || s->chunks->dirty_bytes > store_dirty_max(s) / 2)) {
        s->memory_wanted = false;
        want_all_dirty(s);
    }
    for (size_t n = s->flush_queue.len; n > 0 && s->flushes < FLUSHES_MAX; n--) {
        if (!segment_room(s)) {
            s->files_wanted = true; /* a sync lets some go */
            break;
        }
        struct list_link *link = list_take_first(&s->flush_queue);

        if (link == NULL) {
            break;
        }
        flush_start(CONTAINER_OF(link, struct plog, flush_link));
    }
    if (s->flushes == 0 && list_empty(&s->flush_queue)) {
        forget_lack_of_space(
            s); /* nothing is left to retry: the log that failed may have been deleted */
    }
}

/* storage/move/move_copy.c: copies the files of a log, piece by piece.
 *
 * SEGMENTS Without compaction they only grow, so one position says how far the copy is. A truncation or a repair sets it back. They
 *          are read with direct I/O, which spares the page cache and cannot race with the log's direct writes.
 * OTHERS   Any module may change any other file. So a pass compares them with their copies, and writes what differs.
 *          The checkpoint is copied only in the pause, and atomically, because the copy must always have the log start (move_start.c).
 * SYNC     Each piece is synced through the descriptor that wrote it.
 */
#include "base/mem.h"
#include "base/memory_budget.h"
#include "storage/direct.h"
#include "storage/move/move_internal.h"
#include "storage/scrub.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20, COMPARED_BYTES = 12 << 10 };
/* A move leaves a twentieth of the target free, but needs no more than this. */
enum { SPARE_PART = 20, SPARE_BYTES_MAX = 1 << 30 };

static const char *name_at(const struct buf *names, size_t at)
{
    return (const char *)names->at + at;
}

static const char *path_in(const struct move_folder *f, const char *name, char out[ENV_PATH_BYTES])
{
    move_folder_path(f, out);
    const size_t len = strlen(out);

    (void)snprintf(out + len, ENV_PATH_BYTES - len, "/%s", name);
    return out;
}

/* ---- a piece, on helpers ---- */

/* The bytes before the piece in its first block. */
static size_t head_of(const struct move_piece *p)
{
    return (size_t)(p->position % DIRECT_BLOCK_BYTES);
}

static enum err read_piece(struct plog_move *m)
{
    struct move_piece *p = &m->piece;
    char path[ENV_PATH_BYTES];
    size_t got = 0;
    int file;

    TRY(env_open(m->job.env, path_in(&m->source, p->name, path),
                 p->is_segment ? ENV_OPEN_DIRECT : ENV_OPEN_READ, &file));
    const enum err e =
        env_read(m->job.env, file, p->memory, p->memory_bytes, p->position - head_of(p), &got);

    (void)env_close(m->job.env, file);
    TRY(e);
    got -= MIN(got, head_of(p));
    if (p->is_segment && got < p->len) {
        return fail(ERR_CORRUPT, "the segment %s is too short", p->name);
    }
    p->is_last = p->is_segment || got < p->len;
    p->len = MIN(p->len, got);
    return OK;
}

static enum err check_space(const struct plog_move *m)
{
    const struct store *s = m->copy.store;
    struct env_disk_space space;
    uint64_t need = m->piece.left + m->piece.len;

    if (env_space(s->env, s->data_dir, &space) == OK) {
        need += MIN(space.total_bytes / SPARE_PART, (uint64_t)SPARE_BYTES_MAX);
    }
    return room_check(s->env, s->data_dir, s->disk->count, (struct room){need, 1}) == OK
               ? OK
               : fail(ERR_NOSPACE, "the target directory has too little free space");
}

static bool has_piece(struct env *env, int file, const struct move_piece *p)
{
    uint8_t there[COMPARED_BYTES];

    for (size_t at = 0, got = 0; at < p->len; at += got) {
        if (env_read(env, file, there, MIN(sizeof(there), p->len - at), p->position + at, &got) !=
                OK ||
            got == 0 || memcmp(there, p->memory + head_of(p) + at, got) != 0) {
            return false;
        }
    }
    return true;
}

static enum err update_file(struct plog_move *m, int file)
{
    struct move_piece *p = &m->piece;
    struct env *env = m->job.env;
    uint64_t size;

    TRY(env_size(env, file, &size));
    if (size < p->position) {
        return fail(ERR_IO, "the copy of %s has lost bytes", p->name);
    }
    const bool is_longer = p->is_last && size > p->position + p->len;

    p->was_written = p->is_segment || !has_piece(env, file, p);
    TRY(is_longer ? env_truncate(env, file, p->position + p->len) : OK);
    if (p->was_written) {
        TRY(check_space(m));
        TRY(env_write(env, file, &(struct env_slice){p->memory + head_of(p), p->len}, 1,
                      p->position));
    }
    return p->was_written || is_longer ? env_sync(env, file) : OK;
}

static enum err write_piece(struct plog_move *m)
{
    const bool is_checkpoint = strcmp(m->piece.name, MOVE_CHECKPOINT) == 0;
    char path[ENV_PATH_BYTES], final[ENV_PATH_BYTES];
    int file;

    path_in(&m->copy, is_checkpoint ? MOVE_CHECKPOINT ".new" : m->piece.name, path);
    TRY(env_open(m->job.env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    const enum err e = update_file(m, file);

    (void)env_close(m->job.env, file);
    return e == OK && is_checkpoint && m->piece.is_last
               ? env_rename(m->job.env, path, path_in(&m->copy, MOVE_CHECKPOINT, final))
               : e;
}

/* ---- a piece, on the core ---- */

void move_piece_free(struct plog_move *m)
{
    if (m->piece.memory != NULL && m->memory != NULL) {
        m->memory->bytes -= m->piece.memory_bytes;
    }
    mem_free(m->piece.memory);
    m->piece.memory = NULL;
}

static void next_file(struct move_pass *pass)
{
    pass->next += strlen(name_at(&pass->names, pass->next)) + 1;
    pass->position = 0;
}

static void piece_written(struct plog_move *m, enum err e)
{
    const struct move_piece *p = &m->piece;

    move_piece_free(m);
    m->written_bytes += e == OK && p->was_written ? p->len : 0;
    if (e != OK) {
        move_fail(m, m->outcome.why);
    } else if (!p->is_segment && p->is_last) {
        next_file(&m->pass);
    } else if (!p->is_segment) {
        m->pass.position += p->len;
    }
}

static void piece_read(struct plog_move *m, enum err e)
{
    const struct move_piece *p = &m->piece;
    struct plog *l = m->config.log;

    if (p->is_segment &&
        (l->move.copied_at < p->log_at + p->len || plog_segment_at(l, p->log_at) == NULL)) {
        l->move.copied_at = MIN(l->move.copied_at, p->log_at); /* truncated or deleted meanwhile */
    } else if (e == OK) {
        move_submit(m, m->copy.store, write_piece, piece_written);
        return;
    } else if (e == ERR_NOT_FOUND && !p->is_segment) {
        next_file(&m->pass);
        l->move.is_forgotten = false; /* a pause needs another pass */
    } else {
        if (p->is_segment) { /* the scrubber then marks it as corrupt, which starts its repair */
            scrub_suspect(plog_segment_at(l, p->log_at));
        }
        move_fail(m, m->outcome.why);
    }
    move_piece_free(m);
}

static void start_piece(struct plog_move *m, const char *name)
{
    struct move_piece *p = &m->piece;

    (void)snprintf(p->name, sizeof(p->name), "%.255s", name);
    p->left = m->config.log->end.at - move_copied_at(m->config.log);
    p->memory_bytes = journal_padded(head_of(p) + p->len);
    p->memory = mem_pages(p->memory_bytes);
    if (p->memory == NULL) {
        move_fail(m, "out of memory");
        return;
    }
    if (m->memory != NULL) {
        m->memory->bytes += p->memory_bytes;
    }
    move_submit(m, m->source.store, read_piece, piece_read);
}

/* ---- segments ---- */

uint64_t move_copied_at(const struct plog *l)
{
    return MAX(l->move.copied_at, l->end.at - plog_bytes(l));
}

bool move_copy_segments(struct plog_move *m, size_t piece_bytes)
{
    struct plog *l = m->config.log;
    const uint64_t at = move_copied_at(l);
    const struct segment *g = plog_segment_at(l, at);
    char path[ENV_PATH_BYTES];

    if (g == NULL || at >= l->flushed_at) {
        return false;
    }
    m->piece = (struct move_piece){
        .is_segment = true,
        .log_at = at,
        .position = at - g->at,
        .len = (size_t)MIN(MIN(segment_end(g), l->flushed_at) - at, (uint64_t)piece_bytes)};
    l->move.copied_at = at + m->piece.len;
    segment_path("", &g->name, ".log", path);
    start_piece(m, path + 1);
    return true;
}

/* ---- the other files ---- */

static const struct segment *segment_named(const struct plog *l, const struct segment_name *name)
{
    const struct segment *g = plog_segment_of(l, name->base);

    return g != NULL && segment_name_equal(&g->name, name) ? g : NULL;
}

/* False for the files of deleted segments, which only wait for their removal. */
static bool is_needed(const struct plog *l, const char *file)
{
    struct segment_name name;

    return (segment_parse_name(file, ".log", &name) != OK &&
            segment_parse_name(file, ".idx", &name) != OK) ||
           segment_named(l, &name) != NULL;
}

static bool is_for_pass(const struct plog_move *m, const char *file)
{
    const struct plog *l = m->config.log;
    struct segment_name name;

    if (strcmp(file, MOVE_CHECKPOINT) == 0) {
        return m->state == MOVE_PAUSED;
    }
    if (segment_parse_name(file, ".log", &name) == OK) {
        const struct segment *g = segment_named(l, &name);

        return g != NULL && g->summary.bytes == 0;
    }
    return segment_parse_name(file, ".idx", &name) != OK || name.base >= m->pass.copied.below ||
           l->cut_count != m->pass.copied.cut_count;
}

static enum err list_source(struct plog_move *m)
{
    char path[ENV_PATH_BYTES];

    move_folder_path(&m->source, path);
    return env_list(m->job.env, path, &m->pass.names);
}

enum err move_prune_copy(struct plog_move *m)
{
    const struct buf *wanted = &m->pass.names;
    char path[ENV_PATH_BYTES];
    struct segment_name segment;
    struct buf names;
    size_t next = 0;

    move_folder_path(&m->copy, path);
    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(m->job.env, path, &names);

    m->pass.segment_files = 0;
    for (size_t at = 0; e == OK && at < names.len; at += strlen(name_at(&names, at)) + 1) {
        const char *name = name_at(&names, at);

        while (next < wanted->len && strcmp(name_at(wanted, next), name) < 0) {
            next += strlen(name_at(wanted, next)) + 1;
        }
        if (next < wanted->len && strcmp(name_at(wanted, next), name) == 0) {
            m->pass.segment_files += segment_parse_name(name, ".log", &segment) == OK;
        } else if (!m->pass.keeps_checkpoint || strcmp(name, MOVE_CHECKPOINT) != 0) {
            e = unlink_in_steps(m->job.env, path_in(&m->copy, name, path));
        }
    }
    buf_deinit(&names);
    TRY(e);
    move_folder_path(&m->copy, path);
    return env_sync_dir(m->job.env, path);
}

static void pruned(struct plog_move *m, enum err e)
{
    m->pass.state = PASS_DONE;
    m->pass.copied = m->pass.listed;
    if (e != OK) {
        move_fail(m, m->outcome.why);
    }
}

static void listed(struct plog_move *m, enum err e)
{
    struct buf *names = &m->pass.names;
    size_t kept = 0;

    if (e != OK) {
        move_fail(m, m->outcome.why);
        return;
    }
    for (size_t at = 0, len; at < names->len; at += len) {
        len = strlen(name_at(names, at)) + 1;
        if (is_needed(m->config.log, name_at(names, at))) {
            memmove(names->at + kept, names->at + at, len);
            kept += len;
        }
    }
    names->len = kept;
}

void move_copy_files(struct plog_move *m, size_t piece_bytes)
{
    const struct plog *l = m->config.log;
    struct move_pass *pass = &m->pass;

    if (pass->state == PASS_NONE) {
        const struct segment *g = plog_segment_at(l, l->flushed_at);

        buf_deinit(&pass->names);
        *pass = (struct move_pass){
            .state = PASS_RUNNING,
            .keeps_checkpoint = m->state != MOVE_PAUSED,
            .listed = {g == NULL || l->cut.pending ? 0 : g->name.base, l->cut_count},
            .copied = pass->copied};
        buf_init(&pass->names, NAMES_BYTES_MAX);
        move_submit(m, m->source.store, list_source, listed);
        return;
    }
    while (pass->next < pass->names.len && !is_for_pass(m, name_at(&pass->names, pass->next))) {
        next_file(pass);
    }
    if (pass->next == pass->names.len) {
        move_submit(m, m->copy.store, move_prune_copy, pruned);
        return;
    }
    /* Most files are small, so the pieces begin small. */
    m->piece = (struct move_piece){
        .position = pass->position,
        .len = (size_t)MIN((uint64_t)piece_bytes, 4 * (pass->position + COMPARED_BYTES))};
    start_piece(m, name_at(&pass->names, pass->next));
}

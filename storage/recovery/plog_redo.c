/* storage/recovery/plog_redo.c: at startup, replays one log's journal entries into its segment files.
 *
 * ALWAYS    Every entry is written, even if the file already reads the same. After a failed fsync the kernel marks pages clean that
 *           never reached the disk, and a restarted process still reads them. Only a new write gets them to the disk.
 * EXT4      On ext4 a new write is not enough. Blocks whose writeback failed stay marked as unwritten. Rewriting them stores the bytes but
 *           leaves the mark, so fsync succeeds and the data is lost with the page cache. So if the journals cover the end of a file,
 *           that part is truncated first and gets new blocks.
 * SYNC      The files stay open, and are synced in batches through the descriptors that wrote them (portion.h) before the journals
 *           are removed.
 * SYNCED    Data that the log's newest SYNCED entry covers is durable and not rewritten. The files may hold more than that entry and
 *           the later ones cover; it was never acknowledged and is truncated.
 * TRUNCATE  This entry removes later segments and shortens its own. The directory is synced even if no file was written, so that
 *           removed files cannot reappear after the entry is gone.
 */
#include "storage/recovery/opening.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20, GATHERED_BYTES_MAX = 256 << 10 };

struct redo {
    struct plog *log;
    struct store_recovery *recovery;
    struct recovered_log *entries;
    struct env *env;
    const char *dir;
    struct buf payload; /* payloads of adjacent entries, not written yet; they end at the floor */
    int file;           /* descriptor of segment `base`; -1: none */
    int64_t base;
    struct redo_floor *floor;
    struct redo_hole hole;
    bool exact; /* the journals record where the log ends */
};

/* True if `b` is a compacted file that replaces `a`. */
static bool is_replaced_by(const struct segment_name *a, const struct segment_name *b)
{
    if (b->end == 0 || a->base < b->base || a->base >= b->end) {
        return false;
    }
    return a->end == 0 || b->end > a->end || b->base < a->base || b->generation > a->generation;
}

static enum err remove_replaced(struct env *env, const char *dir, struct buf *names)
{
    struct segment_name *all = (struct segment_name *)(void *)names->at;
    size_t count = names->len / sizeof(*all), kept = 0;

    for (size_t i = 0; i < count; i++) {
        /* The kept files do not overlap, so only the last of them can reach this file. */
        bool replaced = kept > 0 && is_replaced_by(&all[i], &all[kept - 1]);

        for (size_t k = i + 1; k < count && all[k].base == all[i].base && !replaced; k++) {
            replaced = is_replaced_by(&all[i], &all[k]);
        }
        if (replaced) {
            TRY(segment_remove(env, dir, &all[i]));
        } else {
            all[kept++] = all[i]; /* dropping a replaced file hides no other replacement */
        }
    }
    names->len = kept * sizeof(*all);
    return OK;
}

enum err segment_list(struct env *env, const char *dir, struct buf *names, bool *has_lost_end)
{
    char path[ENV_PATH_BYTES];
    struct buf files;
    struct segment_name name;
    bool cleaned = false;

    buf_init(&files, NAMES_BYTES_MAX);
    buf_reset(names);
    enum err e = env_list(env, dir, &files);
    for (size_t at = 0; e == OK && at < files.len; at += strlen((const char *)files.at + at) + 1) {
        const char *file = (const char *)files.at + at;

        if (segment_parse_name(file, ".log", &name) == OK) {
            cleaned = cleaned || name.end != 0;
            e = buf_add(names, (struct bytes){(const uint8_t *)&name, sizeof(name)});
        } else if (segment_parse_name(file, SEGMENT_UNFINISHED, &name) == OK) {
            (void)snprintf(path, sizeof(path), "%.700s/%.300s", dir, file);
            (void)env_unlink(env, path);
        } else if (has_lost_end != NULL && strcmp(file, LOST_END_FILE) == 0) {
            *has_lost_end = true;
        }
    }
    buf_deinit(&files);
    return e == OK && cleaned ? remove_replaced(env, dir, names) : e;
}

enum err segment_remove(struct env *env, const char *dir, const struct segment_name *name)
{
    char path[ENV_PATH_BYTES];

    segment_path(dir, name, ".idx", path);
    enum err e = env_unlink(env, path);
    if (e == OK || e == ERR_NOT_FOUND) {
        segment_path(dir, name, ".log", path);
        e = env_unlink(env, path);
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err segment_remove_index(struct env *env, const char *dir, int64_t base)
{
    char path[ENV_PATH_BYTES];

    segment_path(dir, &(struct segment_name){.base = base}, ".idx", path);
    enum err e = env_unlink(env, path);
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Passes the open file to the recovery, which syncs it together with others. */
static enum err leave_file(struct redo *o)
{
    int file = o->file;

    o->file = -1;
    return file < 0
               ? OK
               : recovery_redone(o->recovery, o->entries, file, o->dir, o->log->store->files_max);
}

static enum err take_file(struct redo *o, int64_t base)
{
    char path[ENV_PATH_BYTES];

    if (o->file >= 0 && o->base == base) {
        return OK;
    }
    TRY(leave_file(o));
    if (!o->log->dir_made) {
        TRY(log_dirs_make(o->env, o->dir));
        o->log->dir_made = true;
    }
    segment_path(o->dir, &(struct segment_name){.base = base}, ".log", path);
    TRY(env_open(o->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &o->file));
    o->base = base;
    return OK;
}

/* True if the entries from `e` on cover the file without a gap up to position `size`. */
static bool reaches(const struct redo *o, const struct recovered_entry *e, uint64_t size)
{
    const struct recovered_entry *end = o->entries->entries + o->entries->count;
    int64_t base = e->segment_base;
    uint64_t at = e->position;

    for (; at < size && e < end && (e->segment_base != base || e->position <= at); e++) {
        if (e->segment_base == base && (e->kind == JOURNAL_APPEND || e->kind == JOURNAL_TRUNCATE ||
                                        e->kind == JOURNAL_SYNCED)) {
            at = e->kind == JOURNAL_TRUNCATE ? e->position : MAX(at, e->position + e->len);
        }
    }
    return at >= size;
}

/* Truncates the file at the entry's position before that part is rewritten (see EXT4 above). Unless the journals record where the log
 * ends, the file is left alone if it has later bytes that no entry covers, as happens after a corrupt journal. */
static enum err cut_first(struct redo *o, const struct recovered_entry *e)
{
    uint64_t size;

    TRY(env_size(o->env, o->file, &size));
    if (size < e->position) {
        o->hole = (struct redo_hole){true, e->segment_base, size};
    }
    return size > e->position && (o->exact || reaches(o, e, size))
               ? env_truncate(o->env, o->file, e->position)
               : OK;
}

static bool is_adjacent(const struct redo *o, const struct recovered_entry *e)
{
    return o->file >= 0 && o->base == e->segment_base && o->floor->position == e->position;
}

static enum err write_gathered(struct redo *o)
{
    struct env_slice all = {o->payload.at, o->payload.len};

    ASSERT(all.len == 0 || (o->file >= 0 && o->base == o->floor->base));
    ASSERT(all.len <= o->floor->position);
    o->payload.len = 0;
    return all.len == 0 ? OK : env_write(o->env, o->file, &all, 1, o->floor->position - all.len);
}

/* The entry's payload is already at the end of o->payload. */
static enum err redo_append(struct redo *o, const struct recovered_entry *e)
{
    bool follows = is_adjacent(o, e);

    ASSERT(e->kind == JOURNAL_APPEND && !e->done);
    ASSERT(follows ? o->payload.len >= e->len : o->payload.len == e->len);
    TRY(take_file(o, e->segment_base));
    if (!follows) {
        TRY(cut_first(o, e));
    }
    *o->floor = (struct redo_floor){
        .known = true, .base = e->segment_base, .position = e->position + e->len};
    return OK;
}

/* Removes the later segments, except compacted ones: only committed records are compacted, so the truncation predates them. */
static enum err remove_later(struct redo *o, int64_t than)
{
    struct buf names;
    struct segment_name name;

    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = segment_list(o->env, o->dir, &names, NULL);
    for (size_t at = names.len; e == OK && at > 0; at -= sizeof(name)) {
        memcpy(&name, names.at + at - sizeof(name), sizeof(name));
        if (name.base <= than) {
            break;
        }
        if (name.end == 0) {
            e = segment_remove(o->env, o->dir, &name);
        }
    }
    buf_deinit(&names);
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Replays a truncation. The truncated file is synced like a written one. A segment that is truncated to position 0 is created empty,
 * because its name shows where the previous segment must end. */
static enum err redo_cut(struct redo *o, const struct recovered_entry *e)
{
    char path[ENV_PATH_BYTES];
    uint64_t size;
    int file;

    ASSERT(o->payload.len == 0); /* earlier appends are written before they are truncated */
    if (e->position == 0 && e->segment_base > 0) {
        TRY(take_file(o, e->segment_base));
    }
    TRY(leave_file(o));
    TRY(remove_later(o, e->segment_base));
    o->hole.exists &= o->hole.base < e->segment_base ||
                      (o->hole.base == e->segment_base && o->hole.position < e->position);
    TRY(segment_remove_index(o->env, o->dir, e->segment_base));
    segment_path(o->dir, &(struct segment_name){.base = e->segment_base}, ".log", path);
    enum err found = env_open(o->env, path, ENV_OPEN_WRITE, &file);
    if (found == OK) {
        o->file = file;
        o->base = e->segment_base;
        TRY(env_size(o->env, file, &size));
        TRY(size < e->position ? OK : env_truncate(o->env, file, e->position));
    } else if (found != ERR_NOT_FOUND) {
        return found;
    }
    *o->floor =
        (struct redo_floor){.known = true, .base = e->segment_base, .position = e->position};
    return OK;
}

/* Removes all segment files of the log. */
static enum err redo_reset(struct redo *o)
{
    struct buf names;

    ASSERT(o->payload.len == 0);
    TRY(leave_file(o));
    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = segment_list(o->env, o->dir, &names, NULL);
    for (size_t at = 0; e == OK && at < names.len; at += sizeof(struct segment_name)) {
        e = segment_remove(o->env, o->dir,
                           (const struct segment_name *)(const void *)(names.at + at));
    }
    buf_deinit(&names);
    *o->floor = (struct redo_floor){.known = true};
    o->hole.exists = false;
    return e == ERR_NOT_FOUND ? OK : e;
}

static bool is_before(const struct recovered_entry *a, const struct recovered_entry *b)
{
    return a->segment_base < b->segment_base ||
           (a->segment_base == b->segment_base && a->position < b->position);
}

/* True if the later SYNCED entry describes the log as it was after `cut`. That always holds for a reset. For a truncation it holds only
 * if the synced position is not before the truncation point; otherwise the entry may refer to the log before the truncation. */
static bool is_cut_covered(const struct recovered_entry *cut, const struct recovered_entry *synced)
{
    return cut->kind == JOURNAL_RESET || (cut->kind == JOURNAL_TRUNCATE && !is_before(synced, cut));
}

/* Marks the entries that the newest SYNCED entry covers as done, with the truncations before it. Returns that entry, or NULL. */
static const struct recovered_entry *mark_done(struct recovered_log *l)
{
    size_t synced = l->count, cut;

    while (synced > 0 && l->entries[synced - 1].kind != JOURNAL_SYNCED) {
        synced--;
    }
    if (synced == 0) {
        return NULL;
    }
    const struct recovered_entry *newest = &l->entries[synced - 1];
    for (cut = synced - 1; cut > 0 && !is_cut_covered(&l->entries[cut - 1], newest); cut--) {
    }
    for (size_t i = 0; i + 1 < synced; i++) {
        struct recovered_entry *e = &l->entries[i];

        e->done = i < cut || e->kind == JOURNAL_SYNCED || is_before(e, newest);
    }
    return newest;
}

static enum err redo_all(struct redo *o)
{
    const struct recovered_entry *synced = mark_done(o->entries);

    TRY(recovery_room_for(o->log, o->entries, o->dir));
    if (synced != NULL) {
        *o->floor = (struct redo_floor){
            .known = true, .base = synced->segment_base, .position = synced->position};
        o->exact = o->recovery->damaged_count == 0;
    }
    for (size_t i = 0; i < o->entries->count; i++) {
        const struct recovered_entry *entry = &o->entries->entries[i];

        if (entry->done) {
            continue;
        }
        if (entry->kind == JOURNAL_APPEND) {
            if (!is_adjacent(o, entry) || o->payload.len >= GATHERED_BYTES_MAX) {
                TRY(write_gathered(o));
            }
            enum err there = recovery_payload(o->recovery, o->entries, i, &o->payload);
            if (there == ERR_CORRUPT) {
                continue; /* already logged; the scan finds the gap */
            }
            TRY(there == ERR_NOT_FOUND ? OK : there);
        }
        if (entry->kind == JOURNAL_APPEND) {
            TRY(redo_append(o, entry));
        } else if (entry->kind == JOURNAL_TRUNCATE) {
            TRY(write_gathered(o));
            TRY(redo_cut(o, entry));
        } else if (entry->kind == JOURNAL_RESET) {
            TRY(write_gathered(o));
            TRY(redo_reset(o));
        }
    }
    TRY(write_gathered(o));
    if (o->exact) {
        TRY(redo_cut(o, &(struct recovered_entry){.segment_base = o->floor->base,
                                                  .position = o->floor->position}));
        o->floor->ends = true;
    }
    o->floor->hole = o->hole;
    return leave_file(o);
}

enum err plog_redo(struct plog *l, struct recovered_log *entries, const char *dir,
                   struct redo_floor *floor)
{
    struct redo o = {.log = l,
                     .recovery = l->store->recovery,
                     .entries = entries,
                     .env = l->store->env,
                     .dir = dir,
                     .file = -1,
                     .floor = floor};

    buf_init(&o.payload, SIZE_MAX / 2);
    enum err e = redo_all(&o);
    ASSERT(e != OK || (o.file < 0 && o.payload.len == 0)); /* every written file will be synced */
    if (o.file >= 0) {
        (void)env_close(o.env, o.file);
    }
    buf_deinit(&o.payload);
    return e;
}

/* broker/queues/bands/band_files.c: reads and writes the files of the band index, on a helper thread.
 *
 * Every call opens and closes its file, so an idle queue holds no descriptor.
 */
#include "broker/queues/bands/band_files.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/mem.h"
#include "broker/queues/bands/band_room.h"
#include "protocol/wire.h"
#include "storage/plog_task.h"

#include <stdio.h>

#define SUFFIX   ".lanes"
#define OUTCOMES "outcomes"
#define SYNCED   "synced"
#define COPY     "copy" SUFFIX ".new"

enum { NAMES_BYTES_MAX = 64 << 20, NAME_DIGITS = 20 };

static void path_of(const char *dir, int64_t file, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%020" PRId64 SUFFIX, dir, file);
}

static void path_of_name(const char *dir, const char *name, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%.40s", dir, name);
}

/* Returns the offset in the name of the next index file in a directory listing, or -1 if no index file is left. */
static int64_t next_file(const struct buf *names, size_t *at)
{
    while (*at < names->len) {
        struct bytes name = bytes_of((const char *)names->at + *at);
        int64_t file;

        *at += name.len + 1;
        if (bytes_equal(bytes_slice(name, NAME_DIGITS, name.len), BYTES(SUFFIX)) &&
            bytes_to_i64(bytes_slice(name, 0, NAME_DIGITS), &file) == OK && file >= 0) {
            return file;
        }
    }
    return -1;
}

static enum err list_files(struct env *env, const char *dir, struct buf *names)
{
    buf_init(names, NAMES_BYTES_MAX);
    enum err e = env_list(env, dir, names);

    return e == ERR_NOT_FOUND ? OK : e;
}

static enum err remove_file(struct env *env, const char *dir, int64_t file)
{
    char path[ENV_PATH_BYTES];

    path_of(dir, file, path);
    enum err e = env_unlink(env, path);
    return e == ERR_NOT_FOUND ? OK : e;
}

static bool is_listed(const struct buf *names, const char *name)
{
    for (size_t at = 0; at < names->len; at += strlen((const char *)names->at + at) + 1) {
        if (strcmp((const char *)names->at + at, name) == 0) {
            return true;
        }
    }
    return false;
}

static enum err remove_name(struct env *env, const char *dir, const char *name)
{
    char path[ENV_PATH_BYTES];

    path_of_name(dir, name, path);
    enum err e = env_unlink(env, path);
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err band_files_remove(struct env *env, const char *dir, int64_t offset)
{
    struct buf names;
    size_t at = 0;
    int64_t file = -1;
    enum err e = list_files(env, dir, &names);

    while (e == OK && (file = next_file(&names, &at)) >= 0 && file < offset) {
        e = remove_file(env, dir, file);
    }
    e = e == OK && file < 0 && is_listed(&names, SYNCED) ? remove_name(env, dir, SYNCED) : e;
    buf_deinit(&names);
    return e;
}

enum err band_files_write(struct env *env, const char *dir, struct band_place place,
                          struct bytes block, bool syncs)
{
    const struct env_slice slice = {(void *)(uintptr_t)block.at, block.len};
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, place.file, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    /* A retry must not reuse the disk blocks of a failed attempt. */
    enum err e = place.position == 0 || syncs ? env_truncate(env, file, place.position) : OK;
    e = e == OK ? env_write(env, file, &slice, 1, place.position) : e;
    e = e == OK && syncs ? env_sync(env, file) : e;
    if (e != OK) { /* the block may stay readable, although no later sync would store it */
        (void)env_truncate(env, file, place.position);
    }
    (void)env_close(env, file);
    return e == OK && syncs && place.position == 0 ? plog_task_sync_names(env, dir) : e;
}

static enum err read_block(struct env *env, int file, struct band_place place,
                           struct band_block *out)
{
    uint8_t *bytes = mem_alloc(place.bytes);
    size_t got = 0;

    if (bytes == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of a queue");
    }
    enum err e = env_read(env, file, bytes, place.bytes, place.position, &got);
    e = e == OK ? band_block_decode((struct bytes){bytes, got}, &out->summary, &out->detail) : e;
    out->place = place;
    mem_free(bytes);
    return e;
}

enum err band_files_read(struct env *env, const char *dir, struct band_place place,
                         struct band_block *out)
{
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, place.file, path);
    enum err e = env_open(env, path, ENV_OPEN_READ, &file);
    if (e != OK) {
        return e == ERR_NOT_FOUND ? fail(ERR_CORRUPT, "%s is missing", path) : e;
    }
    e = read_block(env, file, place, out);
    (void)env_close(env, file);
    return e;
}

static enum err read_ids(struct env *env, const char *dir, const struct band_id_block *wanted,
                         struct band_detail **out)
{
    struct band_block b = {0};

    TRY(band_files_read(env, dir, wanted->place, &b));
    if (b.summary.end != wanted->end || band_id_count(b.detail) != wanted->count) {
        band_detail_free(b.detail);
        return fail(ERR_CORRUPT, "a file of the queue index was replaced");
    }
    *out = b.detail;
    return OK;
}

enum err band_files_look_up(struct env *env, const char *dir, struct band_lookup *l)
{
    uint32_t age = 1;

    for (int32_t i = l->block_count - 1; i >= 0; i--) {
        struct band_detail *d = NULL;

        TRY(read_ids(env, dir, &l->blocks[i], &d));
        for (uint32_t k = band_id_count(d); k > 0; k--, age++) {
            struct band_id *wanted = band_ids_find(&l->wanted, band_id_at(d, k - 1));

            if (wanted != NULL && l->ages[wanted - l->wanted.ring] == 0) {
                l->ages[wanted - l->wanted.ring] = age;
                *wanted = *band_id_at(d, k - 1);
            }
        }
        band_detail_free(d);
    }
    return OK;
}

/* ---- syncing ---- */

struct file_copy {
    struct env *env;
    int source;
    struct band_sync *sync;
    uint8_t *block; /* BAND_BLOCK_BYTES_MAX */
};

/* Reads and validates a block, because the page cache may have dropped it since the load. Sets *bytes to 0 at the end of the file. */
static enum err read_for_copy(const struct file_copy *c, uint64_t position, size_t *bytes,
                              struct band_summary *summary)
{
    struct band_detail *detail = NULL;

    TRY(env_read(c->env, c->source, c->block, BAND_BLOCK_HEAD_BYTES, position, bytes));
    if (*bytes == 0) {
        return OK;
    }
    const size_t size = *bytes < BAND_BLOCK_HEAD_BYTES ? 0 : band_block_size(c->block);

    if (size == 0) {
        return ERR_CORRUPT;
    }
    TRY(env_read(c->env, c->source, c->block, size, position, bytes));
    TRY(band_block_decode((struct bytes){c->block, *bytes}, summary, &detail));
    band_detail_free(detail);
    return summary->after <= MAX(c->sync->synced.end, c->sync->log_start) ? OK : ERR_CORRUPT;
}

static enum err copy_blocks(void *context, int target)
{
    const struct file_copy *c = context;
    struct band_summary summary = {0};
    size_t bytes = 0;

    for (uint64_t position = 0; summary.end < c->sync->written_end; position += bytes) {
        const enum err e = read_for_copy(c, position, &bytes, &summary);

        if (e == ERR_CORRUPT || e == ERR_IO) {
            return fail(ERR_CORRUPT, "a file of the queue index is corrupt or unreadable");
        }
        if (e != OK || bytes == 0) {
            return e;
        }
        TRY(env_write(c->env, target, &(struct env_slice){c->block, bytes}, 1, position));
        c->sync->synced.end = MAX(c->sync->synced.end, summary.end);
    }
    return OK;
}

/* Rewriting in place would prove nothing on ext4 (storage/recovery/plog_redo.c). */
static enum err replace_by_copy(struct file_copy *c, const char *dir, const char *path)
{
    char temporary[ENV_PATH_BYTES];

    if ((c->block = mem_alloc(BAND_BLOCK_BYTES_MAX)) == NULL) {
        return fail(ERR_NOMEM, "out of memory for the index of a queue");
    }
    path_of_name(dir, COPY, temporary);
    const enum err e = durable_file_write(c->env, temporary, copy_blocks, c);

    mem_free(c->block);
    return e == OK ? durable_file_publish(c->env, temporary, path, dir) : e;
}

/* A file whose blocks are all durable may still have a truncation that is not. */
static enum err sync_file(struct env *env, const char *dir, int64_t name, struct band_sync *s)
{
    struct file_copy c = {.env = env, .sync = s};
    char path[ENV_PATH_BYTES];

    path_of(dir, name, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE, &c.source));
    const enum err e = s->synced.end < s->written_end || s->is_retry
                           ? replace_by_copy(&c, dir, path)
                           : env_sync(env, c.source);

    (void)env_close(env, c.source);
    return e == OK ? plog_task_sync_names(env, dir) : e;
}

enum err band_files_sync(struct env *env, const char *dir, struct band_sync *s)
{
    struct buf names;
    size_t at = 0;
    int64_t file = -1;
    const enum err e = list_files(env, dir, &names);

    while (e == OK && (file = next_file(&names, &at)) >= 0 && file < s->synced.file) {
    }
    buf_deinit(&names);
    TRY(e);
    if (file < 0 && s->is_removed) {
        s->synced.end = s->written_end;
        return OK;
    }
    if (file < 0) {
        return fail(ERR_CORRUPT, "the end of the queue index is missing");
    }
    TRY(sync_file(env, dir, file, s));
    s->synced.file = s->synced.end < s->written_end ? file + 1 : file;
    return OK;
}

/* ---- the used end and the synced end: each is 8 bytes and their CRC-32C, big-endian ---- */

enum { END_BYTES = 8, END_FILE_BYTES = END_BYTES + 4 };

static void encode_end(int64_t end, uint8_t out[END_FILE_BYTES])
{
    wire_store_u64(out, (uint64_t)end);
    wire_store_u32(out + END_BYTES, crc32c(0, (struct bytes){out, END_BYTES}));
}

enum err band_files_write_used_end(struct env *env, const char *dir, int64_t end)
{
    uint8_t bytes[END_FILE_BYTES];

    encode_end(end, bytes);
    return small_file_write(env, dir, OUTCOMES, (struct bytes){bytes, sizeof(bytes)});
}

void band_files_note_synced(struct env *env, const char *dir, int64_t end)
{
    uint8_t bytes[END_FILE_BYTES];
    char path[ENV_PATH_BYTES];
    int file;

    encode_end(end, bytes);
    path_of_name(dir, SYNCED, path);
    if (env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == OK) {
        (void)env_write(env, file, &(struct env_slice){bytes, sizeof(bytes)}, 1, 0);
        (void)env_close(env, file);
    }
}

/* Sets *end to INT64_MAX if the file is damaged, or its read fails. */
static enum err read_end(struct env *env, const char *dir, const char *name, int64_t *end)
{
    uint8_t bytes[END_FILE_BYTES];
    char path[ENV_PATH_BYTES];
    size_t got = 0;
    int file;

    path_of_name(dir, name, path);
    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    const enum err e = env_read(env, file, bytes, sizeof(bytes), 0, &got);
    const bool is_valid =
        e == OK && got == sizeof(bytes) &&
        wire_load_u32(bytes + END_BYTES) == crc32c(0, (struct bytes){bytes, END_BYTES});

    (void)env_close(env, file);
    *end = is_valid ? (int64_t)wire_load_u64(bytes) : INT64_MAX;
    return e;
}

/* ---- loading ---- */

static int64_t loaded_end(const struct band_files *files)
{
    const struct band_block *blocks = (const struct band_block *)(const void *)files->blocks.at;
    const size_t count = files->blocks.len / sizeof(*blocks);

    return count == 0 ? INT64_MIN : blocks[count - 1].summary.end;
}

/* After a power failure, removed blocks could seem to fit the log again. */
static bool syncs_removals(const struct band_files *files)
{
    return files->rules.window_ms > 0 || !files->allows_abort;
}

/* May a read error drop the blocks that are not loaded yet? */
static bool may_drop_unread(const struct band_files *files)
{
    const bool is_in_log = MAX(loaded_end(files), 0) >= files->log_start;

    return files->rules.window_ms == 0 ||
           (!files->retries_reads && (is_in_log || files->has_source));
}

/* Blocks may be missing below the log start, because a copy leaves out those without ids. */
static bool fits(const struct band_files *files, const struct band_summary *s)
{
    const int64_t previous_end = loaded_end(files);

    return s->end <= files->log_end &&
           (s->after == previous_end || (s->after > previous_end && s->after <= files->log_start));
}

static enum err keep_block(struct band_files *files, const struct band_block *b)
{
    const struct band_block kept = {b->summary, b->place, NULL};

    if (!fits(files, &b->summary)) {
        return ERR_CORRUPT;
    }
    if (b->summary.after <= files->log_start) {
        files->blocks.len = 0; /* of the earlier blocks, only the ids are needed */
    }
    if (b->summary.end <= files->synced.end) {
        files->synced.file = b->place.file;
    }
    TRY(buf_add(&files->blocks, (struct bytes){(const uint8_t *)&kept, sizeof(kept)}));
    return band_saved_ids_add(&files->saved_ids, b, &files->rules);
}

/* Loads the blocks of one file. On return, *place is the position of the first block that was not kept. */
static enum err load_blocks(struct env *env, int file, struct band_place *place,
                            struct band_files *files)
{
    for (;; place->position += place->bytes) {
        uint8_t head[BAND_BLOCK_HEAD_BYTES];
        struct band_block b;
        size_t got;

        TRY(env_read(env, file, head, sizeof(head), place->position, &got));
        if (got == 0) {
            return OK;
        }
        place->bytes = got < sizeof(head) ? 0 : (uint32_t)band_block_size(head);
        if (place->bytes == 0 || place->position > UINT32_MAX - place->bytes) {
            return ERR_CORRUPT;
        }
        TRY(read_block(env, file, *place, &b));
        enum err e = keep_block(files, &b);
        band_detail_free(b.detail);
        TRY(e);
    }
}

/* Loads one index file. If the file is damaged, truncates it at the damage and sets *damaged. */
static enum err load_file(struct env *env, const char *dir, int64_t name, struct band_files *files,
                          bool *damaged)
{
    struct band_place place = {.file = name};
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, name, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE, &file));
    enum err e = load_blocks(env, file, &place, files);
    if (e == ERR_CORRUPT || (e == ERR_IO && may_drop_unread(files))) {
        *damaged = true;
        e = env_truncate(env, file, place.position);
        e = e == OK && syncs_removals(files) ? env_sync(env, file) : e;
    }
    (void)env_close(env, file);
    return e == OK && place.position == 0 ? remove_file(env, dir, name) : e;
}

/* Loads the ids from the first unexpired block on, if they fit. The ids of the other blocks stay on
 * disk only. */
static enum err load_ids(struct env *env, const char *dir, struct band_files *files)
{
    struct band_saved_ids *s = &files->saved_ids;
    int64_t count = s->count;
    int32_t first = 0;

    while (first < s->blocks.len &&
           files->rules.now_ms - s->blocks.at[first].newest_ms >= files->rules.window_ms) {
        count -= s->blocks.at[first++].count;
    }
    if ((size_t)count * BAND_ID_MEMORY_BYTES > band_ids_room(&files->account) ||
        !memory_try_charge(&files->account, (size_t)count * BAND_ID_MEMORY_BYTES) ||
        band_ids_reserve(&files->ids, (uint32_t)count, &files->rules) != OK) {
        files->account.evictions = (uint64_t)count;
        first = s->blocks.len;
    }
    band_saved_ids_spill(s, first);
    for (int32_t i = first; i < s->blocks.len; i++) {
        struct band_detail *d = NULL;

        TRY(read_ids(env, dir, &s->blocks.at[i], &d));
        for (uint32_t k = 0; k < band_id_count(d); k++) {
            band_ids_add(&files->ids, band_id_at(d, k), &files->rules);
        }
        band_detail_free(d);
    }
    return OK;
}

/* If the file is damaged, any block may rely on any transaction. That drops blocks only if one is open. */
static enum err load_used_end(struct env *env, const char *dir, const struct band_files *files,
                              int64_t *end)
{
    const enum err e = read_end(env, dir, OUTCOMES, end);

    return e == ERR_IO && *end == INT64_MAX &&
                   (files->first_open == INT64_MAX || may_drop_unread(files))
               ? OK
               : e;
}

/* An unreadable file is removed, because a later load might read it. */
static enum err load_synced_end(struct env *env, const char *dir, struct band_files *files)
{
    const enum err e = read_end(env, dir, SYNCED, &files->synced.end);

    if (files->synced.end != INT64_MAX) {
        return e;
    }
    files->synced.end = 0;
    return remove_name(env, dir, SYNCED);
}

/* The synced end must not cover blocks that will be written again. Its removal needs no sync, because whatever is read after a power
 * failure is durable. */
static enum err lower_synced_end(struct env *env, const char *dir, struct band_files *files)
{
    const int64_t end = MAX(loaded_end(files), 0);

    if (files->synced.end > end) {
        TRY(remove_name(env, dir, SYNCED));
        files->lost_end = MIN(files->synced.end, files->log_start);
        files->synced.end = end;
        band_files_note_synced(env, dir, end);
    }
    return OK;
}

enum err band_files_load(struct env *env, const char *dir, struct band_files *files)
{
    struct buf names;
    size_t at = 0;
    bool damaged = false;
    int64_t used_end = 0;
    enum err e = list_files(env, dir, &names);

    e = e == OK && is_listed(&names, OUTCOMES) ? load_used_end(env, dir, files, &used_end) : e;
    files->allows_abort = e == OK && used_end <= files->first_open;
    if (!files->allows_abort) {
        files->log_end = MIN(files->log_end, MAX(files->first_open, files->log_start));
    }
    e = e == OK && is_listed(&names, SYNCED) ? load_synced_end(env, dir, files) : e;
    e = e == OK && is_listed(&names, COPY) ? remove_name(env, dir, COPY) : e;
    for (int64_t file; e == OK && (file = next_file(&names, &at)) >= 0;) {
        e = damaged ? remove_file(env, dir, file) : load_file(env, dir, file, files, &damaged);
    }
    buf_deinit(&names);
    TRY(e == OK && damaged && syncs_removals(files) ? env_sync_dir(env, dir) : e);
    files->allows_abort = true;
    TRY(lower_synced_end(env, dir, files));

    const int64_t needed_end = MIN(MAX(loaded_end(files), 0), files->first_open);

    /* A full disk must not stop delivery. */
    e = used_end > needed_end ? band_files_write_used_end(env, dir, needed_end) : OK;
    return e == OK || e == ERR_NOSPACE ? load_ids(env, dir, files) : e;
}

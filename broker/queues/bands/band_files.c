/* broker/queues/bands/band_files.c: reads and writes the files of the band index, on a helper thread.
 *
 * Every call opens and closes its file, so an idle queue holds no descriptor.
 */
#include "broker/queues/bands/band_files.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "broker/queues/bands/band_room.h"
#include "protocol/wire.h"
#include "storage/plog_task.h"

#include <stdio.h>

#define SUFFIX   ".lanes"
#define OUTCOMES "outcomes"

enum { NAMES_BYTES_MAX = 64 << 20, NAME_DIGITS = 20, REWRITE_BYTES = 8 << 10 };

static void path_of(const char *dir, int64_t file, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%020" PRId64 SUFFIX, dir, file);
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

enum err band_files_remove(struct env *env, const char *dir, int64_t offset)
{
    struct buf names;
    size_t at = 0;
    enum err e = list_files(env, dir, &names);

    for (int64_t file; e == OK && (file = next_file(&names, &at)) >= 0 && file < offset;) {
        e = remove_file(env, dir, file);
    }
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
    enum err e = place.position == 0 ? env_truncate(env, file, 0) : OK;
    e = e == OK ? env_write(env, file, &slice, 1, place.position) : e;
    e = e == OK && syncs ? env_sync(env, file) : e;
    if (e != OK) { /* the block may stay readable, although no later sync would store it */
        (void)env_truncate(env, file, place.position);
    }
    (void)env_close(env, file);
    return e == OK && syncs && place.position == 0 ? plog_task_sync_names(env, dir) : e;
}

/* The kernel does not retry the pages of a failed sync, unless they are written again. */
static enum err rewrite(struct env *env, int file)
{
    uint8_t bytes[REWRITE_BYTES];
    size_t got = 0;

    for (uint64_t position = 0;; position += got) {
        const enum err e = env_read(env, file, bytes, sizeof(bytes), position, &got);

        if (e != OK || got == 0) {
            return e;
        }
        TRY(env_write(env, file, &(struct env_slice){bytes, got}, 1, position));
    }
}

static enum err sync_file(struct env *env, const char *dir, int64_t name, bool rewrites)
{
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, name, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE, &file));
    enum err e = rewrites ? rewrite(env, file) : OK;

    if (e == OK && (e = env_sync(env, file)) != OK) {
        (void)rewrite(env, file); /* for the next process, which will not know of the failure */
    }
    (void)env_close(env, file);
    return e;
}

enum err band_files_sync(struct env *env, const char *dir, bool rewrites)
{
    struct buf names;
    size_t at = 0;
    enum err e = list_files(env, dir, &names);

    for (int64_t file; e == OK && (file = next_file(&names, &at)) >= 0;) {
        e = sync_file(env, dir, file, rewrites);
    }
    buf_deinit(&names);
    return e == OK ? plog_task_sync_names(env, dir) : e;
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

/* ---- the used end: 8 bytes and their CRC-32C, big-endian ---- */

enum { END_BYTES = 8, OUTCOMES_BYTES = END_BYTES + 4 };

enum err band_files_write_used_end(struct env *env, const char *dir, int64_t end)
{
    uint8_t bytes[OUTCOMES_BYTES];
    char path[ENV_PATH_BYTES];
    int file;

    wire_store_u64(bytes, (uint64_t)end);
    wire_store_u32(bytes + END_BYTES, crc32c(0, (struct bytes){bytes, END_BYTES}));
    (void)snprintf(path, sizeof(path), "%.900s/" OUTCOMES, dir);
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e = env_write(env, file, &(struct env_slice){bytes, sizeof(bytes)}, 1, 0);
    e = e == OK ? env_sync(env, file) : e;
    (void)env_close(env, file);
    return e == OK ? env_sync_dir(env, dir) : e;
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

/* If the file is damaged, any block may rely on any transaction. */
static enum err read_used_end(struct env *env, const char *dir, int64_t *end)
{
    uint8_t bytes[OUTCOMES_BYTES];
    char path[ENV_PATH_BYTES];
    size_t got = 0;
    int file;

    (void)snprintf(path, sizeof(path), "%.900s/" OUTCOMES, dir);
    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    const enum err e = env_read(env, file, bytes, sizeof(bytes), 0, &got);
    const bool is_valid =
        e == OK && got == sizeof(bytes) &&
        wire_load_u32(bytes + END_BYTES) == crc32c(0, (struct bytes){bytes, END_BYTES});

    (void)env_close(env, file);
    *end = is_valid ? (int64_t)wire_load_u64(bytes) : INT64_MAX;
    return e == ERR_IO ? OK : e;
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
    if (e == ERR_CORRUPT || e == ERR_IO) {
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

enum err band_files_load(struct env *env, const char *dir, struct band_files *files)
{
    struct buf names;
    size_t at = 0;
    bool damaged = false;
    int64_t used_end = 0;
    enum err e = list_files(env, dir, &names);

    e = e == OK && is_listed(&names, OUTCOMES) ? read_used_end(env, dir, &used_end) : e;
    files->allows_abort = e == OK && used_end <= files->first_open;
    if (!files->allows_abort) {
        files->log_end = MIN(files->log_end, MAX(files->first_open, files->log_start));
    }
    for (int64_t file; e == OK && (file = next_file(&names, &at)) >= 0;) {
        e = damaged ? remove_file(env, dir, file) : load_file(env, dir, file, files, &damaged);
    }
    buf_deinit(&names);
    TRY(e == OK && damaged && syncs_removals(files) ? env_sync_dir(env, dir) : e);
    files->allows_abort = true;

    const int64_t needed_end = MIN(MAX(loaded_end(files), 0), files->first_open);

    /* A full disk must not stop delivery. */
    e = used_end > needed_end ? band_files_write_used_end(env, dir, needed_end) : OK;
    return e == OK || e == ERR_NOSPACE ? load_ids(env, dir, files) : e;
}

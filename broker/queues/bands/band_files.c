/* broker/queues/bands/band_files.c: reads and writes the files of the band index, on a helper thread.
 *
 * Every call opens and closes its file, so an idle queue holds no descriptor.
 */
#include "broker/queues/bands/band_files.h"

#include "base/mem.h"

#include <stdio.h>

#define SUFFIX ".lanes"

enum { NAMES_BYTES_MAX = 64 << 20, NAME_DIGITS = 20 };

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
                          struct bytes block)
{
    const struct env_slice slice = {(void *)(uintptr_t)block.at, block.len};
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, place.file, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e = place.position == 0 ? env_truncate(env, file, 0) : OK;
    e = e == OK ? env_write(env, file, &slice, 1, place.position) : e;
    (void)env_close(env, file);
    return e;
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

/* ---- loading ---- */

static bool fits(const struct band_files *files, const struct band_summary *s)
{
    const struct band_block *blocks = (const struct band_block *)(const void *)files->blocks.at;
    size_t count = files->blocks.len / sizeof(*blocks);

    return s->end <= files->log_end &&
           (count == 0 ? s->after <= files->log_start : s->after == blocks[count - 1].summary.end);
}

static enum err keep_block(struct band_files *files, const struct band_block *b)
{
    const struct band_id *ids = (const struct band_id *)(const void *)b->detail->ids.at;
    const struct band_block kept = {b->summary, b->place, NULL};

    TRY(band_ids_reserve(&files->ids, (uint32_t)(b->detail->ids.len / sizeof(*ids)),
                         &files->rules));
    if (!fits(files, &b->summary)) {
        return ERR_CORRUPT;
    }
    TRY(buf_add(&files->blocks, (struct bytes){(const uint8_t *)&kept, sizeof(kept)}));
    for (size_t i = 0; files->rules.window_ms > 0 && i < b->detail->ids.len / sizeof(*ids); i++) {
        band_ids_add(&files->ids, &ids[i], &files->rules);
    }
    return OK;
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
    }
    (void)env_close(env, file);
    return e == OK && place.position == 0 ? remove_file(env, dir, name) : e;
}

enum err band_files_load(struct env *env, const char *dir, struct band_files *files)
{
    struct buf names;
    size_t at = 0;
    bool damaged = false;
    enum err e = list_files(env, dir, &names);

    for (int64_t file; e == OK && (file = next_file(&names, &at)) >= 0;) {
        e = damaged ? remove_file(env, dir, file) : load_file(env, dir, file, files, &damaged);
    }
    buf_deinit(&names);
    return e;
}

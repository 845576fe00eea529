/* broker/cluster/inventory.c: lists a directory's files, and compares them with the list.
 *
 * FORMAT   One line for each file: its size in decimal, a space, and its relative path.
 */
#include "broker/cluster/inventory.h"

#include "base/crc32c.h"
#include "base/durable_file.h"

#include <stdio.h>

enum { LOG_FOLDER_DEPTH = 2 }; /* topics/<topic>/<log> */

struct listing {
    struct env *env;
    const char *dir;
    struct buf text;
    bool only_ends; /* see inventory_list_ends() */
};

static enum err join(const char *dir, const char *name, char out[ENV_PATH_BYTES])
{
    return snprintf(out, ENV_PATH_BYTES, "%s/%s", dir, name) < ENV_PATH_BYTES
               ? OK
               : fail(ERR_LIMIT, "a path in %s is too long", dir);
}

static enum err size_of(const struct listing *l, const char *name, uint64_t *out)
{
    char path[ENV_PATH_BYTES];
    int file;

    *out = 0;
    TRY(join(l->dir, name, path));
    TRY(env_open(l->env, path, ENV_OPEN_READ, &file));
    const enum err e = env_size(l->env, file, out);

    (void)env_close(l->env, file);
    return e;
}

static int32_t tag_of(struct bytes text)
{
    return (int32_t)(crc32c(0, text) % INT32_MAX) + 1;
}

/* ---- listing ---- */

/* 2 for a segment, 1 for a checkpoint, and 0 for a file that is not listed. */
static int rank_of(const char *name)
{
    const struct bytes text = bytes_of(name);

    return bytes_find(text, '\n') >= 0            ? 0
           : bytes_ends_with(text, BYTES(".log")) ? 2
                                                  : bytes_ends_with(text, BYTES("checkpoint"));
}

bool inventory_is_later(const char *name, const char *than)
{
    return rank_of(name) != rank_of(than) ? rank_of(name) > rank_of(than) : strcmp(name, than) > 0;
}

static enum err add_log_file(struct listing *l, const char *name)
{
    uint64_t bytes;

    if (rank_of(name) == 0) {
        return OK;
    }
    TRY(size_of(l, name, &bytes));
    return buf_add_format(&l->text, "%" PRIu64 " %s\n", bytes, name);
}

/* NOLINTNEXTLINE(misc-no-recursion): `depth` limits it */
static enum err add_folder(struct listing *l, const char *folder, int depth)
{
    char path[ENV_PATH_BYTES];
    const char *last = "";
    struct buf names;

    TRY(join(l->dir, folder, path));
    buf_init(&names, INVENTORY_BYTES_MAX);
    enum err e = env_list(l->env, path, &names);

    e = e == ERR_NOT_FOUND || e == ERR_USAGE ? OK : e;
    for (size_t at = 0; e == OK && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        const char *name = (const char *)names.at + at;

        if (depth == 0 && l->only_ends) {
            last = inventory_is_later(name, last) ? name : last;
        } else if ((e = join(folder, name, path)) == OK) {
            e = depth > 0 ? add_folder(l, path, depth - 1) : add_log_file(l, path);
        }
    }
    if (*last != '\0' && join(folder, last, path) == OK) {
        e = add_log_file(l, path);
    }
    buf_deinit(&names);
    return l->only_ends && e != ERR_NOMEM ? OK : e;
}

static enum err add_all(struct listing *l)
{
    /* A restore or a refused startup may change these. */
    static const char *const own_files[] = {"directories", "history", "clock"};

    for (size_t i = 0; i < COUNT_OF(own_files); i++) {
        uint64_t bytes;
        const enum err e = size_of(l, own_files[i], &bytes);

        TRY(e == ERR_NOT_FOUND ? OK : e);
        TRY(bytes > 0 ? buf_add_format(&l->text, "%d %s\n", INVENTORY_ANY_SIZE, own_files[i]) : OK);
    }
    TRY(buf_add_format(&l->text, "%d meta.properties\n", INVENTORY_ANY_SIZE));
    TRY(add_folder(l, "metadata", 0));
    return add_folder(l, "topics", LOG_FOLDER_DEPTH);
}

enum err inventory_save(struct env *env, const char *dir, int32_t *tag)
{
    struct listing l = {.env = env, .dir = dir};

    buf_init(&l.text, INVENTORY_BYTES_MAX);
    enum err e = add_all(&l);

    if (e == OK) {
        *tag = tag_of(buf_view(&l.text));
        e = small_file_write(env, dir, INVENTORY_FILE, buf_view(&l.text));
    }
    buf_deinit(&l.text);
    return e;
}

enum err inventory_finds_logs(struct env *env, const char *dir, bool *out)
{
    struct listing l = {.env = env, .dir = dir};

    buf_init(&l.text, INVENTORY_BYTES_MAX);
    const enum err e = add_folder(&l, "topics", LOG_FOLDER_DEPTH);

    *out = l.text.len > 0;
    buf_deinit(&l.text);
    return e;
}

enum err inventory_list_ends(struct env *env, const char *dir, struct buf *out)
{
    struct listing l = {.env = env, .dir = dir, .only_ends = true};

    buf_init(&l.text, INVENTORY_BYTES_MAX);
    const enum err e = add_folder(&l, "topics", LOG_FOLDER_DEPTH);

    *out = l.text;
    return e;
}

/* ---- comparing ---- */

enum err inventory_take_row(struct bytes *text, struct inventory_row *out)
{
    struct bytes line = bytes_take_until(text, '\n');

    if (bytes_to_i64(bytes_take_until(&line, ' '), &out->bytes) != OK ||
        out->bytes < INVENTORY_ANY_SIZE || line.len == 0 ||
        bytes_to_cstr(line, out->name, sizeof(out->name)) != OK) {
        return fail(ERR_CORRUPT, "the inventory is damaged");
    }
    return OK;
}

static enum err load(struct listing *l, int32_t tag)
{
    uint64_t bytes;

    TRY(size_of(l, INVENTORY_FILE, &bytes));
    TRY(bytes == 0 ? ERR_CORRUPT : buf_reserve(&l->text, bytes));
    TRY(small_file_read(l->env, l->dir, INVENTORY_FILE, l->text.at, bytes, &l->text.len));
    return tag_of(buf_view(&l->text)) == tag ? OK : ERR_CORRUPT;
}

static enum err compare(struct listing *l, int32_t tag, struct inventory_row *row)
{
    uint64_t bytes;

    *row = (struct inventory_row){.name = INVENTORY_FILE};
    TRY(load(l, tag));
    for (struct bytes rest = buf_view(&l->text); rest.len > 0;) {
        TRY(inventory_take_row(&rest, row));
        TRY(size_of(l, row->name, &bytes));
        if (row->bytes == INVENTORY_ANY_SIZE ? bytes == 0 : bytes != (uint64_t)row->bytes) {
            return ERR_CORRUPT;
        }
    }
    return OK;
}

enum err inventory_compare(struct env *env, const char *dir, int32_t tag,
                           struct inventory_row *wrong)
{
    struct listing l = {.env = env, .dir = dir};

    buf_init(&l.text, INVENTORY_BYTES_MAX);
    const enum err e = compare(&l, tag, wrong);

    buf_deinit(&l.text);
    return e == ERR_NOT_FOUND ? ERR_CORRUPT : e;
}

enum err inventory_read(struct env *env, const char *dir, int32_t tag, struct buf *out)
{
    struct listing l = {.env = env, .dir = dir};

    buf_init(&l.text, INVENTORY_BYTES_MAX);
    const enum err e = load(&l, tag);

    *out = l.text;
    return e;
}

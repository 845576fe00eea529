/* tools/links/saved_file.c: recognises the lines of earlier files by a hash of 128 bits.
 *
 * Offsets cannot identify a record, because a truncated partition uses them again.
 */
#include "tools/links/saved_file.h"

#include "base/durable_file.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/data_folder.h"

#include <stdlib.h>

enum { BLOCK_BYTES = 64 << 10, PENDING_BYTES_MAX = 1 << 30, NAMES_BYTES_MAX = 16 << 20 };

#define KNOWN_BYTES_MAX ((size_t)16 << 30)

struct line_hash {
    uint64_t halves[2];
};

static struct line_hash hash_of(struct bytes line)
{
    return (struct line_hash){{bytes_hash(line, 1), bytes_hash(line, 2)}};
}

static int compare_hashes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct line_hash));
}

/* ---- the earlier files ---- */

static enum err visit_lines(struct env *env, int file, struct buf *text, line_visitor *visit,
                            void *context)
{
    for (size_t position = 0, got = 1; got > 0; position += got) {
        const size_t wanted = MAX(text->len, (size_t)BLOCK_BYTES);

        TRY(buf_reserve(text, wanted));
        TRY(env_read(env, file, text->at + text->len, wanted, position, &got));
        struct bytes rest = {text->at, text->len + got};

        for (ptrdiff_t len; (len = bytes_find(rest, '\n')) >= 0;) {
            TRY(visit(context, bytes_slice(rest, 0, (size_t)len)));
            rest = bytes_slice(rest, (size_t)len + 1, SIZE_MAX);
        }
        memmove(text->at, rest.at, rest.len);
        text->len = rest.len;
    }
    return text->len == 0 ? OK : visit(context, buf_view(text));
}

enum err saved_file_read(struct cli *c, struct bytes path, line_visitor *visit, void *context)
{
    struct buf text;
    int file;

    TRY(env_open(c->env, cli_cstr(c->arena, path), ENV_OPEN_READ, &file));
    buf_init(&text, PENDING_BYTES_MAX);
    const enum err e = visit_lines(c->env, file, &text, visit, context);

    buf_deinit(&text);
    (void)env_close(c->env, file);
    return e;
}

static enum err remember_line(void *known, struct bytes line)
{
    const struct line_hash hash = hash_of(line);

    return buf_add(known, (struct bytes){(const uint8_t *)&hash, sizeof(hash)});
}

static enum err read_if_in_series(struct saved_file *f, struct bytes name)
{
    const struct bytes stem = bytes_slice(name, 0, name.len - MIN(name.len, f->suffix.len));
    struct cli *c = f->cli;
    int64_t number = 0;

    if (!bytes_ends_with(name, f->suffix)) {
        return OK;
    }
    if (!bytes_starts_with(stem, f->prefix) ||
        bytes_to_i64(bytes_slice(stem, f->prefix.len, SIZE_MAX), &number) != OK) {
        f->has_others = true;
        return OK;
    }
    f->number = MAX(f->number, number);
    f->path = arena_format(c->arena, "%.*s/%.*s", BYTES_ARG(f->folder), BYTES_ARG(name));
    return saved_file_read(c, f->path, remember_line, &f->known);
}

static enum err read_series(struct saved_file *f, const char *folder)
{
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(f->cli->env, folder, &names);

    for (size_t at = 0; e == OK && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        e = read_if_in_series(f, bytes_of((const char *)names.at + at));
    }
    buf_deinit(&names);
    if (f->known.len > 0) {
        qsort(f->known.at, f->known.len / sizeof(struct line_hash), sizeof(struct line_hash),
              compare_hashes);
    }
    return e;
}

/* ---- the new file ---- */

static ssize_t add_text(void *pending, const char *at, size_t len)
{
    return buf_add(pending, (struct bytes){(const uint8_t *)at, len}) == OK ? (ssize_t)len : 0;
}

static enum err write_pending(struct saved_file *f)
{
    const struct env_slice slice = {f->pending.at, f->pending.len};

    TRY(f->pending.len == 0 ? OK : env_write(f->cli->env, f->file, &slice, 1, f->position));
    f->position += f->pending.len;
    f->pending.len = f->line_start = 0;
    return OK;
}

enum err saved_file_end_line(struct saved_file *f)
{
    if (fflush(f->to) != 0 || ferror(f->to)) {
        return fail(ERR_NOMEM, "out of memory");
    }
    const struct line_hash hash =
        hash_of(bytes_slice(buf_view(&f->pending), f->line_start, SIZE_MAX));

    if (f->known.len > 0 && bsearch(&hash, f->known.at, f->known.len / sizeof(hash), sizeof(hash),
                                    compare_hashes) != NULL) {
        f->pending.len = f->line_start;
        return OK;
    }
    TRY(buf_add_u8(&f->pending, '\n'));
    f->line_start = f->pending.len;
    return f->pending.len >= BLOCK_BYTES ? write_pending(f) : OK;
}

static enum err fill_file(void *context, int file)
{
    struct saved_file *f = context;

    f->file = file;
    f->to = fopencookie(&f->pending, "w", (cookie_io_functions_t){.write = add_text});
    if (f->to == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    enum err e = f->fill(f);

    (void)fclose(f->to);
    return e == OK ? write_pending(f) : e;
}

/* Syncs every directory on the way to `folder` that may be new. Those that cannot be opened were there before. */
static enum err create_durable_folder(struct cli *c, struct bytes folder)
{
    TRY(create_folders(c, folder));
    for (size_t i = folder.len; i > 0; i--) {
        if (folder.at[i - 1] == '/') {
            (void)env_sync_dir(c->env, cli_cstr(c->arena, bytes_slice(folder, 0, i)));
        }
    }
    (void)env_sync_dir(c->env, ".");
    err_crumbs_reset();
    return env_sync_dir(c->env,
                        cli_cstr(c->arena, arena_format(c->arena, "%.*s/..", BYTES_ARG(folder))));
}

static enum err extend_series(struct saved_file *f)
{
    struct cli *c = f->cli;
    const char *folder = cli_cstr(c->arena, f->folder);

    TRY(c->arena->exhausted ? fail(ERR_NOMEM, "out of memory")
                            : create_durable_folder(c, f->folder));
    TRY(read_series(f, folder));
    const struct bytes path =
        arena_format(c->arena, "%s/%.*s%03" PRIu64 "%.*s", folder, BYTES_ARG(f->prefix),
                     (uint64_t)f->number + 1, BYTES_ARG(f->suffix));
    const char *final = cli_cstr(c->arena, path);
    const char *temporary = cli_cstr(c->arena, arena_format(c->arena, "%s.tmp", final));

    TRY(c->arena->exhausted ? fail(ERR_NOMEM, "out of memory")
                            : durable_file_write(c->env, temporary, fill_file, f));
    if (f->position == 0) { /* an earlier run may have ended before it synced its file's name */
        TRY(env_unlink(c->env, temporary));
        return env_sync_dir(c->env, folder);
    }
    f->path = path;
    return durable_file_publish(c->env, temporary, final, folder);
}

enum err saved_file_write(struct saved_file *f)
{
    buf_init(&f->known, KNOWN_BYTES_MAX);
    buf_init(&f->pending, PENDING_BYTES_MAX);
    enum err e = extend_series(f);

    buf_deinit(&f->pending);
    buf_deinit(&f->known);
    return e;
}

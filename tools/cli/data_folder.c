/* tools/cli/data_folder.c: folders and small files of the command line.
 *
 * WHY      Default data directories are below the home directory, so that a broker finds its data wherever it is started.
 * OWNER    The main thread, before a broker runs.
 */
#include "tools/cli/data_folder.h"

#include "base/env_linux.h"
#include "base/env_linux_stream.h"
#include "tools/cli/cli_internal.h"

#include <stdlib.h>

enum err create_folders(struct cli *c, struct bytes path)
{
    char at[ENV_PATH_BYTES];

    TRY(bytes_to_cstr(path, at, sizeof(at)));
    for (size_t i = 1; i < path.len; i++) {
        if (at[i] == '/') {
            at[i] = 0;
            (void)env_mkdir(c->env, at); /* only the final mkdir's error matters */
            at[i] = '/';
        }
    }
    return env_mkdir(c->env, at);
}

int make_folders(struct cli *c, struct bytes path)
{
    if (path.len == 0 || path.len >= ENV_PATH_BYTES) {
        return cli_fail(c, CLI_USAGE, "--data: the path is empty or too long (%zu bytes)",
                        path.len);
    }
    return cli_check(c, create_folders(c, path), "cannot create the data directory");
}

struct bytes home_folder(struct cli *c, const char *name)
{
    const char *data = getenv("XDG_DATA_HOME"), *home = getenv("HOME");

    if (data != NULL && data[0] == '/') {
        return arena_format(c->arena, "%s/weir/%s", data, name);
    }
    return home != NULL && home[0] == '/'
               ? arena_format(c->arena, "%s/.local/share/weir/%s", home, name)
               : BYTES_NULL;
}

enum err read_whole_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out)
{
    char name[ENV_PATH_BYTES];
    uint64_t size = 0;
    size_t got = 0;
    int file;

    TRY(bytes_to_cstr(path, name, sizeof(name)));
    TRY(env_open(c->env, name, ENV_OPEN_READ, &file));
    enum err e = env_size(c->env, file, &size);
    if (e == OK && size > bytes_max) {
        e = fail(ERR_LIMIT, "%s is larger than %zu bytes", name, bytes_max);
    }
    uint8_t *at = e == OK ? arena_alloc(c->arena, size) : NULL;
    if (e == OK) {
        e = at == NULL ? fail(ERR_NOMEM, "out of memory")
                       : env_read(c->env, file, at, size, 0, &got);
    }
    (void)env_close(c->env, file);
    *out = (struct bytes){at, got};
    return e;
}

enum err read_named_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out)
{
    struct buf content;

    buf_init(&content, bytes_max);
    enum err e = env_linux_read_stream(cli_cstr(c->arena, path), &content);
    *out = content.len == 0 ? BYTES("") : arena_copy(c->arena, buf_view(&content));
    buf_deinit(&content);
    return e == OK && out->at == NULL ? fail(ERR_NOMEM, "out of memory") : e;
}

enum err read_input_stream(struct cli *c, struct bytes path, struct buf *out)
{
    enum { READ_BYTES = 8 << 10 };
    uint8_t piece[READ_BYTES];

    if (!bytes_equal(path, BYTES("-"))) {
        return env_linux_read_stream(cli_cstr(c->arena, path), out);
    }
    for (size_t got = 1; got > 0;) {
        TRY(env_linux_read_input(piece, sizeof(piece), &got));
        if (got > out->max - out->len) {
            return fail(ERR_LIMIT, "the input is larger than %zu bytes", out->max);
        }
        TRY(buf_add(out, (struct bytes){piece, got}));
    }
    return OK;
}

enum err read_input_file(struct cli *c, struct bytes path, size_t bytes_max, struct bytes *out)
{
    struct buf content;

    buf_init(&content, bytes_max);
    enum err e = read_input_stream(c, path, &content);
    *out = content.len == 0 ? BYTES("") : arena_copy(c->arena, buf_view(&content));
    buf_deinit(&content);
    return e == OK && out->at == NULL ? fail(ERR_NOMEM, "out of memory") : e;
}

enum err write_new_file(struct cli *c, struct bytes path, struct bytes content)
{
    struct env_slice slice = {(void *)(uintptr_t)content.at, content.len};
    char name[ENV_PATH_BYTES];
    int file;

    TRY(bytes_to_cstr(path, name, sizeof(name)));
    TRY(env_open(c->env, name, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCLUSIVE, &file));
    enum err e = content.len > 0 ? env_write(c->env, file, &slice, 1, 0) : OK;
    e = e == OK ? env_sync(c->env, file) : e;
    enum err closed = env_close(c->env, file);
    if (e != OK) {
        (void)env_unlink(c->env, name);
    }
    return e == OK ? closed : e;
}

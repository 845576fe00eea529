/* broker/objects/aws_profile.c: reads INI files.
 *
 * A profile is the section [NAME] of the credentials file, and [profile NAME] or [default] of the config file. The lines that are
 * indented below a key belong to that key, and are skipped.
 */
#include "broker/objects/aws_profile.h"

#include "base/text.h"

enum { FILE_BYTES_MAX = 1 << 20 };

enum err aws_file_read(struct env *env, struct arena *a, const char *path, struct bytes *out)
{
    uint64_t size = 0;
    size_t got = 0;
    int file;
    enum err e = env_open(env, path, ENV_OPEN_READ, &file);

    if (e != OK) {
        return e == ERR_NOT_FOUND ? e : fail(ERR_USAGE, "%s", err_cause(e));
    }
    e = env_size(env, file, &size);
    e = e == OK && size > FILE_BYTES_MAX ? fail(ERR_LIMIT, "%s is too large", path) : e;
    uint8_t *at = e == OK ? arena_alloc(a, size) : NULL;
    e = at != NULL ? env_read(env, file, at, size, 0, &got) : e;
    (void)env_close(env, file);
    if (e != OK) {
        return fail(ERR_USAGE, "%s", err_cause(e));
    }
    *out = text_without_mark((struct bytes){at, got});
    return at == NULL ? fail(ERR_NOMEM, "out of memory for %s", path) : OK;
}

static enum err read_if_present(struct env *env, struct arena *a, const char *path,
                                struct bytes *out)
{
    enum err e = path == NULL ? ERR_NOT_FOUND : aws_file_read(env, a, path, out);

    return e == ERR_NOT_FOUND ? OK : e;
}

enum err aws_profile_read(struct env *env, struct arena *a, const struct aws_profile_files *files,
                          struct aws_profile *out)
{
    *out = (struct aws_profile){.name = files->name};
    TRY(read_if_present(env, a, files->credentials, &out->credentials));
    return read_if_present(env, a, files->config, &out->config);
}

static bool names_profile(struct bytes line, struct bytes name, bool is_config)
{
    ptrdiff_t end = bytes_find(line, ']');
    struct bytes section = bytes_trim(bytes_slice(line, 1, end < 1 ? 0 : (size_t)end - 1));

    if (is_config && bytes_starts_with(section, BYTES("profile "))) {
        return bytes_equal(bytes_trim(bytes_slice(section, strlen("profile "), section.len)), name);
    }
    return bytes_equal(section, name) && (!is_config || bytes_equal(name, BYTES("default")));
}

/* With a null key, returns the profile's heading. */
static struct bytes find(struct bytes text, struct bytes name, bool is_config, struct bytes key)
{
    size_t key_indent = SIZE_MAX;
    bool is_inside = false;

    while (text.len > 0) {
        struct bytes whole = bytes_take_until(&text, '\n'), line = bytes_trim(whole);
        if (line.len == 0 || line.at[0] == '#' || line.at[0] == ';' ||
            (size_t)(line.at - whole.at) > key_indent) {
            continue;
        }
        if (line.at[0] == '[') {
            is_inside = names_profile(line, name, is_config);
            key_indent = SIZE_MAX;
            if (is_inside && key.at == NULL) {
                return line;
            }
            continue;
        }
        key_indent = (size_t)(line.at - whole.at);
        ptrdiff_t equals = bytes_find(line, '=');
        if (is_inside && equals > 0 &&
            bytes_equal_ignoring_case(bytes_trim(bytes_slice(line, 0, (size_t)equals)), key)) {
            return bytes_trim(bytes_slice(line, (size_t)equals + 1, line.len));
        }
    }
    return BYTES_NULL;
}

static struct bytes find_in_both(const struct aws_profile *p, struct bytes key)
{
    struct bytes value = find(p->credentials, p->name, false, key);

    return value.len > 0 ? value : find(p->config, p->name, true, key);
}

struct bytes aws_profile_value(const struct aws_profile *p, const char *key)
{
    return find_in_both(p, bytes_of(key));
}

bool aws_profile_exists(const struct aws_profile *p)
{
    return find_in_both(p, BYTES_NULL).len > 0;
}

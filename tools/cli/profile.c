/* tools/cli/profile.c: loads, saves and applies connection profiles.
 *
 * FAILURE  A command with -b or $WEIR_BOOTSTRAP does not read the file unless --profile asks for it, so a broken file
 *          cannot break such scripts.
 * LIMITS   FILE_BYTES_MAX.
 */
#include "tools/cli/profile.h"

#include "tools/cli/client_settings.h"
#include "tools/cli/data_folder.h"

#include <stdlib.h>
#include <sys/stat.h>

enum { FILE_BYTES_MAX = 256 << 10, MS_PER_SECOND = 1000 };

/* Returns the configuration directory, or BYTES_NULL if there is no home directory. */
static struct bytes folder_of(struct cli *c)
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

    if (config != NULL && config[0] == '/') {
        return arena_format(c->arena, "%s/weir", config);
    }
    return home != NULL && home[0] == '/' ? arena_format(c->arena, "%s/.config/weir", home)
                                          : BYTES_NULL;
}

static const char *path_of(struct cli *c)
{
    struct bytes folder = folder_of(c);

    return folder.at == NULL
               ? ""
               : cli_cstr(c->arena, arena_format(c->arena, "%.*s/profiles", BYTES_ARG(folder)));
}

/* With `optional`, a file that cannot be opened is treated as missing: service accounts often cannot enter $HOME. */
static int load(struct cli *c, bool optional, struct profile_file *out)
{
    const char *path = path_of(c);
    struct bytes text = BYTES("");
    enum err e =
        path[0] == 0 ? ERR_NOT_FOUND : read_whole_file(c, bytes_of(path), FILE_BYTES_MAX, &text);

    *out = (struct profile_file){.arena = c->arena};
    if (e == ERR_NOT_FOUND || (optional && e == ERR_IO)) {
        return CLI_OK;
    }
    e = e == OK ? profile_file_parse(c->arena, text, out) : e;
    return cli_check(c, e, path);
}

int profiles_load(struct cli *c, struct profile_file *out)
{
    return load(c, false, out);
}

static enum err replace_file(struct cli *c, struct bytes folder, struct bytes content)
{
    const char *path = path_of(c);
    struct bytes temporary = arena_format(c->arena, "%s.%" PRIu64 ".tmp", path, env_now_us(c->env));

    TRY(create_folders(c, folder));
    TRY(write_new_file(c, temporary, content));
    return env_rename(c->env, cli_cstr(c->arena, temporary), path);
}

int profiles_save(struct cli *c, const struct profile_file *f)
{
    struct bytes folder = folder_of(c);
    struct buf text;

    if (folder.at == NULL) {
        return cli_fail(c, CLI_USAGE,
                        "cannot save profiles: set HOME or XDG_CONFIG_HOME to an absolute path");
    }
    buf_init(&text, FILE_BYTES_MAX);
    mode_t mask = umask(S_IRWXG | S_IRWXO);
    enum err e = profile_file_write(f, &text);
    e = e == OK ? replace_file(c, folder, buf_view(&text)) : e;
    (void)umask(mask);
    buf_deinit(&text);
    return cli_check(c, e, "cannot save profiles");
}

int profiles_require(struct cli *c, const struct profile_file *f, struct bytes name)
{
    return profile_file_has(f, name)
               ? CLI_OK
               : cli_fail(
                     c, CLI_NOT_FOUND,
                     "profile '%.*s' does not exist; 'weir profile list' shows the existing ones",
                     BYTES_ARG(name));
}

static int add_default(struct cli *c, enum cli_option option, struct bytes value)
{
    if (cli_has(c, option)) {
        return CLI_OK;
    }
    if (c->value_count == CLI_VALUES_MAX) {
        return cli_fail(c, CLI_USAGE, "more than %d options", CLI_VALUES_MAX);
    }
    c->values[c->value_count++] = (struct cli_value){option, BYTES(""), value};
    return CLI_OK;
}

static int apply_setting(struct cli *c, const struct profile_line *l)
{
    if (bytes_equal(l->key, PROFILE_COMMAND_CONFIG) ||
        bytes_equal(l->key, PROFILE_COMMAND_DIRECTORY)) {
        return CLI_OK;
    }
    if (!client_setting_is_known(l->key)) {
        return cli_fail(c, CLI_USAGE, "%s: profile %.*s: %.*s is not supported", path_of(c),
                        BYTES_ARG(l->profile), BYTES_ARG(l->key));
    }
    return cli_check(c, client_settings_add(c, l->key, l->value), "profile");
}

int profile_read_properties(struct cli *c, const struct profile_file *f, struct bytes name)
{
    struct bytes file = profile_file_get(f, name, PROFILE_COMMAND_CONFIG);
    struct bytes directory = profile_file_get(f, name, PROFILE_COMMAND_DIRECTORY);
    const struct client_setting *before = c->settings;

    CLI_TRY(file.len > 0 ? client_settings_read(c, file) : CLI_OK);
    for (const struct client_setting *s = c->settings; s != before; s = s->next) {
        if (directory.len > 0 && client_setting_is_relative_path(s) &&
            client_setting_is_in_force(c, s)) {
            enum err e = client_settings_add(
                c, s->name,
                arena_format(c->arena, "%.*s/%.*s", BYTES_ARG(directory), BYTES_ARG(s->value)));

            CLI_TRY(cli_check(c, e, "profile"));
        }
    }
    return CLI_OK;
}

int profile_read(struct cli *c, const struct profile_file *f, struct bytes name)
{
    CLI_TRY(profile_read_properties(c, f, name));
    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        if (l->key.len > 0 && bytes_equal(l->profile, name)) {
            CLI_TRY(apply_setting(c, l));
        }
    }
    return CLI_OK;
}

/* Returns BYTES_NULL if the variable is not set or empty. */
static struct bytes variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != 0 ? bytes_of(value) : BYTES_NULL;
}

/* Reads the profile that --profile, $WEIR_PROFILE or the file names, if any. */
static int read_selected(struct cli *c)
{
    struct bytes name =
        cli_has(c, CLI_OPT_PROFILE) ? cli_value(c, CLI_OPT_PROFILE) : variable("WEIR_PROFILE");
    struct profile_file f;

    CLI_TRY(load(c, name.at == NULL, &f));
    name = name.at == NULL ? profile_file_get(&f, BYTES(""), PROFILE_CURRENT) : name;
    if (name.len == 0 && !cli_has(c, CLI_OPT_PROFILE)) {
        return CLI_OK;
    }
    c->profile = name;
    CLI_TRY(profiles_require(c, &f, name));
    return profile_read(c, &f, name);
}

/* Uses bootstrap.servers and request.timeout.ms as the defaults of -b and --timeout. */
static int add_defaults(struct cli *c, bool with_bootstrap)
{
    struct bytes bootstrap = client_settings_get(c, "bootstrap.servers"),
                 timeout = client_settings_get(c, "request.timeout.ms");
    int64_t ms;

    if (with_bootstrap && bootstrap.at != NULL) {
        CLI_TRY(add_default(c, CLI_OPT_BOOTSTRAP, bootstrap));
    }
    if (timeout.at == NULL) {
        return CLI_OK;
    }
    if (bytes_to_i64(timeout, &ms) != OK || ms <= 0) {
        return cli_fail(c, CLI_USAGE,
                        "client settings: request.timeout.ms must be a positive number");
    }
    return add_default(c, CLI_OPT_TIMEOUT,
                       arena_format(c->arena, "%" PRId64, (ms - 1) / MS_PER_SECOND + 1));
}

int profile_apply(struct cli *c)
{
    bool named = cli_has(c, CLI_OPT_PROFILE), has_variable = getenv("WEIR_BOOTSTRAP") != NULL;
    struct bytes given = cli_value(c, CLI_OPT_COMMAND_CONFIG);
    struct bytes file = given.at != NULL || named ? given : variable("WEIR_COMMAND_CONFIG");
    bool uses_profile =
        named || (file.at == NULL && !has_variable && !cli_has(c, CLI_OPT_BOOTSTRAP));

    CLI_TRY(uses_profile ? read_selected(c) : CLI_OK);
    CLI_TRY(file.at != NULL ? client_settings_read(c, file) : CLI_OK);
    CLI_TRY(add_defaults(c, named || given.at != NULL || !has_variable));
    if (c->profile.at != NULL && !cli_has(c, CLI_OPT_BOOTSTRAP)) {
        return cli_fail(c, CLI_USAGE,
                        "profile %.*s has no brokers; run 'weir profile set %.*s -b HOST:PORT'",
                        BYTES_ARG(c->profile), BYTES_ARG(c->profile));
    }
    return CLI_OK;
}

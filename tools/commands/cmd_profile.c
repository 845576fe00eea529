/* tools/commands/cmd_profile.c: `weir profile`: creates, changes, lists, shows, selects and deletes connection profiles.
 *
 * FORMAT   tools/cli/profile_file.h. These commands never connect to a broker.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/address.h"
#include "tools/cli/client_settings.h"
#include "tools/cli/password.h"
#include "tools/cli/profile.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { MS_PER_SECOND = 1000, TIMEOUT_SECONDS_MAX = 1000000 };

static struct bytes current_of(const struct profile_file *f)
{
    return profile_file_get(f, BYTES(""), PROFILE_CURRENT);
}

static int set(struct cli *c, struct profile_file *f, struct bytes profile, struct bytes key,
               struct bytes value)
{
    return cli_check(c, profile_file_set(f, profile, key, value), "profile");
}

static int take_connection(struct cli *c, struct profile_file *f)
{
    struct bytes bootstrap = cli_value(c, CLI_OPT_BOOTSTRAP);
    int64_t seconds;

    if (!cli_number(c, CLI_OPT_TIMEOUT, 1, &seconds)) {
        return CLI_USAGE;
    }
    if (seconds < 1 || seconds > TIMEOUT_SECONDS_MAX) {
        return cli_fail(c, CLI_USAGE, "--timeout: expected 1 to %d seconds", TIMEOUT_SECONDS_MAX);
    }
    if (bootstrap.at != NULL) {
        if (client_check_bootstrap(bootstrap) != OK) {
            return cli_fail(c, CLI_USAGE, "-b: %s", err_reason());
        }
        CLI_TRY(set(c, f, c->arguments[0], PROFILE_BOOTSTRAP, bootstrap));
    }
    if (cli_has(c, CLI_OPT_TIMEOUT)) {
        CLI_TRY(set(c, f, c->arguments[0], PROFILE_TIMEOUT,
                    arena_format(c->arena, "%" PRId64, seconds * MS_PER_SECOND)));
    }
    return CLI_OK;
}

/* Stores a setting in the profile named by the argument, replacing any alias of it. A null value removes it. */
static int store(struct cli *c, struct profile_file *f, struct bytes key, struct bytes value)
{
    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        if (bytes_equal(l->profile, c->arguments[0]) &&
            bytes_equal(client_setting_name(l->key), client_setting_name(key)) &&
            (value.at == NULL || !bytes_equal(l->key, key))) {
            profile_file_remove(f, l->profile, l->key);
        }
    }
    if (bytes_find(value, '\n') >= 0 || bytes_find(value, '\r') >= 0 ||
        bytes_trim(value).len != value.len) {
        return cli_fail(
            c, CLI_USAGE,
            "%.*s: a value in a profile cannot contain a line break, or begin or end with a space",
            BYTES_ARG(key));
    }
    return value.at == NULL ? CLI_OK : set(c, f, c->arguments[0], key, value);
}

/* Symbolic links are kept, because certificates are renewed by replacing their targets. */
static struct bytes absolute(struct cli *c, struct bytes path)
{
    char folder[PATH_MAX];

    return path.len > 0 && path.at[0] != '/' && getcwd(folder, sizeof(folder)) != NULL
               ? arena_format(c->arena, "%s/%.*s", folder, BYTES_ARG(path))
               : path;
}

/* The properties file is read at each use, from any directory. If it has relative paths, this stores the working directory as their base. */
static int take_directory(struct cli *c, struct profile_file *f, struct bytes file)
{
    char folder[PATH_MAX];
    struct bytes directory = BYTES_NULL;

    CLI_TRY(file.len > 0 ? client_settings_read(c, file) : CLI_OK);
    for (const struct client_setting *s = c->settings; s != NULL; s = s->next) {
        if (client_setting_is_relative_path(s) && getcwd(folder, sizeof(folder)) != NULL) {
            directory = arena_copy(c->arena, bytes_of(folder));
        }
    }
    c->settings = NULL;
    if (directory.at != NULL) {
        (void)fprintf(stderr, "the profile resolves the file's relative paths from %.*s\n",
                      BYTES_ARG(cli_plain(c->arena, directory)));
    }
    return store(c, f, PROFILE_COMMAND_DIRECTORY, directory);
}

/* Stores the file options as absolute paths. */
static int take_files(struct cli *c, struct profile_file *f)
{
    static const struct {
        enum cli_option option;
        const char *key;
    } files[] = {{CLI_OPT_COMMAND_CONFIG, "command.config"},
                 {CLI_OPT_CA_FILE, "ssl.truststore.location"},
                 {CLI_OPT_CERT_FILE, "ssl.keystore.location"},
                 {CLI_OPT_KEY_FILE, "ssl.key.location"}};
    struct bytes properties = cli_value(c, CLI_OPT_COMMAND_CONFIG);

    CLI_TRY(properties.at != NULL ? take_directory(c, f, properties) : CLI_OK);
    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct bytes path = absolute(c, cli_value(c, files[i].option));
        CLI_TRY(path.at == NULL ? CLI_OK : store(c, f, bytes_of(files[i].key), path));
    }
    return CLI_OK;
}

static bool names_properties(struct bytes key)
{
    return bytes_equal(key, PROFILE_COMMAND_CONFIG) || bytes_equal(key, PROFILE_COMMAND_DIRECTORY);
}

/* Applies --set KEY=VALUE, --ask KEY and --unset KEY. */
static int take_keys(struct cli *c, struct profile_file *f)
{
    for (int i = 0; i < c->value_count; i++) {
        enum cli_option option = c->values[i].option;
        struct bytes key = c->values[i].value, value = BYTES_NULL;
        ptrdiff_t equals = bytes_find(key, '=');
        if (option != CLI_OPT_SET && option != CLI_OPT_ASK && option != CLI_OPT_UNSET) {
            continue;
        }
        if (equals >= 0) {
            value = bytes_slice(key, (size_t)equals + 1, key.len);
            key = bytes_slice(key, 0, (size_t)equals);
        }
        if ((option == CLI_OPT_SET) != (equals >= 0) || !profile_name_ok(key)) {
            return cli_fail(c, CLI_USAGE, "expected --set KEY=VALUE, --ask KEY or --unset KEY");
        }
        if (option == CLI_OPT_SET && client_setting_is_secret(key)) {
            return cli_fail(
                c, CLI_USAGE,
                "%.*s is a secret, and other users can see a command line; use --ask %.*s",
                BYTES_ARG(key), BYTES_ARG(key));
        }
        if (option == CLI_OPT_ASK) {
            CLI_TRY(password_read(c, cli_cstr(c->arena, key), &value));
        }
        if (bytes_equal(key, PROFILE_COMMAND_CONFIG)) {
            CLI_TRY(take_directory(c, f, value));
        }
        if (client_setting_is_path(key) || names_properties(key)) {
            value = absolute(c, value);
        }
        CLI_TRY(store(c, f, key, value));
    }
    return CLI_OK;
}

static bool uses(const struct cli *c, const char *one, const char *other)
{
    struct bytes protocol = client_settings_get(c, "security.protocol");

    return bytes_equal_ignoring_case(protocol, bytes_of(one)) ||
           bytes_equal_ignoring_case(protocol, bytes_of(other));
}

/* Adds TLS or SASL from the options to the profile's existing security settings, which must be in c->settings. */
static int take_security(struct cli *c, struct profile_file *f)
{
    static const char *const protocols[2][2] = {{"PLAINTEXT", "SSL"},
                                                {"SASL_PLAINTEXT", "SASL_SSL"}};
    struct bytes user = cli_value(c, CLI_OPT_USER), mechanism = cli_value(c, CLI_OPT_MECHANISM),
                 password;
    bool tls =
        cli_has(c, CLI_OPT_TLS) || cli_has(c, CLI_OPT_CA_FILE) || cli_has(c, CLI_OPT_CERT_FILE);
    bool sasl = user.at != NULL || mechanism.at != NULL;

    if (!tls && !sasl) {
        return CLI_OK;
    }
    tls = tls || uses(c, "SSL", "SASL_SSL");
    sasl = sasl || uses(c, "SASL_PLAINTEXT", "SASL_SSL");
    CLI_TRY(store(c, f, BYTES("security.protocol"), bytes_of(protocols[sasl][tls])));
    if (user.at != NULL && mechanism.at == NULL &&
        client_settings_get(c, "sasl.mechanism").at == NULL) {
        mechanism = BYTES("SCRAM-SHA-512");
    }
    if (mechanism.at != NULL) {
        CLI_TRY(store(c, f, BYTES("sasl.mechanism"), mechanism));
    }
    if (user.at == NULL) {
        return CLI_OK;
    }
    CLI_TRY(store(c, f, BYTES("sasl.username"), user));
    if (getenv("WEIR_PASSWORD") != NULL) {
        (void)fputs(
            "WEIR_PASSWORD is set, so no password is saved; commands will need that variable\n",
            stderr);
        return store(c, f, BYTES("sasl.password"), BYTES_NULL);
    }
    CLI_TRY(password_read(c, "Password", &password));
    return store(c, f, BYTES("sasl.password"), password);
}

/* Applies the options to the profile that the argument names. */
static int take_settings(struct cli *c, struct profile_file *f)
{
    bool only_connection =
        c->value_count == cli_has(c, CLI_OPT_BOOTSTRAP) + cli_has(c, CLI_OPT_TIMEOUT);

    CLI_TRY(take_connection(c, f));
    if (only_connection) {
        return CLI_OK;
    }
    CLI_TRY(take_files(c, f));
    CLI_TRY(take_keys(c, f));
    CLI_TRY(profile_read(c, f, c->arguments[0]));
    CLI_TRY(take_security(c, f));
    c->settings = NULL;
    CLI_TRY(profile_read(c, f, c->arguments[0]));
    if (client_settings_get(c, "bootstrap.servers").at == NULL) {
        return cli_fail(c, CLI_USAGE, "name the profile's brokers with -b HOST:PORT");
    }
    return client_settings_secure(c); /* detects wrong paths and passwords before saving */
}

static int save_as_current(struct cli *c, struct profile_file *f)
{
    static const char *const overrides[] = {"WEIR_BOOTSTRAP", "WEIR_COMMAND_CONFIG",
                                            "WEIR_PROFILE"};
    struct bytes name = c->arguments[0];

    CLI_TRY(set(c, f, BYTES(""), PROFILE_CURRENT, name));
    CLI_TRY(profiles_save(c, f));
    (void)fprintf(stderr, "the current profile is now %.*s\n", BYTES_ARG(name));
    for (size_t i = 0; i < COUNT_OF(overrides); i++) {
        if (getenv(overrides[i]) != NULL) {
            cli_note(c, "warning: %s is set and takes precedence", overrides[i]);
        }
    }
    return CLI_OK;
}

static int load_named(struct cli *c, struct profile_file *f)
{
    CLI_TRY(profiles_load(c, f));
    return profiles_require(c, f, c->arguments[0]);
}

int command_profile_create(struct cli *c)
{
    struct bytes name = c->arguments[0];
    struct profile_file f;

    if (!profile_name_ok(name)) {
        return cli_fail(c, CLI_USAGE,
                        "a profile name consists of letters, digits, '.', '_' and '-'");
    }
    if (!cli_has(c, CLI_OPT_BOOTSTRAP) && !cli_has(c, CLI_OPT_COMMAND_CONFIG)) {
        return cli_fail(c, CLI_USAGE, "name the profile's brokers with -b HOST:PORT");
    }
    CLI_TRY(profiles_load(c, &f));
    if (profile_file_has(&f, name)) {
        return cli_fail(c, CLI_REFUSED,
                        "profile %.*s already exists; change it with 'weir profile set'",
                        BYTES_ARG(name));
    }
    CLI_TRY(take_settings(c, &f));
    return save_as_current(c, &f);
}

int command_profile_set(struct cli *c)
{
    struct profile_file f;

    if (c->value_count == 0) {
        return cli_fail(c, CLI_USAGE, "nothing to change: see 'weir help profile set'");
    }
    CLI_TRY(load_named(c, &f));
    CLI_TRY(take_settings(c, &f));
    return profiles_save(c, &f);
}

int command_profile_use(struct cli *c)
{
    struct profile_file f;

    CLI_TRY(load_named(c, &f));
    return save_as_current(c, &f);
}

int command_profile_clear(struct cli *c)
{
    struct profile_file f;

    CLI_TRY(profiles_load(c, &f));
    if (current_of(&f).at == NULL) {
        return CLI_OK;
    }
    profile_file_remove(&f, BYTES(""), PROFILE_CURRENT);
    return profiles_save(c, &f);
}

int command_profile_delete(struct cli *c)
{
    struct profile_file f;

    CLI_TRY(load_named(c, &f));
    bool was_current = bytes_equal(current_of(&f), c->arguments[0]);
    if (was_current) {
        profile_file_remove(&f, BYTES(""), PROFILE_CURRENT);
    }
    profile_file_remove(&f, c->arguments[0], BYTES_NULL);
    CLI_TRY(profiles_save(c, &f));
    if (was_current) {
        (void)fputs("no profile is current now; commands connect to localhost:9092\n", stderr);
    }
    return CLI_OK;
}

int command_profile_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"PROFILE", "profile", CLI_TEXT},
                                                {"CURRENT", "current", CLI_BOOLEAN},
                                                {"BROKERS", "bootstrap_servers", CLI_TEXT},
                                                {"TIMEOUT", "request_timeout_ms", CLI_DURATION}};
    struct profile_file f;

    CLI_TRY(profiles_load(c, &f));
    if (current_of(&f).len > 0 && !profile_file_has(&f, current_of(&f))) {
        cli_note(c,
                 "warning: the current profile '%.*s' does not exist; choose one with 'weir "
                 "profile use'",
                 BYTES_ARG(current_of(&f)));
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (const struct profile_line *l = f.first; l != NULL; l = l->next) {
        int64_t ms;
        if (!l->is_heading) {
            continue;
        }
        cli_cell(t, l->profile);
        cli_cell(t, bytes_equal(l->profile, current_of(&f)) ? BYTES("true") : BYTES("false"));
        cli_cell(t, profile_file_get(&f, l->profile, PROFILE_BOOTSTRAP));
        if (bytes_to_i64(profile_file_get(&f, l->profile, PROFILE_TIMEOUT), &ms) == OK) {
            cli_cell_number(t, ms);
        } else {
            cli_cell_none(t);
        }
    }
    return cli_table_end(t);
}

static void add_setting(struct cli_table *t, struct bytes name, struct bytes value,
                        struct bytes source)
{
    bool is_shown =
        value.len == 0 || names_properties(name) || client_setting_may_be_shown(name, value);

    cli_cell(t, name);
    cli_cell(t, is_shown ? value : BYTES("(hidden)"));
    cli_cell(t, source);
}

static bool has_own(const struct profile_file *f, struct bytes profile, struct bytes name)
{
    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        if (bytes_equal(l->profile, profile) && bytes_equal(client_setting_name(l->key), name)) {
            return true;
        }
    }
    return false;
}

/* A profile that cannot be used is shown too, so that its mistake can be found. */
static int print_profile(struct cli *c, const struct profile_file *f, struct bytes name)
{
    static const struct cli_column columns[] = {{"SETTING", "name", CLI_TEXT},
                                                {"VALUE", "value", CLI_TEXT},
                                                {"SOURCE", "source", CLI_TEXT}};
    struct bytes file = profile_file_get(f, name, PROFILE_COMMAND_CONFIG);
    struct bytes source = arena_format(c->arena, "profile %.*s", BYTES_ARG(name));
    int exit = profile_read_properties(c, f, name);
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (const struct profile_line *l = f->first; l != NULL; l = l->next) {
        if (l->key.len > 0 && bytes_equal(l->profile, name)) {
            add_setting(t, l->key, l->value, source);
        }
    }
    for (const struct client_setting *s = c->settings; s != NULL; s = s->next) {
        if (client_setting_is_in_force(c, s) && !has_own(f, name, s->name)) {
            add_setting(t, s->name, s->value, file);
        }
    }
    return cli_table_end_partly(t, 1, exit != CLI_OK, exit);
}

int command_profile_show(struct cli *c)
{
    const char *variable = getenv("WEIR_PROFILE");
    struct profile_file f;

    CLI_TRY(profiles_load(c, &f));
    struct bytes name = c->argument_count > 0                  ? c->arguments[0]
                        : variable != NULL && variable[0] != 0 ? bytes_of(variable)
                                                               : current_of(&f);
    if (c->argument_count == 0 && name.len == 0) {
        return cli_fail(c, CLI_NOT_FOUND,
                        "no profile is current; 'weir profile list' shows the existing ones");
    }
    CLI_TRY(profiles_require(c, &f, name));
    return print_profile(c, &f, name);
}

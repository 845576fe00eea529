/* tools/commands/cmd_profile.c: `weir profile`: creates, changes, lists, selects and deletes connection profiles.
 *
 * FORMAT   tools/cli/profile_file.h. These commands never connect to a broker.
 */
#include "tools/cli/cli_internal.h"

#include "tools/cli/profile.h"

#include <stdio.h>
#include <stdlib.h>

enum { MS_PER_SECOND = 1000, TIMEOUT_SECONDS_MAX = 1000000 };

static struct bytes current_of(const struct profile_file *f)
{
    return profile_file_get(f, BYTES(""), PROFILE_CURRENT);
}

static int set(struct cli *c, struct profile_file *f, struct bytes profile, struct bytes key,
               struct bytes value)
{
    enum err e = profile_file_set(f, profile, key, value);

    return e == OK ? CLI_OK : cli_fail_err(c, e, "profile");
}

/* Stores -b and --timeout in the profile that the argument names. */
static int take_settings(struct cli *c, struct profile_file *f)
{
    struct bytes bootstrap = cli_value(c, CLI_OPT_BOOTSTRAP);
    int64_t seconds;
    int exit = cli_number(c, CLI_OPT_TIMEOUT, 1, &seconds) ? CLI_OK : CLI_USAGE;

    if (exit == CLI_OK && (seconds < 1 || seconds > TIMEOUT_SECONDS_MAX)) {
        return cli_fail(c, CLI_USAGE, "--timeout: expected 1 to %d seconds", TIMEOUT_SECONDS_MAX);
    }
    if (exit == CLI_OK && bootstrap.at != NULL) {
        enum err e = client_check_bootstrap(bootstrap);
        exit = e == OK ? set(c, f, c->arguments[0], PROFILE_BOOTSTRAP, bootstrap)
                       : cli_fail(c, CLI_USAGE, "-b: %s", err_reason());
    }
    if (exit == CLI_OK && cli_has(c, CLI_OPT_TIMEOUT)) {
        exit = set(c, f, c->arguments[0], PROFILE_TIMEOUT,
                   arena_format(c->arena, "%" PRId64, seconds * MS_PER_SECOND));
    }
    return exit;
}

static int save_as_current(struct cli *c, struct profile_file *f)
{
    static const char *const overrides[] = {"WEIR_BOOTSTRAP", "WEIR_PROFILE"};
    struct bytes name = c->arguments[0];
    int exit = set(c, f, BYTES(""), PROFILE_CURRENT, name);

    exit = exit == CLI_OK ? profiles_save(c, f) : exit;
    if (exit != CLI_OK) {
        return exit;
    }
    (void)fprintf(stderr, "the current profile is now %.*s\n", BYTES_ARG(name));
    for (size_t i = 0; i < COUNT_OF(overrides); i++) {
        if (getenv(overrides[i]) != NULL) {
            (void)cli_fail(c, CLI_OK, "warning: %s is set and takes precedence", overrides[i]);
        }
    }
    return CLI_OK;
}

static int load_named(struct cli *c, struct profile_file *f)
{
    int exit = profiles_load(c, f);

    return exit == CLI_OK ? profiles_require(c, f, c->arguments[0]) : exit;
}

int command_profile_create(struct cli *c)
{
    struct bytes name = c->arguments[0];
    struct profile_file f;

    if (!profile_name_ok(name)) {
        return cli_fail(c, CLI_USAGE,
                        "a profile name consists of letters, digits, '.', '_' and '-'");
    }
    if (!cli_has(c, CLI_OPT_BOOTSTRAP)) {
        return cli_fail(c, CLI_USAGE, "name the profile's brokers with -b HOST:PORT");
    }
    int exit = profiles_load(c, &f);
    if (exit == CLI_OK && profile_file_has(&f, name)) {
        return cli_fail(c, CLI_REFUSED,
                        "profile %.*s already exists; change it with 'weir profile set'",
                        BYTES_ARG(name));
    }
    exit = exit == CLI_OK ? take_settings(c, &f) : exit;
    return exit == CLI_OK ? save_as_current(c, &f) : exit;
}

int command_profile_set(struct cli *c)
{
    struct profile_file f;

    if (!cli_has(c, CLI_OPT_BOOTSTRAP) && !cli_has(c, CLI_OPT_TIMEOUT)) {
        return cli_fail(c, CLI_USAGE, "nothing to change: use -b or --timeout");
    }
    int exit = load_named(c, &f);
    exit = exit == CLI_OK ? take_settings(c, &f) : exit;
    return exit == CLI_OK ? profiles_save(c, &f) : exit;
}

int command_profile_use(struct cli *c)
{
    struct profile_file f;
    int exit = load_named(c, &f);

    return exit == CLI_OK ? save_as_current(c, &f) : exit;
}

int command_profile_clear(struct cli *c)
{
    struct profile_file f;
    int exit = profiles_load(c, &f);

    if (exit != CLI_OK || current_of(&f).at == NULL) {
        return exit;
    }
    profile_file_remove(&f, BYTES(""), PROFILE_CURRENT);
    return profiles_save(c, &f);
}

int command_profile_delete(struct cli *c)
{
    struct profile_file f;
    int exit = load_named(c, &f);

    if (exit != CLI_OK) {
        return exit;
    }
    bool was_current = bytes_equal(current_of(&f), c->arguments[0]);
    if (was_current) {
        profile_file_remove(&f, BYTES(""), PROFILE_CURRENT);
    }
    profile_file_remove(&f, c->arguments[0], BYTES_NULL);
    exit = profiles_save(c, &f);
    if (exit == CLI_OK && was_current) {
        (void)fputs("no profile is current now; commands connect to localhost:9092\n", stderr);
    }
    return exit;
}

int command_profile_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"PROFILE", "profile", CLI_TEXT},
                                                {"CURRENT", "current", CLI_BOOLEAN},
                                                {"BROKERS", "bootstrap_servers", CLI_TEXT},
                                                {"TIMEOUT", "request_timeout_ms", CLI_DURATION}};
    struct profile_file f;
    int exit = profiles_load(c, &f);

    if (exit != CLI_OK) {
        return exit;
    }
    if (current_of(&f).len > 0 && !profile_file_has(&f, current_of(&f))) {
        (void)cli_fail(c, CLI_OK,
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

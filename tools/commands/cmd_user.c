/* tools/commands/cmd_user.c: `weir user list`, `create`, `password` and `delete`, for SCRAM users.
 *
 * A password is read from the terminal or from standard input, and only its salted hash is sent. Each mechanism gets a request of
 * its own, because Kafka refuses two changes for one user in one request.
 */
#include "tools/cli/cli_internal.h"

#include "protocol/sasl/scram.h"
#include "schema/alter_user_scram_credentials.h"
#include "schema/delete_access_keys.h"
#include "schema/describe_access_keys.h"
#include "schema/describe_user_scram_credentials.h"
#include "tools/cli/cli_pattern.h"
#include "tools/cli/password.h"

enum { SCRAM_COUNT = 2 };

static const enum sasl_mechanism mechanisms[SCRAM_COUNT] = {SASL_SCRAM_SHA_256, SASL_SCRAM_SHA_512};

/* A user, with the iteration count of each mechanism. A count is 0 if the user has no such credential, or if the mechanism is not
 * selected. */
struct user {
    struct bytes name;
    int32_t iterations[SCRAM_COUNT];
};

static bool has_any(const struct user *u)
{
    return u->iterations[0] > 0 || u->iterations[1] > 0;
}

static struct user user_of(const struct describe_user_scram_credentials_response_result *r)
{
    struct user u = {.name = r->user};

    for (int32_t i = 0; i < r->credential_infos.len; i++) {
        for (int k = 0; k < SCRAM_COUNT; k++) {
            if (r->credential_infos.at[i].mechanism == scram_type(mechanisms[k])) {
                u.iterations[k] = r->credential_infos.at[i].iterations;
            }
        }
    }
    return u;
}

/* ---- requests ---- */

/* A null name describes all users. */
static int describe(struct cli *c, struct bytes name,
                    struct describe_user_scram_credentials_response *rs)
{
    struct describe_user_scram_credentials_request_user one = {.name = name};
    const struct describe_user_scram_credentials_request rq = {
        .users = {&one, name.at == NULL ? -1 : 1}};

    CLI_TRY(cli_call(c, API_DESCRIBE_USER_SCRAM_CREDENTIALS, &rq, rs, "list users"));
    return cli_check_kafka(c, BYTES("list users"), rs->error_code, rs->error_message);
}

/* Loads the user's credentials. A user that does not exist is returned without credentials, and is not an error. */
static int load(struct cli *c, struct bytes name, struct user *out)
{
    struct describe_user_scram_credentials_response rs = {0};

    CLI_TRY(describe(c, name, &rs));
    *out = rs.results.len == 1 ? user_of(&rs.results.at[0]) : (struct user){0};
    out->name = name;
    return CLI_OK;
}

static int alter(struct cli *c, struct bytes name,
                 const struct alter_user_scram_credentials_request *rq)
{
    struct alter_user_scram_credentials_response rs = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ALTER_USER_SCRAM_CREDENTIALS,
                               .request = rq,
                               .response = &rs};
    enum err e = client_do(c->client, &call, c->arena);

    if (e == OK && rs.results.len != 1) {
        e = fail(ERR_MALFORMED, "the response has no result for the user");
    }
    CLI_TRY(cli_check(c, e, "change a user"));
    return cli_check_kafka(c, name, rs.results.at[0].error_code, rs.results.at[0].error_message);
}

static int store(struct cli *c, const struct user *u, int k, struct bytes password)
{
    struct alter_user_scram_credentials_request_upsertion upsertion = {
        .name = u->name,
        .mechanism = scram_type(mechanisms[k]),
        .iterations = u->iterations[k],
        .salt = scram_random(c->env, c->arena)};
    struct crypto_digest salted;

    CLI_TRY(cli_check(c,
                      crypto_pbkdf2(scram_hash(mechanisms[k]), password, upsertion.salt,
                                    upsertion.iterations, &salted),
                      "hash the password"));
    upsertion.salted_password = crypto_digest_view(&salted);
    return alter(c, u->name,
                 &(struct alter_user_scram_credentials_request){.upsertions = {&upsertion, 1}});
}

/* ---- options and output ---- */

/* *iterations is 0 without --iterations. */
static int read_options(const struct cli *c, bool selected[SCRAM_COUNT], int64_t *iterations)
{
    struct bytes name;

    for (int n = 0; cli_value_at(c, CLI_OPT_MECHANISM, n, &name); n++) {
        if (!sasl_is_scram(sasl_mechanism_find(name))) {
            return cli_fail(c, CLI_USAGE, "--mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512");
        }
        selected[sasl_mechanism_find(name) == mechanisms[1]] = true;
    }
    if (!cli_number(c, CLI_OPT_ITERATIONS, 0, iterations)) {
        return CLI_USAGE;
    }
    if (cli_has(c, CLI_OPT_ITERATIONS) &&
        (*iterations < SCRAM_ITERATIONS_MIN || *iterations > SCRAM_ITERATIONS_MAX)) {
        return cli_fail(c, CLI_USAGE, "--iterations must be between %d and %d",
                        SCRAM_ITERATIONS_MIN, SCRAM_ITERATIONS_MAX);
    }
    return CLI_OK;
}

static struct cli_table *table_begin(struct cli *c)
{
    static const struct cli_column columns[] = {{"USER", "user", CLI_TEXT},
                                                {"MECHANISMS", "mechanisms", CLI_TEXT},
                                                {"ITERATIONS", "iterations", CLI_NUMBERS}};

    return cli_table_begin(c, columns, COUNT_OF(columns));
}

static void add_row(struct cli *c, struct cli_table *t, const struct user *u)
{
    int first = u->iterations[0] > 0 ? 0 : 1;
    bool both = u->iterations[0] > 0 && u->iterations[1] > 0;

    cli_cell(t, u->name);
    cli_cell(t, arena_format(c->arena, "%s%s%s", sasl_mechanism_name(mechanisms[first]),
                             both ? "," : "", both ? sasl_mechanism_name(mechanisms[1]) : ""));
    cli_cell(t, both ? arena_format(c->arena, "%d,%d", u->iterations[0], u->iterations[1])
                     : arena_format(c->arena, "%d", u->iterations[first]));
}

static int fail_missing(struct cli *c, struct bytes name)
{
    return cli_fail(c, CLI_NOT_FOUND, "%.*s: no such SCRAM credential; see 'weir user list'",
                    BYTES_ARG(cli_plain(c->arena, name)));
}

/* ---- commands ---- */

int command_user_list(struct cli *c)
{
    struct describe_user_scram_credentials_response rs = {0};

    CLI_TRY(cli_connect(c));
    CLI_TRY(describe(c, BYTES_NULL, &rs));
    struct cli_table *t = table_begin(c);
    for (int32_t i = 0; i < rs.results.len; i++) {
        struct user u = user_of(&rs.results.at[i]);

        if (cli_arguments_match(c, u.name) && has_any(&u)) {
            add_row(c, t, &u);
        }
    }
    return cli_table_end(t);
}

static int read_new_password(struct cli *c, struct bytes *out)
{
    struct bytes again = BYTES_NULL;

    CLI_TRY(password_read(c, "New password", out));
    if (!c->terminal_in) {
        return CLI_OK;
    }
    CLI_TRY(password_read(c, "New password again", &again));
    return bytes_equal(*out, again)
               ? CLI_OK
               : cli_fail(c, CLI_USAGE, "the passwords differ; nothing was changed");
}

static int set_password(struct cli *c, bool creates)
{
    bool selected[SCRAM_COUNT] = {false};
    struct bytes password = BYTES_NULL;
    struct user u = {0};
    int64_t iterations = 0;

    CLI_TRY(read_options(c, selected, &iterations));
    CLI_TRY(cli_connect(c));
    CLI_TRY(load(c, c->arguments[0], &u));
    if (!creates && !has_any(&u)) {
        return fail_missing(c, u.name);
    }
    bool exists = creates && has_any(&u);
    if (exists && !cli_has(c, CLI_OPT_IF_NOT_EXISTS)) {
        return cli_fail(c, CLI_REFUSED, "%.*s exists already; change it with 'weir user password'",
                        BYTES_ARG(cli_plain(c->arena, u.name)));
    }
    CLI_TRY(exists ? CLI_OK : read_new_password(c, &password));
    /* Every credential that the user has is replaced, so that the old password stops working. */
    for (int k = 0; k < SCRAM_COUNT && !exists; k++) {
        if (selected[k] || u.iterations[k] > 0 || (creates && !cli_has(c, CLI_OPT_MECHANISM))) {
            u.iterations[k] =
                iterations > 0 ? (int32_t)iterations : MAX(u.iterations[k], SCRAM_ITERATIONS_MIN);
            CLI_TRY(store(c, &u, k, password));
        }
    }
    struct cli_table *t = table_begin(c);
    add_row(c, t, &u);
    return cli_table_end(t);
}

int command_user_create(struct cli *c)
{
    return set_password(c, true);
}

int command_user_password(struct cli *c)
{
    return set_password(c, false);
}

enum { ACCESS_KEYS_FEATURE_LEVEL = 4 };

/* Checks whether the user has access keys. A broker that does not support them closes the connection, which counts as no keys. */
static int find_keys(struct cli *c, struct bytes name, bool *has_some)
{
    const struct describe_access_keys_request rq = {0};
    struct describe_access_keys_response rs = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_ACCESS_KEYS,
                               .request = &rq,
                               .response = &rs};
    enum err e = client_do(c->client, &call, c->arena);

    if (e != OK) {
        return client_was_dropped_below(c->client, ACCESS_KEYS_FEATURE_LEVEL)
                   ? CLI_OK
                   : cli_fail_err(c, e, "list access keys");
    }
    for (int32_t i = 0; i < rs.keys.len; i++) {
        *has_some = *has_some || bytes_equal(rs.keys.at[i].user, name);
    }
    return cli_check_kafka(c, name, rs.error_code, BYTES_NULL);
}

/* Revokes the access keys of a user without SCRAM credentials. For other users, deleting the last credential revokes the keys. */
static int revoke_keys(struct cli *c, struct bytes name, bool *had_some)
{
    const struct delete_access_keys_request rq = {.user = name};
    struct delete_access_keys_response rs = {0};

    CLI_TRY(find_keys(c, name, had_some));
    if (!*had_some) {
        return CLI_OK;
    }

    CLI_TRY(cli_call(c, API_DELETE_ACCESS_KEYS, &rq, &rs, "revoke access keys"));
    if (rs.error_code != KAFKA_NONE && rs.error_code != KAFKA_RESOURCE_NOT_FOUND) {
        return cli_fail_kafka(c, name, rs.error_code, rs.error_message);
    }
    cli_note(c, "%.*s has no SCRAM credential; its access keys are revoked", BYTES_ARG(name));
    return CLI_OK;
}

/* Deletes the selected credentials of one user. On return, `u` lists those that were deleted. */
static int delete_one(struct cli *c, const bool selected[SCRAM_COUNT], struct user *u)
{
    bool had_keys = false;

    CLI_TRY(load(c, u->name, u));
    if (!has_any(u) && !cli_has(c, CLI_OPT_MECHANISM)) {
        CLI_TRY(revoke_keys(c, u->name, &had_keys));
    }
    for (int k = 0; k < SCRAM_COUNT; k++) {
        struct alter_user_scram_credentials_request_deletion deletion = {
            .name = u->name, .mechanism = scram_type(mechanisms[k])};

        u->iterations[k] = selected[k] || !cli_has(c, CLI_OPT_MECHANISM) ? u->iterations[k] : 0;
        if (u->iterations[k] > 0) {
            CLI_TRY(
                alter(c, u->name,
                      &(struct alter_user_scram_credentials_request){.deletions = {&deletion, 1}}));
        }
    }
    return has_any(u) || had_keys || cli_has(c, CLI_OPT_IF_EXISTS) ? CLI_OK
                                                                   : fail_missing(c, u->name);
}

int command_user_delete(struct cli *c)
{
    bool selected[SCRAM_COUNT] = {false};
    int64_t unused = 0;
    int exit = CLI_OK, failed = 0;

    CLI_TRY(read_options(c, selected, &unused));
    CLI_TRY(cli_connect(c));
    struct bytes who = c->argument_count == 1
                           ? cli_plain(c->arena, c->arguments[0])
                           : arena_format(c->arena, "%d users", c->argument_count);
    CLI_TRY(
        cli_confirm(c, cli_cstr(c->arena, arena_format(c->arena, "Delete the credentials of %.*s",
                                                       BYTES_ARG(who)))));
    struct cli_table *t = table_begin(c);
    for (int i = 0; i < c->argument_count; i++) {
        struct user u = {.name = c->arguments[i]};
        int result = delete_one(c, selected, &u);

        if (result != CLI_OK) {
            exit = result;
            failed++;
        } else if (has_any(&u)) {
            add_row(c, t, &u);
        }
    }
    return cli_table_end_partly(t, c->argument_count - failed, failed, exit);
}

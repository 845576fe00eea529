/* tools/commands/cmd_user_key.c: `weir user key create`, `list` and `delete`, for the access keys of SQS and SNS clients.
 *
 * The command generates the key, so no broker ever sends a secret, and a request can be repeated after a change of controller.
 */
#include "tools/cli/cli_internal.h"

#include "base/base64.h"
#include "base/crypto.h"
#include "schema/create_access_key.h"
#include "schema/delete_access_keys.h"
#include "schema/describe_access_keys.h"
#include "tools/cli/cli_pattern.h"

#define KEY_ID_PREFIX "WEIR"
#define USER_PREFIX   "User:"

/* Amazon's lengths, which some tools check. The secret is base64 of 30 bytes. */
enum { KEY_ID_BYTES = 20, SECRET_RANDOM_BYTES = 30 };

static int send_request(struct cli *c, struct client_call *call, const char *doing)
{
    enum err e = client_do(c->client, call, c->arena);

    if (e != OK && client_was_dropped(c->client)) {
        return cli_fail(c, CLI_REFUSED,
                        "%s: the broker closed the connection; it may not support access keys",
                        doing);
    }
    return cli_check(c, e, doing);
}

static struct bytes user_name(struct bytes argument)
{
    return bytes_starts_with(argument, BYTES(USER_PREFIX))
               ? bytes_slice(argument, strlen(USER_PREFIX), argument.len)
               : argument;
}

/* ---- create ---- */

static struct bytes new_key_id(struct cli *c)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    const size_t prefix = strlen(KEY_ID_PREFIX);
    uint8_t id[KEY_ID_BYTES];

    crypto_random(c->env, id, sizeof(id));
    for (size_t i = 0; i < sizeof(id); i++) {
        id[i] = (uint8_t)(i < prefix ? KEY_ID_PREFIX[i] : letters[id[i] % (sizeof(letters) - 1)]);
    }
    return arena_copy(c->arena, (struct bytes){id, sizeof(id)});
}

static int create_key(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"KEY-ID", "key_id", CLI_TEXT}, {"USER", "user", CLI_TEXT}, {"SECRET", "secret", CLI_TEXT}};
    uint8_t random[SECRET_RANDOM_BYTES];

    crypto_random(c->env, random, sizeof(random));
    const struct create_access_key_request rq = {
        .user = user_name(c->arguments[1]),
        .key_id = new_key_id(c),
        .secret = base64_encode(c->arena, (struct bytes){random, sizeof(random)})};
    struct create_access_key_response rs = {0};
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_CREATE_ACCESS_KEY, .request = &rq, .response = &rs};

    CLI_TRY(c->arena->exhausted ? cli_no_memory(c)
                                : send_request(c, &call, "create an access key"));
    CLI_TRY(cli_check_kafka(c, rq.user, rs.error_code, rs.error_message));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    cli_cell(t, rq.key_id);
    cli_cell(t, rq.user);
    cli_cell(t, rq.secret);
    int exit = cli_table_end(t);
    if (c->format == CLI_TABLE) {
        cli_note(c, "store the secret now; it cannot be shown again");
    }
    return exit;
}

/* ---- list ---- */

static bool is_selected(struct cli *c, struct bytes user)
{
    for (int i = 1; i < c->argument_count; i++) {
        if (cli_glob_matches(c->arena, user_name(c->arguments[i]), user)) {
            return true;
        }
    }
    return c->argument_count == 1;
}

static int list_keys(struct cli *c)
{
    static const struct cli_column columns[] = {{"KEY-ID", "key_id", CLI_TEXT},
                                                {"USER", "user", CLI_TEXT},
                                                {"CREATED", "created", CLI_TIME}};
    const struct describe_access_keys_request rq = {0};
    struct describe_access_keys_response rs = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DESCRIBE_ACCESS_KEYS,
                               .request = &rq,
                               .response = &rs};

    CLI_TRY(send_request(c, &call, "list access keys"));
    CLI_TRY(cli_check_kafka(c, BYTES("list access keys"), rs.error_code, BYTES_NULL));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < rs.keys.len; i++) {
        if (is_selected(c, rs.keys.at[i].user)) {
            cli_cell(t, rs.keys.at[i].key_id);
            cli_cell(t, rs.keys.at[i].user);
            cli_cell_number(t, rs.keys.at[i].created_ms);
        }
    }
    return cli_table_end(t);
}

/* ---- delete ---- */

static int delete_key(struct cli *c, struct cli_table *t, struct bytes key_id)
{
    const struct delete_access_keys_request rq = {.key_id = key_id};
    struct delete_access_keys_response rs = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_DELETE_ACCESS_KEYS,
                               .request = &rq,
                               .response = &rs};

    CLI_TRY(send_request(c, &call, "delete an access key"));
    if (rs.error_code == KAFKA_RESOURCE_NOT_FOUND) {
        return cli_has(c, CLI_OPT_IF_EXISTS)
                   ? CLI_OK
                   : cli_fail(c, CLI_NOT_FOUND, "%.*s: %.*s\n  see 'weir user key list'",
                              BYTES_ARG(key_id), BYTES_ARG(rs.error_message));
    }
    CLI_TRY(cli_check_kafka(c, key_id, rs.error_code, rs.error_message));
    cli_cell(t, key_id);
    cli_cell(t, rs.user);
    return CLI_OK;
}

static int delete_keys(struct cli *c)
{
    static const struct cli_column columns[] = {{"KEY-ID", "key_id", CLI_TEXT},
                                                {"USER", "user", CLI_TEXT}};
    CLI_TRY(cli_confirm(c, c->argument_count == 2 ? "Revoke the access key"
                                                  : "Revoke the access keys"));
    int exit = CLI_OK, failed = 0;

    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int i = 1; i < c->argument_count; i++) {
        int result = delete_key(c, t, c->arguments[i]);

        exit = result != CLI_OK ? result : exit;
        failed += result != CLI_OK;
    }
    return cli_table_end_partly(t, c->argument_count - 1 - failed, failed, exit);
}

int command_user_key(struct cli *c)
{
    static const struct {
        const char *name, *alias;
        int least, most; /* the allowed number of arguments, including the action */
        int (*run)(struct cli *c);
    } actions[] = {{"create", "create", 2, 2, create_key},
                   {"list", "ls", 1, CLI_ARGUMENTS_MAX, list_keys},
                   {"delete", "rm", 2, CLI_ARGUMENTS_MAX, delete_keys}};

    for (size_t i = 0; i < COUNT_OF(actions); i++) {
        if ((bytes_equal(c->arguments[0], bytes_of(actions[i].name)) ||
             bytes_equal(c->arguments[0], bytes_of(actions[i].alias))) &&
            c->argument_count >= actions[i].least && c->argument_count <= actions[i].most) {
            CLI_TRY(cli_connect(c));
            return actions[i].run(c);
        }
    }
    return cli_fail(c, CLI_USAGE, "usage: weir user key %s\n  for example: %s",
                    c->command->arguments, c->command->examples[0]);
}

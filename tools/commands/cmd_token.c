/* tools/commands/cmd_token.c: `weir token create`, `list`, `renew` and `expire`, for delegation tokens.
 *
 * Only `create` prints a token's HMAC. The protocol identifies a token by its HMAC, which is a password; so these commands take
 * the token's id and look up the HMAC on the broker.
 */
#include "tools/cli/cli_internal.h"

#include "base/base64.h"
#include "schema/create_delegation_token.h"
#include "schema/describe_delegation_token.h"
#include "schema/expire_delegation_token.h"
#include "schema/renew_delegation_token.h"

enum { OWNER_FROM_VERSION = 3 };

#define USER_TYPE BYTES("User")

static const struct cli_column columns[] = {
    {"TOKEN", "token_id", CLI_TEXT},         {"OWNER", "owner", CLI_TEXT},
    {"RENEWERS", "renewers", CLI_TEXT},      {"EXPIRES", "expires_ms", CLI_TIME},
    {"RENEWABLE UNTIL", "max_ms", CLI_TIME}, {"HMAC", "hmac", CLI_TEXT}};

/* "alice" and "User:alice" name the same user. */
static struct bytes user_name(struct bytes text)
{
    return bytes_starts_with(text, BYTES("User:")) ? bytes_slice(text, strlen("User:"), text.len)
                                                   : text;
}

/* Sends the call. `error` points to the error field of the call's response. */
static int send_request(struct cli *c, struct client_call call, const enum kafka_error *error,
                        const char *doing)
{
    call.broker = CLIENT_ANY_BROKER;
    CLI_TRY(cli_send(c, &call, doing));
    if (call.was_repeated && call.api == API_CREATE_DELEGATION_TOKEN) {
        cli_note(c,
                 "warning: the controller changed during the request, so a second token may "
                 "have been created\n"
                 "  find it with 'weir token list', and remove it with 'weir token expire'");
    }
    const char *advice = *error == KAFKA_DELEGATION_TOKEN_AUTH_DISABLED
                             ? "set delegation.token.secret.key on all nodes"
                         : *error == KAFKA_DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
                             ? "log in with SASL or a client certificate, and not with a token"
                             : NULL;
    return *error == KAFKA_NONE ? CLI_OK
                                : cli_fail_kafka(c, bytes_of(doing), *error, bytes_of(advice));
}

static void add_row(struct cli *c, struct cli_table *t,
                    const struct describe_delegation_token_response_token *token)
{
    struct bytes renewers = BYTES("");

    for (int32_t i = 0; i < token->renewers.len && renewers.at != NULL; i++) {
        renewers = arena_format(c->arena, "%.*s%s%.*s", BYTES_ARG(renewers), i > 0 ? "," : "",
                                BYTES_ARG(token->renewers.at[i].principal_name));
    }
    cli_cell(t, token->token_id);
    cli_cell(t, token->principal_name);
    if (renewers.len > 0) {
        cli_cell(t, renewers);
    } else {
        cli_cell_none(t);
    }
    cli_cell_number(t, token->expiry_timestamp);
    cli_cell_number(t, token->max_timestamp);
}

static int describe(struct cli *c, struct describe_delegation_token_response *rs)
{
    struct describe_delegation_token_request_owner owner = {
        .principal_type = USER_TYPE, .principal_name = user_name(cli_value(c, CLI_OPT_OWNER))};
    const struct describe_delegation_token_request rq = {
        .owners = {&owner, cli_has(c, CLI_OPT_OWNER) ? 1 : -1}};

    CLI_TRY(cli_connect(c));
    return send_request(
        c,
        (struct client_call){.api = API_DESCRIBE_DELEGATION_TOKEN, .request = &rq, .response = rs},
        &rs->error_code, "list tokens");
}

int command_token_list(struct cli *c)
{
    struct describe_delegation_token_response rs = {0};
    struct bytes owner = user_name(cli_value(c, CLI_OPT_OWNER));

    CLI_TRY(describe(c, &rs));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns) - 1);
    for (int32_t i = 0; i < rs.tokens.len; i++) {
        if (owner.at == NULL || bytes_equal(owner, rs.tokens.at[i].principal_name)) {
            add_row(c, t, &rs.tokens.at[i]);
        }
    }
    return cli_table_end(t);
}

int command_token_create(struct cli *c)
{
    struct create_delegation_token_request rq;
    struct create_delegation_token_response rs = {0};
    struct describe_delegation_token_response_token token = {0};
    struct bytes name;
    int count = 0;

    create_delegation_token_request_init(&rq);
    if (!cli_duration(c, CLI_OPT_LIFETIME, -1, &rq.max_lifetime_ms)) {
        return CLI_USAGE;
    }
    if (cli_has(c, CLI_OPT_OWNER)) {
        rq.owner_principal_type = USER_TYPE;
        rq.owner_principal_name = user_name(cli_value(c, CLI_OPT_OWNER));
    }
    while (cli_value_at(c, CLI_OPT_RENEWER, count, &name)) {
        count++;
    }
    rq.renewers = create_delegation_token_request_renewers_new(c->arena, count);
    token.renewers = describe_delegation_token_response_renewers_new(c->arena, rq.renewers.len);
    for (int i = 0; i < token.renewers.len && cli_value_at(c, CLI_OPT_RENEWER, i, &name); i++) {
        rq.renewers.at[i].principal_type = USER_TYPE;
        rq.renewers.at[i].principal_name = token.renewers.at[i].principal_name = user_name(name);
    }
    struct client_call call = {.api = API_CREATE_DELEGATION_TOKEN, .request = &rq, .response = &rs};
    CLI_TRY(cli_connect(c));
    if (cli_has(c, CLI_OPT_OWNER) &&
        client_version(c->client, CLIENT_ANY_BROKER, call.api) < OWNER_FROM_VERSION) {
        return cli_fail(c, CLI_REFUSED, "this broker cannot create a token for another user");
    }
    CLI_TRY(send_request(c, call, &rs.error_code, "create a token"));
    token.token_id = rs.token_id;
    token.principal_name = rs.principal_name;
    token.expiry_timestamp = rs.expiry_timestamp_ms;
    token.max_timestamp = rs.max_timestamp_ms;
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    add_row(c, t, &token);
    cli_cell(t, base64_encode(c->arena, rs.hmac));
    return cli_table_end(t);
}

static int renew(struct cli *c, struct describe_delegation_token_response_token *token, int64_t ms)
{
    const struct renew_delegation_token_request rq = {.hmac = token->hmac, .renew_period_ms = ms};
    struct renew_delegation_token_response rs = {0};
    struct client_call call = {.api = API_RENEW_DELEGATION_TOKEN, .request = &rq, .response = &rs};
    int exit = send_request(c, call, &rs.error_code, "renew the token");

    token->expiry_timestamp = rs.expiry_timestamp_ms;
    return exit;
}

static int expire(struct cli *c, struct describe_delegation_token_response_token *token, int64_t ms)
{
    const struct expire_delegation_token_request rq = {.hmac = token->hmac,
                                                       .expiry_time_period_ms = ms};
    struct expire_delegation_token_response rs = {0};
    struct client_call call = {.api = API_EXPIRE_DELEGATION_TOKEN, .request = &rq, .response = &rs};
    int exit = send_request(c, call, &rs.error_code, "expire the token");

    token->expiry_timestamp = rs.expiry_timestamp_ms;
    return exit;
}

static int change_expiry(struct cli *c,
                         int (*change)(struct cli *c,
                                       struct describe_delegation_token_response_token *token,
                                       int64_t ms))
{
    struct describe_delegation_token_response rs = {0};
    int64_t ms = -1;
    int32_t i = 0;

    if (!cli_duration(c, CLI_OPT_TTL, -1, &ms)) {
        return CLI_USAGE;
    }
    CLI_TRY(describe(c, &rs));
    while (i < rs.tokens.len && !bytes_equal(rs.tokens.at[i].token_id, c->arguments[0])) {
        i++;
    }
    if (i >= rs.tokens.len) {
        return cli_fail(c, CLI_NOT_FOUND, "no such token; see 'weir token list'");
    }
    CLI_TRY(change(c, &rs.tokens.at[i], ms));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns) - 1);
    add_row(c, t, &rs.tokens.at[i]);
    return cli_table_end(t);
}

int command_token_renew(struct cli *c)
{
    return change_expiry(c, renew);
}

int command_token_expire(struct cli *c)
{
    return change_expiry(c, expire);
}

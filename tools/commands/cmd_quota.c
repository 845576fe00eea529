/* tools/commands/cmd_quota.c: `weir quota list|set|unset`: the quotas of users, client ids and addresses.
 *
 * FORMAT   One row per entity and key. The default entity is shown as <default>, as Kafka's tools show it.
 * CHECKS   `set` leaves the validation of keys and values to the broker, because a newer broker may support more keys.
 */
#include "tools/cli/cli_internal.h"

#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "schema/alter_client_quotas.h"
#include "schema/describe_client_quotas.h"

#include <math.h>
#include <stdlib.h>

enum { MATCH_EXACT, MATCH_DEFAULT };

/* The quota entity types, in the order of the table's columns. */
static const struct entity_type {
    struct bytes name;
    enum cli_option named, by_default;
    const char *options;
} types[] = {
    {BYTES("user"), CLI_OPT_USER, CLI_OPT_USER_DEFAULTS, "--user and --user-defaults"},
    {BYTES("client-id"), CLI_OPT_CLIENT_ID, CLI_OPT_CLIENT_DEFAULTS,
     "--client-id and --client-defaults"},
    {BYTES("ip"), CLI_OPT_IP, CLI_OPT_IP_DEFAULTS, "--ip and --ip-defaults"},
};

struct entity {
    struct alter_client_quotas_request_entity parts[COUNT_OF(types)];
    int32_t count;
};

static int entity_of_options(const struct cli *c, struct entity *out)
{
    out->count = 0;
    for (size_t i = 0; i < COUNT_OF(types); i++) {
        struct bytes second;

        if (cli_has(c, types[i].named) && cli_has(c, types[i].by_default)) {
            return cli_fail(c, CLI_USAGE, "%s cannot be combined", types[i].options);
        }
        if (cli_value_at(c, types[i].named, 1, &second)) {
            return cli_fail(c, CLI_USAGE, "--%.*s can be given only once",
                            BYTES_ARG(types[i].name));
        }
        if (cli_has(c, types[i].named) || cli_has(c, types[i].by_default)) {
            out->parts[out->count++] = (struct alter_client_quotas_request_entity){
                .entity_type = types[i].name, .entity_name = cli_value(c, types[i].named)};
        }
    }
    return CLI_OK;
}

/* ---- list ---- */

/* Returns the entity's name for this type, or null if it has no part of this type. */
static struct bytes name_of(const struct describe_client_quotas_response_entry *entry,
                            struct bytes type)
{
    for (int32_t i = 0; i < entry->entity.len; i++) {
        struct bytes name = entry->entity.at[i].entity_name;

        if (bytes_equal(entry->entity.at[i].entity_type, type)) {
            return name.at == NULL ? BYTES("<default>") : name;
        }
    }
    return BYTES_NULL;
}

/* Whole numbers are written without an exponent. */
static struct bytes number_text(struct arena *arena, double value)
{
    const double exact_from = 1e15;

    if (!isfinite(value)) {
        return BYTES_NULL;
    }
    return value >= exact_from ? arena_format(arena, "%.0f", value)
                               : arena_format(arena, "%.15g", value);
}

static int print_quotas(struct cli *c, struct describe_client_quotas_response_entries entries)
{
    static const struct cli_column columns[] = {{"USER", "user", CLI_TEXT},
                                                {"CLIENT-ID", "client_id", CLI_TEXT},
                                                {"IP", "ip", CLI_TEXT},
                                                {"KEY", "key", CLI_TEXT},
                                                {"VALUE", "value", CLI_NUMBER}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < entries.len; i++) {
        for (int32_t k = 0; k < entries.at[i].values.len; k++) {
            for (size_t type = 0; type < COUNT_OF(types); type++) {
                cli_cell(t, name_of(&entries.at[i], types[type].name));
            }
            cli_cell(t, entries.at[i].values.at[k].key);
            cli_cell(t, number_text(c->arena, entries.at[i].values.at[k].value));
        }
    }
    return cli_table_end(t);
}

int command_quota_list(struct cli *c)
{
    struct describe_client_quotas_request_component components[COUNT_OF(types)];
    struct describe_client_quotas_request rq = {.components.at = components};
    struct describe_client_quotas_response rs;
    struct entity entity;

    CLI_TRY(entity_of_options(c, &entity));
    CLI_TRY(cli_connect(c));
    for (int32_t i = 0; i < entity.count; i++) {
        components[rq.components.len++] = (struct describe_client_quotas_request_component){
            .entity_type = entity.parts[i].entity_type,
            .match_type = entity.parts[i].entity_name.at == NULL ? MATCH_DEFAULT : MATCH_EXACT,
            .match = entity.parts[i].entity_name};
    }
    CLI_TRY(cli_call(c, API_DESCRIBE_CLIENT_QUOTAS, &rq, &rs, "cannot list the quotas"));
    CLI_TRY(cli_check_kafka(c, BYTES("quotas"), rs.error_code, rs.error_message));
    return print_quotas(c, rs.entries);
}

/* ---- set and unset ---- */

static bool has_suffix(struct bytes text, struct bytes end)
{
    return text.len > end.len && bytes_ends_with(text, end);
}

static int parse_setting(struct cli *c, struct bytes text,
                         struct alter_client_quotas_request_op *op)
{
    ptrdiff_t equals = bytes_find(text, '=');
    char *end = NULL;

    if (equals <= 0) {
        return cli_fail(c, CLI_USAGE, "%.*s: expected KEY=VALUE, such as producer_byte_rate=10MiB",
                        BYTES_ARG(text));
    }
    struct bytes value = bytes_slice(text, (size_t)equals + 1, text.len);
    op->key = bytes_slice(text, 0, (size_t)equals);
    value.len -= has_suffix(value, BYTES("/s")) ? strlen("/s") : 0;
    if (has_suffix(op->key, BYTES("_byte_rate"))) {
        value = config_without_units(config_info(CONFIG_LEADER_REPLICATION_THROTTLED_RATE), value,
                                     c->arena);
    }
    op->value = strtod(cli_cstr(c->arena, value), &end);
    if (*end != '\0' || !(op->value > 0)) {
        return cli_fail(
            c, CLI_USAGE,
            "%.*s: expected a number greater than 0. 'weir quota unset' removes a quota",
            BYTES_ARG(text));
    }
    return CLI_OK;
}

static int send_change(struct cli *c, struct alter_client_quotas_request_entry *entry)
{
    struct alter_client_quotas_request rq = {.entries = {entry, 1},
                                             .validate_only = cli_has(c, CLI_OPT_DRY_RUN)};
    struct alter_client_quotas_response rs;
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_ALTER_CLIENT_QUOTAS,
                               .request = &rq,
                               .response = &rs};
    enum err e = client_do(c->client, &call, c->arena);

    if (e == OK && rs.entries.len != 1) {
        e = fail(ERR_MALFORMED, "the response has %d results instead of one", rs.entries.len);
    }
    CLI_TRY(cli_check(c, e, "cannot change the quota"));
    return cli_check_kafka(c, BYTES("quota"), rs.entries.at[0].error_code,
                           rs.entries.at[0].error_message);
}

/* Rejects unknown keys, because the broker accepts the removal of any key, and a typo would look like success. */
static int parse_removal(struct cli *c, struct bytes key, struct alter_client_quotas_request_op *op)
{
    static const char *const keys[] = {"producer_byte_rate", "consumer_byte_rate",
                                       "request_percentage", "controller_mutation_rate",
                                       "connection_creation_rate"};

    *op = (struct alter_client_quotas_request_op){.key = key, .remove = true};
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        if (bytes_equal(key, bytes_of(keys[i]))) {
            return CLI_OK;
        }
    }
    return cli_fail(c, CLI_USAGE, "%.*s is not a quota; see 'weir help quota set'", BYTES_ARG(key));
}

static int change_quotas(struct cli *c, int (*parse)(struct cli *c, struct bytes text,
                                                     struct alter_client_quotas_request_op *op))
{
    struct alter_client_quotas_request_op ops[CLI_ARGUMENTS_MAX] = {0};
    struct entity entity;

    CLI_TRY(entity_of_options(c, &entity));
    if (entity.count == 0) {
        return cli_fail(
            c, CLI_USAGE,
            "say whose quota it is: --user, --client-id, --ip, or one of their defaults");
    }
    for (int i = 0; i < c->argument_count; i++) {
        CLI_TRY(parse(c, c->arguments[i], &ops[i]));
    }
    CLI_TRY(cli_connect(c));
    return send_change(
        c, &(struct alter_client_quotas_request_entry){.entity = {entity.parts, entity.count},
                                                       .ops = {ops, c->argument_count}});
}

int command_quota_set(struct cli *c)
{
    return change_quotas(c, parse_setting);
}

int command_quota_unset(struct cli *c)
{
    return change_quotas(c, parse_removal);
}

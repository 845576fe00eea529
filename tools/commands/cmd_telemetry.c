/* tools/commands/cmd_telemetry.c: `weir telemetry`: subscriptions to the metrics of clients (KIP-714), and what the clients push.
 *
 * Subscriptions are ordinary config resources, so those commands also work with Kafka. `clients` and `metrics` need Weir.
 */
#include "tools/cli/cli_internal.h"

#include "schema/list_config_resources.h"
#include "tools/admin/client_reports.h"
#include "tools/admin/configs.h"
#include "tools/admin/group_text.h"

#include <math.h>

enum {
    INTERVAL_MS_DEFAULT = 30 * 1000,
    INTERVAL_MS_MIN = 100,
    INTERVAL_MS_MAX = 300 * 1000, /* brokers accept up to an hour, but use at most this interval */
};

enum { METRICS, INTERVAL, MATCH, SETTING_COUNT };

static const struct bytes setting_names[SETTING_COUNT] = {BYTES("metrics"), BYTES("interval.ms"),
                                                          BYTES("match")};

/* ---- subscriptions ---- */

static int list_subscriptions(struct cli *c, struct list_config_resources_response *out)
{
    int8_t type = CONFIGS_SUBSCRIPTION;
    struct list_config_resources_request rq = {0};
    struct client_call call = {.broker = CLIENT_ANY_BROKER,
                               .api = API_LIST_CONFIG_RESOURCES,
                               .request = &rq,
                               .response = out};
    int16_t version = -1;

    CLI_TRY(cli_connect(c));
    enum err e = client_negotiate(c->client, call.broker, call.api, &version);

    rq.resource_types = (struct int8_array){&type, version > 0}; /* version 0 knows no other type */
    e = e == OK ? client_do(c->client, &call, c->arena) : e;
    CLI_TRY(cli_check(c, e, "cannot list the subscriptions"));
    return cli_check_kafka(c, BYTES("subscriptions"), out->error_code, BYTES_NULL);
}

/* Sets each value, or removes the setting if its value is null. */
static int alter_subscription(struct cli *c, const struct bytes values[SETTING_COUNT])
{
    const struct configs_target target = {CONFIGS_SUBSCRIPTION, c->arguments[0], CLIENT_ANY_BROKER};
    struct incremental_alter_configs_request_config changes[SETTING_COUNT];

    for (int i = 0; i < SETTING_COUNT; i++) {
        changes[i] = (struct incremental_alter_configs_request_config){
            .name = setting_names[i],
            .config_operation = values[i].at == NULL ? CONFIGS_DELETE : CONFIGS_SET,
            .value = values[i]};
    }
    return configs_alter(
        c, &target, (struct incremental_alter_configs_request_configs){changes, SETTING_COUNT});
}

/* Returns all values of the option as one list, or `otherwise`. */
static struct bytes joined_values(struct cli *c, enum cli_option option, struct bytes otherwise)
{
    struct bytes all = otherwise, one;

    for (int i = 0; cli_value_at(c, option, i, &one); i++) {
        all = i == 0 ? one : arena_format(c->arena, "%.*s,%.*s", BYTES_ARG(all), BYTES_ARG(one));
    }
    return all;
}

int command_telemetry_subscribe(struct cli *c)
{
    int64_t interval_ms;

    if (!cli_duration(c, CLI_OPT_INTERVAL, INTERVAL_MS_DEFAULT, &interval_ms)) {
        return CLI_USAGE;
    }
    if (interval_ms < INTERVAL_MS_MIN || interval_ms > INTERVAL_MS_MAX) {
        return cli_fail(c, CLI_USAGE, "--interval must be between 100ms and 5m");
    }
    const struct bytes values[SETTING_COUNT] = {
        [METRICS] = joined_values(c, CLI_OPT_METRICS, BYTES("*")),
        [INTERVAL] = arena_format(c->arena, "%" PRId64, interval_ms),
        [MATCH] = joined_values(c, CLI_OPT_MATCH, BYTES_NULL)};

    CLI_TRY(cli_connect(c));
    return alter_subscription(c, values);
}

int command_telemetry_unsubscribe(struct cli *c)
{
    const struct bytes none[SETTING_COUNT] = {0};
    struct list_config_resources_response all = {0};

    CLI_TRY(list_subscriptions(c, &all));
    for (int32_t i = 0; i < all.config_resources.len; i++) {
        if (bytes_equal(all.config_resources.at[i].resource_name, c->arguments[0])) {
            return alter_subscription(c, none);
        }
    }
    return cli_fail(c, CLI_NOT_FOUND, "there is no subscription %.*s; see 'weir telemetry list'",
                    BYTES_ARG(cli_plain(c->arena, c->arguments[0])));
}

static struct bytes value_of(const struct describe_configs_response_configs *settings, int which)
{
    for (int32_t i = 0; i < settings->len; i++) {
        if (bytes_equal(settings->at[i].name, setting_names[which])) {
            return settings->at[i].value;
        }
    }
    return BYTES_NULL;
}

int command_telemetry_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"NAME", "name", CLI_TEXT},
                                                {"INTERVAL", "interval_ms", CLI_DURATION},
                                                {"METRICS", "metrics", CLI_TEXT},
                                                {"MATCH", "match", CLI_TEXT}};
    struct list_config_resources_response all = {0};

    CLI_TRY(list_subscriptions(c, &all));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < all.config_resources.len; i++) {
        const struct configs_target target = {
            CONFIGS_SUBSCRIPTION, all.config_resources.at[i].resource_name, CLIENT_ANY_BROKER};
        struct describe_configs_response_configs settings = {0};
        int64_t interval_ms = -1;
        int exit = configs_describe(c, &target, &settings);

        if (exit != CLI_OK) {
            return cli_table_end_partly(t, i, 1, exit);
        }
        cli_cell(t, target.name);
        cli_cell_known(
            t, bytes_to_i64(value_of(&settings, INTERVAL), &interval_ms) == OK ? interval_ms : -1);
        group_cell_text(t, value_of(&settings, METRICS));
        group_cell_text(t, value_of(&settings, MATCH));
    }
    return cli_table_end(t);
}

/* ---- what clients push ---- */

static void cell_instance(struct cli_table *t, struct arena *arena, struct uuid id)
{
    char text[UUID_TEXT_BYTES + 1];

    uuid_text(id, text);
    cli_cell(t, arena_copy(arena, bytes_of(text)));
}

/* Adds a latency cell: milliseconds in a table, and microseconds in the other formats. */
static void cell_latency(struct cli *c, struct cli_table *t, int64_t us)
{
    if (us >= 0 && c->format == CLI_TABLE) {
        cli_cell(t, arena_format(c->arena, "%.1f ms", (double)us / US_PER_MS));
    } else {
        cli_cell_known(t, us);
    }
}

/* Ends the table, and explains each kind of problem once. */
static int end_reports(struct cli *c, struct cli_table *t, const struct client_reports *reports)
{
    int exit = cli_table_end_partly(t, reports->answered, reports->failed, reports->exit);

    for (int32_t i = 0; i < reports->count; i++) {
        const struct describe_client_metrics_response_client *one = reports->at[i].client;
        bool is_new = one->problem.len > 0;

        for (int32_t k = i - 1; is_new && k >= 0; k--) {
            is_new = !bytes_equal(reports->at[k].client->problem, one->problem);
        }
        if (is_new) {
            cli_note(c, "%.*s: %.*s", BYTES_ARG(cli_plain(c->arena, one->problem)),
                     BYTES_ARG(cli_plain(c->arena, one->advice)));
        }
    }
    return exit;
}

int command_telemetry_clients(struct cli *c)
{
    static const struct cli_column columns[] = {
        {"INSTANCE", "instance_id", CLI_TEXT},     {"CLIENT ID", "client_id", CLI_TEXT},
        {"USER", "principal", CLI_TEXT},           {"ADDRESS", "address", CLI_TEXT},
        {"SOFTWARE", "software", CLI_TEXT},        {"NODE", "node", CLI_NUMBER},
        {"LATENCY", "latency_avg_us", CLI_NUMBER}, {"MAX", "latency_max_us", CLI_NUMBER},
        {"ERRORS", "errors", CLI_NUMBER},          {"RETRIES", "retries", CLI_NUMBER},
        {"AGE", "age_ms", CLI_DURATION},           {"CLOSED", "closed", CLI_BOOLEAN},
        {"PROBLEM", "problem", CLI_TEXT}};
    struct client_reports reports;

    CLI_TRY(client_reports_read(c, BYTES_NULL, &reports));
    if (reports.count == 0 && reports.failed == 0 && c->format == CLI_TABLE) {
        cli_note(c, "no client has pushed metrics; see 'weir help telemetry subscribe'");
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < reports.count; i++) {
        const struct describe_client_metrics_response_client *one = reports.at[i].client;

        cell_instance(t, c->arena, one->instance_id);
        group_cell_text(t, one->client_id);
        cli_cell(t, one->principal);
        cli_cell(t, client_address_text(c->arena, one->host, one->port));
        group_cell_text(t, one->software);
        cli_cell_number(t, reports.at[i].node);
        cell_latency(c, t, one->latency_avg_us);
        cell_latency(c, t, one->latency_max_us);
        cli_cell_known(t, one->errors);
        cli_cell_known(t, one->retries);
        cli_cell_number(t, one->age_ms);
        cli_cell(t, one->closed ? BYTES("true") : BYTES("false"));
        group_cell_text(t, one->problem);
    }
    return end_reports(c, t, &reports);
}

static void add_points(struct cli *c, struct cli_table *t,
                       const struct describe_client_metrics_response_client *client)
{
    for (int32_t i = 0; i < client->points.len; i++) {
        const struct describe_client_metrics_response_point *p = &client->points.at[i];

        cli_cell(t, p->name);
        group_cell_text(t, p->labels);
        cli_cell(t, isfinite(p->value) ? arena_format(c->arena, "%.15g", p->value) : BYTES_NULL);
        cli_cell(t, p->is_counter ? BYTES("counter") : BYTES("gauge"));
        cell_instance(t, c->arena, client->instance_id);
    }
    if (client->points_dropped > 0) {
        cli_note(c, "the broker did not keep %d of the client's data points",
                 client->points_dropped);
    }
}

int command_telemetry_metrics(struct cli *c)
{
    static const struct cli_column columns[] = {{"METRIC", "name", CLI_TEXT},
                                                {"LABELS", "labels", CLI_TEXT},
                                                {"VALUE", "value", CLI_NUMBER},
                                                {"TYPE", "type", CLI_TEXT},
                                                {"INSTANCE", "instance_id", CLI_TEXT}};
    struct client_reports reports;

    CLI_TRY(client_reports_read(c, c->arguments[0], &reports));
    if (reports.count == 0) {
        return reports.failed > 0
                   ? reports.exit
                   : cli_fail(c, CLI_NOT_FOUND,
                              "no client %.*s has pushed metrics; see 'weir telemetry clients'",
                              BYTES_ARG(cli_plain(c->arena, c->arguments[0])));
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < reports.count; i++) {
        add_points(c, t, reports.at[i].client);
    }
    return end_reports(c, t, &reports);
}

/* tools/api/api_settings.c: what each setting of a topic, a group or a broker means, as the broker describes it.
 *
 * The texts are long and do not change, so they are not part of /settings, which the console polls.
 */
#include "tools/api/api_internal.h"

#include "tools/admin/configs.h"

/* For cluster-wide settings any broker serves as the target, because the descriptions are the same. */
static int find_target(struct cli *c, struct configs_target *out)
{
    struct metadata_response m = {0};
    int64_t broker = -1;

    if (cli_has(c, CLI_OPT_TOPIC) || cli_has(c, CLI_OPT_GROUP)) {
        bool is_topic = cli_has(c, CLI_OPT_TOPIC);

        *out = (struct configs_target){is_topic ? CONFIGS_TOPIC : CONFIGS_GROUP,
                                       cli_value(c, is_topic ? CLI_OPT_TOPIC : CLI_OPT_GROUP),
                                       CLIENT_ANY_BROKER};
        return cli_connect(c);
    }
    if (!cli_number(c, CLI_OPT_BROKER, -1, &broker)) {
        return CLI_USAGE;
    }
    CLI_TRY(api_load_brokers(c, &m));
    for (int32_t i = 0; i < m.brokers.len; i++) {
        int32_t node = m.brokers.at[i].node_id;

        if (cli_has(c, CLI_OPT_BROKER)
                ? node == broker
                : client_version(c->client, node, API_DESCRIBE_CONFIGS) >= 0) {
            *out = configs_of_broker(c, CONFIGS_BROKER, node);
            return CLI_OK;
        }
    }
    return cli_fail(c, CLI_NOT_FOUND, "the node does not exist or is down");
}

int api_setting_descriptions(struct api_request *r)
{
    static const struct cli_column columns[] = {{"", "name", CLI_TEXT},
                                                {"", "description", CLI_TEXT}};
    struct cli *c = &r->cli;
    struct configs_target target = {.resource = CONFIGS_TOPIC};

    CLI_TRY(find_target(c, &target));
    struct describe_configs_request_resource resource = {.resource_type = (int8_t)target.resource,
                                                         .resource_name = target.name,
                                                         .configuration_keys = {NULL, -1}};
    struct describe_configs_request rq = {.resources = {&resource, 1},
                                          .include_documentation = true};
    struct describe_configs_response rs;
    struct client_call call = {
        .broker = target.broker, .api = API_DESCRIBE_CONFIGS, .request = &rq, .response = &rs};
    enum err e = client_do(c->client, &call, c->arena);
    if (e != OK || rs.results.len != 1) {
        return cli_fail_err(c, e == OK ? ERR_MALFORMED : e, "describe the settings");
    }
    const struct describe_configs_response_result *result = &rs.results.at[0];
    if (result->error_code != KAFKA_NONE) {
        return cli_fail_kafka(c, configs_target_text(c, &target), result->error_code,
                              result->error_message);
    }
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < result->configs.len; i++) {
        cli_cell(t, result->configs.at[i].name);
        cli_cell(t, result->configs.at[i].documentation);
    }
    return cli_table_end(t);
}

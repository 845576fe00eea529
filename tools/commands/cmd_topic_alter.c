/* tools/commands/cmd_topic_alter.c: `weir topic alter` changes the settings of existing topics.
 *
 * REQUESTS One IncrementalAlterConfigs covers all topics, and leaves their other settings unchanged.
 * FAILURE  Topics fail independently, each with a line on standard error. The exit code shows whether all or some failed.
 */
#include "tools/cli/cli_internal.h"

#include "schema/incremental_alter_configs.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"

#include <stdio.h>

static int count_of(const struct cli *c, enum cli_option option)
{
    struct bytes text;
    int count = 0;

    while (cli_value_at(c, option, count, &text)) {
        count++;
    }
    return count;
}

/* Builds the changes from -c KEY=VALUE and --unset KEY. */
static int take_changes(struct cli *c, struct incremental_alter_configs_request_configs *out)
{
    int sets = count_of(c, CLI_OPT_CONFIG), unsets = count_of(c, CLI_OPT_UNSET);

    if (sets + unsets == 0) {
        return cli_fail(c, CLI_USAGE, "nothing to change: use -c KEY=VALUE, --unset KEY or -r N");
    }
    *out = incremental_alter_configs_request_configs_new(c->arena, sets + unsets);
    for (int32_t i = 0; i < out->len; i++) {
        struct bytes text;
        if (i >= sets) {
            (void)cli_value_at(c, CLI_OPT_UNSET, i - sets, &text);
            out->at[i].name = text;
            out->at[i].config_operation = CONFIGS_DELETE;
            continue;
        }
        (void)cli_value_at(c, CLI_OPT_CONFIG, i, &text);
        CLI_TRY(topic_setting(c, text, &out->at[i].name, &out->at[i].value));
        out->at[i].config_operation = CONFIGS_SET;
    }
    return CLI_OK;
}

static int make_request(struct cli *c, struct incremental_alter_configs_request *rq)
{
    struct incremental_alter_configs_request_configs changes;

    CLI_TRY(take_changes(c, &changes));
    incremental_alter_configs_request_init(rq);
    rq->validate_only = cli_has(c, CLI_OPT_DRY_RUN);
    rq->resources = incremental_alter_configs_request_resources_new(c->arena, c->argument_count);
    for (int32_t i = 0; i < rq->resources.len; i++) {
        rq->resources.at[i].resource_type = CONFIGS_TOPIC;
        rq->resources.at[i].resource_name = c->arguments[i];
        rq->resources.at[i].configs = changes;
    }
    return CLI_OK;
}

int command_topic_alter(struct cli *c)
{
    static const struct cli_column columns[] = {{"TOPIC", "topic", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT}};
    struct incremental_alter_configs_request rq;
    struct incremental_alter_configs_response rs;
    if (cli_has(c, CLI_OPT_REPLICAS)) {
        return cli_has(c, CLI_OPT_CONFIG) || cli_has(c, CLI_OPT_UNSET)
                   ? cli_fail(c, CLI_USAGE,
                              "change the replication factor and the settings in separate commands")
                   : topic_alter_replicas(c);
    }
    if (cli_has(c, CLI_OPT_THROTTLE) || cli_has(c, CLI_OPT_FORCE)) {
        return cli_fail(c, CLI_USAGE, "--throttle and --force apply only together with -r");
    }
    int exit = CLI_OK, failed = 0;

    CLI_TRY(make_request(c, &rq));
    CLI_TRY(cli_connect(c));
    CLI_TRY(cli_call(c, API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs, "alter"));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < rs.responses.len; i++) {
        const struct incremental_alter_configs_response_resource *r = &rs.responses.at[i];
        if (r->error_code != KAFKA_NONE) {
            exit = cli_fail_kafka(c, r->resource_name, r->error_code, r->error_message);
            failed++;
            continue;
        }
        cli_cell(t, r->resource_name);
        cli_cell(t, rq.validate_only ? BYTES("would be altered") : BYTES("altered"));
    }
    return cli_table_end_partly(t, rs.responses.len - failed, failed, exit);
}

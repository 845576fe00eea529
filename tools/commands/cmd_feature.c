/* tools/commands/cmd_feature.c: `weir feature list|set`: the levels of the cluster's features (KIP-584).
 *
 * A change is validated by the controller first, so that a user is not asked to confirm one that would be rejected.
 */
#include "tools/cli/cli_internal.h"

#include "schema/api_versions.h"
#include "schema/update_features.h"

enum { UPGRADE = 1, SAFE_DOWNGRADE = 2, AWAIT_POLLS_MAX = 8 };

static enum err read_features(struct cli *c, int32_t broker, struct api_versions_response *out)
{
    struct api_versions_request rq;
    struct client_call call = {
        .broker = broker, .api = API_API_VERSIONS, .request = &rq, .response = out};

    api_versions_request_init(&rq);
    rq.client_software_name = BYTES("weir");
    rq.client_software_version = BYTES("1");
    TRY(client_do(c->client, &call, c->arena));
    if (out->error_code != KAFKA_NONE) {
        return client_refused(c->client, "ApiVersions", out->error_code, BYTES_NULL);
    }
    return out->finalized_features_epoch < 0
               ? fail(ERR_UNSUPPORTED, "the broker does not know the cluster's features yet")
               : OK;
}

static int connect_and_read(struct cli *c, struct api_versions_response *out)
{
    CLI_TRY(cli_connect(c));
    return cli_check(c, read_features(c, CLIENT_ANY_BROKER, out), "cannot read the features");
}

/* A feature at level 0 is not listed among the finalized ones. */
static int16_t level_of(const struct api_versions_response *features, struct bytes name)
{
    for (int32_t i = 0; i < features->finalized_features.len; i++) {
        if (bytes_equal(features->finalized_features.at[i].name, name)) {
            return features->finalized_features.at[i].max_version_level;
        }
    }
    return 0;
}

int command_feature_list(struct cli *c)
{
    static const struct cli_column columns[] = {{"FEATURE", "feature", CLI_TEXT},
                                                {"LEVEL", "level", CLI_NUMBER},
                                                {"HIGHEST", "highest", CLI_NUMBER}};
    struct api_versions_response features = {0};

    CLI_TRY(connect_and_read(c, &features));
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < features.supported_features.len; i++) {
        const struct api_versions_response_supported_feature *f =
            &features.supported_features.at[i];

        cli_cell(t, f->name);
        cli_cell_number(t, level_of(&features, f->name));
        cli_cell_number(t, f->max_version);
    }
    return cli_table_end(t);
}

static int parse_update(struct cli *c, struct bytes text,
                        struct update_features_request_feature_update *out)
{
    ptrdiff_t equals = bytes_find(text, '=');
    int64_t level = -1;

    if (equals <= 0 ||
        bytes_to_i64(bytes_slice(text, (size_t)equals + 1, text.len), &level) != OK || level < 0 ||
        level > INT16_MAX) {
        return cli_fail(c, CLI_USAGE, "%.*s: expected FEATURE=LEVEL, such as share.version=0",
                        BYTES_ARG(text));
    }
    out->feature = bytes_slice(text, 0, (size_t)equals);
    out->max_version_level = (int16_t)level;
    return CLI_OK;
}

static int send_updates(struct cli *c, struct update_features_request *rq, bool validate_only)
{
    struct update_features_response rs;

    /* Version 0 has neither the upgrade type nor a dry run. */
    if (client_version(c->client, CLIENT_ANY_BROKER, API_UPDATE_FEATURES) == 0) {
        return cli_fail(c, CLI_REFUSED, "the broker is too old for this command");
    }
    rq->validate_only = validate_only;
    rq->timeout_ms = (int32_t)MIN(client_timeout_ms(c->client), (int64_t)INT32_MAX);
    CLI_TRY(cli_call(c, API_UPDATE_FEATURES, rq, &rs, "cannot change the features"));
    CLI_TRY(cli_check_kafka(c, BYTES("features"), rs.error_code, rs.error_message));
    for (int32_t i = 0; i < rs.results.len; i++) {
        CLI_TRY(cli_check_kafka(c, rs.results.at[i].feature, rs.results.at[i].error_code,
                                rs.results.at[i].error_message));
    }
    return CLI_OK;
}

static bool is_pending(struct cli *c, int32_t broker, const struct update_features_request *rq)
{
    struct api_versions_response now = {0};
    bool pending = false;

    if (read_features(c, broker, &now) != OK) {
        return false;
    }
    for (int32_t i = 0; i < rq->feature_updates.len; i++) {
        const struct update_features_request_feature_update *u = &rq->feature_updates.at[i];

        pending = pending || level_of(&now, u->feature) != u->max_version_level;
    }
    return pending;
}

/* Waits briefly until the brokers report the new levels, so that the next command sees them. */
static void await_levels(struct cli *c, const struct update_features_request *rq)
{
    struct client_retry retry = {0};
    struct metadata_response m;

    if (client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m) != OK) {
        return;
    }
    for (int32_t i = 0; i < m.brokers.len; i++) {
        while (retry.count < AWAIT_POLLS_MAX && is_pending(c, m.brokers.at[i].node_id, rq) &&
               client_retry(c->client, &retry)) {
        }
    }
}

static int print_updates(struct cli *c, const struct update_features_request *rq,
                         const struct api_versions_response *before)
{
    static const struct cli_column columns[] = {{"FEATURE", "feature", CLI_TEXT},
                                                {"BEFORE", "before", CLI_NUMBER},
                                                {"LEVEL", "level", CLI_NUMBER}};
    struct cli_table *t = cli_table_begin(c, columns, COUNT_OF(columns));

    for (int32_t i = 0; i < rq->feature_updates.len; i++) {
        cli_cell(t, rq->feature_updates.at[i].feature);
        cli_cell_number(t, level_of(before, rq->feature_updates.at[i].feature));
        cli_cell_number(t, rq->feature_updates.at[i].max_version_level);
    }
    return cli_table_end(t);
}

int command_feature_set(struct cli *c)
{
    struct update_features_request rq;
    struct api_versions_response before = {0};
    bool lowers = false;

    update_features_request_init(&rq);
    rq.feature_updates = update_features_request_feature_updates_new(c->arena, c->argument_count);
    for (int32_t i = 0; i < rq.feature_updates.len; i++) {
        CLI_TRY(parse_update(c, c->arguments[i], &rq.feature_updates.at[i]));
    }
    CLI_TRY(connect_and_read(c, &before));
    for (int32_t i = 0; i < rq.feature_updates.len; i++) {
        struct update_features_request_feature_update *u = &rq.feature_updates.at[i];
        bool is_lower = u->max_version_level < level_of(&before, u->feature);

        u->upgrade_type = is_lower ? SAFE_DOWNGRADE : UPGRADE;
        lowers = lowers || is_lower;
    }
    CLI_TRY(send_updates(c, &rq, true));
    if (!cli_has(c, CLI_OPT_DRY_RUN)) {
        if (lowers) {
            CLI_TRY(cli_confirm(c, "Lower the level, although clients that need it will fail"));
        }
        CLI_TRY(send_updates(c, &rq, false));
        await_levels(c, &rq);
    }
    return print_updates(c, &rq, &before);
}

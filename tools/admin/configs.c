/* tools/admin/configs.c: DescribeConfigs and IncrementalAlterConfigs for one resource.
 *
 * LIMITS   The wait for a change to become visible ends after AWAIT_POLLS_MAX polls (about a second), because a broker may
 *          normalize or hide a value, so that it never matches.
 */
#include "tools/admin/configs.h"

#include <stdlib.h>

enum { AWAIT_POLLS_MAX = 6 };

struct configs_target configs_of_broker(struct cli *c, enum configs_resource resource, int32_t id)
{
    return (struct configs_target){resource, arena_format(c->arena, "%d", id), id};
}

struct bytes configs_target_text(struct cli *c, const struct configs_target *t)
{
    const char *kind = t->resource == CONFIGS_TOPIC          ? "topic"
                       : t->resource == CONFIGS_GROUP        ? "group"
                       : t->resource == CONFIGS_SUBSCRIPTION ? "subscription"
                                                             : "broker";

    return t->resource == CONFIGS_BROKER && t->name.len == 0
               ? BYTES("cluster")
               : arena_format(c->arena, "%s %.*s", kind, BYTES_ARG(t->name));
}

enum configs_source configs_own_source(const struct configs_target *t)
{
    switch (t->resource) {
    case CONFIGS_TOPIC:
        return CONFIGS_FROM_TOPIC;
    case CONFIGS_GROUP:
        return CONFIGS_FROM_GROUP;
    case CONFIGS_SUBSCRIPTION:
        return CONFIGS_FROM_SUBSCRIPTION;
    case CONFIGS_LOGGERS:
        return CONFIGS_FROM_LOGGER;
    case CONFIGS_BROKER:
        return t->name.len == 0 ? CONFIGS_FROM_CLUSTER : CONFIGS_FROM_BROKER;
    }
    UNREACHABLE();
}

static int by_name(const void *a, const void *b)
{
    const struct describe_configs_response_config *x = a, *y = b;

    return bytes_compare(x->name, y->name);
}

static enum err describe(struct cli *c, const struct configs_target *t,
                         struct describe_configs_response_result *out)
{
    struct describe_configs_request_resource resource = {.resource_type = (int8_t)t->resource,
                                                         .resource_name = t->name,
                                                         .configuration_keys = {NULL, -1}};
    struct describe_configs_request rq;
    struct describe_configs_response rs;
    struct client_call call = {
        .broker = t->broker, .api = API_DESCRIBE_CONFIGS, .request = &rq, .response = &rs};

    describe_configs_request_init(&rq);
    rq.resources = (struct describe_configs_request_resources){&resource, 1};
    rq.include_synonyms = true;
    rq.weir_with_replay = true;
    TRY(client_do(c->client, &call, c->arena));
    if (rs.results.len != 1) {
        return fail(ERR_MALFORMED, "the response has %d results instead of one", rs.results.len);
    }
    *out = rs.results.at[0];
    return OK;
}

int configs_describe(struct cli *c, const struct configs_target *t,
                     struct describe_configs_response_configs *out)
{
    struct describe_configs_response_result result = {0};
    struct bytes what = configs_target_text(c, t);
    enum err e = describe(c, t, &result);

    *out = result.configs;
    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, what));
    }
    CLI_TRY(cli_check_kafka(c, what, result.error_code, result.error_message));
    if (out->len > 0) {
        qsort(out->at, (size_t)out->len, sizeof(*out->at), by_name);
    }
    return CLI_OK;
}

enum err configs_read(struct cli *c, const struct configs_target *t,
                      struct describe_configs_response_configs *out)
{
    struct describe_configs_response_result result = {0};

    TRY(describe(c, t, &result));
    *out = result.configs;
    return result.error_code == KAFKA_NONE
               ? OK
               : client_refused(c->client, "cannot read the settings", result.error_code,
                                result.error_message);
}

enum err configs_find(struct cli *c, const struct configs_target *t, struct bytes name,
                      struct describe_configs_response_config *out)
{
    struct describe_configs_response_configs all = {0};

    *out = (struct describe_configs_response_config){.name = name};
    TRY(configs_read(c, t, &all));
    for (int32_t i = 0; i < all.len; i++) {
        if (bytes_equal(all.at[i].name, name)) {
            *out = all.at[i];
        }
    }
    return OK;
}

static bool is_applied(const struct configs_target *t,
                       const struct describe_configs_response_configs *now,
                       const struct incremental_alter_configs_request_config *change)
{
    for (int32_t i = 0; i < now->len; i++) {
        if (bytes_equal(now->at[i].name, change->name) &&
            now->at[i].config_source == (int8_t)configs_own_source(t)) {
            return change->config_operation == CONFIGS_SET &&
                   (now->at[i].is_sensitive || bytes_equal(now->at[i].value, change->value));
        }
    }
    return change->config_operation == CONFIGS_DELETE;
}

/* Returns true if the broker still reports an old value. Returns false if the request fails, because waiting would not help. */
static bool is_pending(struct cli *c, const struct configs_target *t,
                       const struct incremental_alter_configs_request_configs *changes)
{
    struct describe_configs_response_result now = {0};
    bool pending = false;

    if (describe(c, t, &now) != OK) {
        return false;
    }
    for (int32_t i = 0; i < changes->len; i++) {
        pending = pending || !is_applied(t, &now.configs, &changes->at[i]);
    }
    return pending;
}

void configs_await(struct cli *c, const struct configs_target *t,
                   const struct incremental_alter_configs_request_configs *changes)
{
    struct client_retry retry = {0};
    struct metadata_response m;

    if (t->resource == CONFIGS_LOGGERS ||
        client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m) != OK) {
        return;
    }
    for (int32_t i = 0; i < m.brokers.len; i++) {
        struct configs_target at = {t->resource, t->name, m.brokers.at[i].node_id};
        bool is_affected = t->broker == CLIENT_ANY_BROKER || t->broker == at.broker;
        while (is_affected && retry.count < AWAIT_POLLS_MAX && is_pending(c, &at, changes) &&
               client_retry(c->client, &retry)) {
        }
    }
}

/* Sends IncrementalAlterConfigs. On success, `rs` has exactly one result. */
static enum err send_alter(struct cli *c, const struct configs_target *t,
                           struct incremental_alter_configs_request_configs changes,
                           bool validate_only, struct incremental_alter_configs_response *rs)
{
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = (int8_t)t->resource, .resource_name = t->name, .configs = changes};
    struct incremental_alter_configs_request rq;
    struct client_call call = {
        .broker = t->broker, .api = API_INCREMENTAL_ALTER_CONFIGS, .request = &rq, .response = rs};

    incremental_alter_configs_request_init(&rq);
    rq.resources = (struct incremental_alter_configs_request_resources){&resource, 1};
    rq.validate_only = validate_only;
    TRY(client_do(c->client, &call, c->arena));
    if (rs->responses.len != 1) {
        return fail(ERR_MALFORMED, "the response has %d results instead of one", rs->responses.len);
    }
    return OK;
}

bool configs_is_refused(struct cli *c, const struct configs_target *t, struct bytes name,
                        struct bytes value)
{
    struct incremental_alter_configs_request_config change = {.name = name, .value = value};
    struct incremental_alter_configs_response rs;

    return send_alter(c, t, (struct incremental_alter_configs_request_configs){&change, 1}, true,
                      &rs) == OK &&
           rs.responses.at[0].error_code != KAFKA_NONE;
}

enum kafka_error configs_try_set(struct cli *c, const struct configs_target *t, struct bytes name,
                                 struct bytes value)
{
    struct incremental_alter_configs_request_config change = {.name = name, .value = value};
    struct incremental_alter_configs_response rs;

    return send_alter(c, t, (struct incremental_alter_configs_request_configs){&change, 1}, false,
                      &rs) == OK
               ? rs.responses.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

static int alter(struct cli *c, const struct configs_target *t,
                 struct incremental_alter_configs_request_configs changes, bool validate_only)
{
    struct incremental_alter_configs_response rs;
    struct bytes what = configs_target_text(c, t);
    enum err e = send_alter(c, t, changes, validate_only, &rs);

    if (e != OK) {
        return cli_fail_err(c, e, cli_cstr(c->arena, what));
    }
    CLI_TRY(
        cli_check_kafka(c, what, rs.responses.at[0].error_code, rs.responses.at[0].error_message));
    if (!validate_only) {
        configs_await(c, t, &changes);
    }
    return CLI_OK;
}

int configs_validate(struct cli *c, const struct configs_target *t,
                     struct incremental_alter_configs_request_configs changes)
{
    return alter(c, t, changes, true);
}

int configs_alter(struct cli *c, const struct configs_target *t,
                  struct incremental_alter_configs_request_configs changes)
{
    return alter(c, t, changes, cli_has(c, CLI_OPT_DRY_RUN));
}

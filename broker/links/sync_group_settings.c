/* broker/links/sync_group_settings.c: copies the settings of groups, such as share.auto.offset.reset and the dead-letter topic.
 *
 * Only groups that have settings of their own on the source are touched. Kafka can list those from version 4.1 on.
 */
#include "broker/links/link_sync.h"

#include "broker/image/config_view.h"
#include "broker/links/sync_call.h"
#include "schema/apis.h"
#include "schema/describe_configs.h"
#include "schema/incremental_alter_configs.h"
#include "schema/list_config_resources.h"

enum {
    GROUPS_PER_REQUEST = 200,
    LIST_TYPES_FROM = 1,
    SOURCE_GROUP = 8, /* the protocol's number */
};

struct group_settings_sync {
    struct sync_call call;
    int8_t type;
    struct list_config_resources_request list;
    struct list_config_resources_response listed;
    struct bytes *groups; /* in the run's arena */
    int32_t count, next;
    struct describe_configs_request describe;
    struct describe_configs_response described;
    struct incremental_alter_configs_response altered;
};

/* Notes why, if the source's value cannot be used here. */
static bool is_usable(struct sync_call *call, struct bytes group,
                      const struct describe_configs_response_config *from)
{
    const struct config_view view = config_view_of(call->run->core->config, call->run->core->image);
    enum group_config_key key = group_config_find(from->name);
    struct bytes why = BYTES("Weir has no such setting, or the source hides its value.");

    if (key != GROUP_CONFIG_KEY_COUNT && from->value.at != NULL &&
        group_config_check(&view, key, from->value, &call->arena, &why) == OK) {
        return true;
    }
    link_run_note(call->run, "The setting %.*s of group %.*s is not copied: %.*s",
                  SYNC_NAME(from->name), SYNC_NAME(group), SYNC_NAME(why));
    return false;
}

static void plan_group(struct sync_call *call, const struct describe_configs_response_result *from,
                       struct incremental_alter_configs_request_resource *out)
{
    struct own_configs own;

    own.at = image_group_configs(call->run->core->image, from->resource_name, &own.len);
    out->resource_type = RESOURCE_GROUP;
    out->resource_name = from->resource_name;
    out->configs = incremental_alter_configs_request_configs_new(&call->arena, from->configs.len);
    int32_t room = out->configs.len;
    out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct describe_configs_response_config *c = &from->configs.at[i];

        if (c->config_source != SOURCE_GROUP) {
            sync_plan_setting(&out->configs, c->name, own_config(own, c->name), BYTES_NULL);
        } else if (is_usable(call, from->resource_name, c)) {
            sync_plan_setting(&out->configs, c->name, own_config(own, c->name), c->value);
        }
    }
}

static void describe_next(struct sync_call *call);

static void altered(struct sync_call *call)
{
    const struct group_settings_sync *s = CONTAINER_OF(call, struct group_settings_sync, call);

    sync_report_settings(call, &s->altered, "group");
    describe_next(call);
}

static void described(struct sync_call *call)
{
    struct group_settings_sync *s = CONTAINER_OF(call, struct group_settings_sync, call);
    struct incremental_alter_configs_request in;

    incremental_alter_configs_request_init(&in);
    in.resources = incremental_alter_configs_request_resources_new(
        &call->arena, MIN(s->described.results.len, s->describe.resources.len));
    int32_t room = in.resources.len;
    in.resources.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct describe_configs_response_result *r = &s->described.results.at[i];

        if (r->error_code != KAFKA_NONE) {
            sync_report(call, r->error_code, BYTES_NULL,
                        "Cannot read the settings of group %.*s on the source, which needs "
                        "DescribeConfigs",
                        SYNC_NAME(r->resource_name));
        } else if (link_run_wants_group(call->run, r->resource_name)) {
            call->run->count++;
            plan_group(call, r, &in.resources.at[in.resources.len]);
            in.resources.len += in.resources.at[in.resources.len].configs.len > 0;
        }
    }
    if (in.resources.len == 0 || call->run->is_dry_run) {
        describe_next(call);
        return;
    }
    sync_ask_local(
        call, BROKER_CALL_ANY,
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &s->altered},
        altered);
}

static void describe_next(struct sync_call *call)
{
    struct group_settings_sync *s = CONTAINER_OF(call, struct group_settings_sync, call);
    int32_t count = MIN(s->count - s->next, GROUPS_PER_REQUEST);

    if (count == 0 || call->arena.exhausted) {
        sync_finish(call);
        return;
    }
    arena_reset(&call->arena);
    describe_configs_request_init(&s->describe);
    s->describe.resources = describe_configs_request_resources_new(&call->arena, count);
    for (int32_t i = 0; i < s->describe.resources.len; i++) {
        s->describe.resources.at[i].resource_type = RESOURCE_GROUP;
        s->describe.resources.at[i].resource_name = s->groups[s->next++];
        s->describe.resources.at[i].configuration_keys.len = -1;
    }
    sync_ask_source(call, OUTBOUND_ANY_BROKER,
                    (struct outbound_call){
                        .api = API_DESCRIBE_CONFIGS, .in = &s->describe, .out = &s->described},
                    described);
}

static void listed(struct sync_call *call)
{
    struct group_settings_sync *s = CONTAINER_OF(call, struct group_settings_sync, call);
    struct arena *arena = call->run->arena;

    if (s->listed.error_code != KAFKA_NONE) {
        sync_report(call, s->listed.error_code, BYTES_NULL,
                    "Cannot list the source's group settings, which needs DescribeConfigs on its "
                    "cluster");
    }
    s->groups = ARENA_ARRAY(arena, struct bytes, s->listed.config_resources.len);
    for (int32_t i = 0; s->groups != NULL && i < s->listed.config_resources.len; i++) {
        struct bytes name = s->listed.config_resources.at[i].resource_name;

        if (link_run_wants_group(call->run, name)) {
            s->groups[s->count++] = arena_copy(arena, name);
        }
    }
    if (arena->exhausted) {
        sync_fail(call, "The source has more group settings than this broker can compare.");
        s->count = 0;
    }
    describe_next(call);
}

static void start(struct link_run *run)
{
    struct group_settings_sync *s = sync_begin(run, sizeof(*s));

    if (s != NULL) {
        s->type = RESOURCE_GROUP;
        s->list.resource_types = (struct int8_array){&s->type, 1};
        sync_ask_source(&s->call, OUTBOUND_ANY_BROKER,
                        (struct outbound_call){.api = API_LIST_CONFIG_RESOURCES,
                                               .version_min = LIST_TYPES_FROM,
                                               .in = &s->list,
                                               .out = &s->listed},
                        listed);
    }
}

const struct link_step link_sync_group_settings = {
    .name = "group-settings", .every = 6, .start = start, .cancel = sync_cancel};

/* broker/links/sync_settings.c: makes the settings of each mirror follow those of its source topic.
 *
 * A setting that the source topic overrides is copied, and one that it no longer overrides is removed. The settings that decide which
 * records exist or are accepted are also copied if they are the source broker's defaults and differ from this cluster's. Settings about
 * replicas and storage belong to each cluster, and are left alone.
 */
#include "broker/links/link_sync.h"

#include "broker/image/config_view.h"
#include "broker/links/sync_call.h"
#include "protocol/retention_settings.h"
#include "schema/apis.h"
#include "schema/describe_configs.h"
#include "schema/incremental_alter_configs.h"

enum {
    TOPICS_PER_REQUEST = 200,
    SOURCE_TOPIC = 1, /* the protocol's number */
    NOTED_NAMES_MAX = 64,
};

struct settings_sync {
    struct sync_call call;
    int32_t next; /* in run->topics */
    struct describe_configs_request describe;
    struct describe_configs_response described;
    struct incremental_alter_configs_response altered;
    struct bytes noted[NOTED_NAMES_MAX]; /* each setting is noted for one topic only */
    int noted_count;
};

static bool follows_source_default(enum topic_config_key key)
{
    static const enum topic_config_key keys[] = {
        TOPIC_CONFIG_CLEANUP_POLICY,        TOPIC_CONFIG_RETENTION_MS,
        TOPIC_CONFIG_RETENTION_BYTES,       TOPIC_CONFIG_DELETE_RETENTION_MS,
        TOPIC_CONFIG_MIN_COMPACTION_LAG_MS, TOPIC_CONFIG_MAX_COMPACTION_LAG_MS,
        TOPIC_CONFIG_MAX_MESSAGE_BYTES,     TOPIC_CONFIG_MESSAGE_TIMESTAMP_TYPE};

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        if (keys[i] == key) {
            return true;
        }
    }
    return false;
}

static void note_once(struct settings_sync *s, const struct link_topic *topic, struct bytes name,
                      struct bytes why)
{
    for (int i = 0; i < s->noted_count; i++) {
        if (bytes_equal(s->noted[i], name)) {
            return;
        }
    }
    if (s->noted_count < NOTED_NAMES_MAX) {
        s->noted[s->noted_count++] = arena_copy(s->call.run->arena, name);
    }
    link_run_note(s->call.run, "The setting %.*s is not copied, for example of topic %.*s: %.*s",
                  SYNC_NAME(name), BYTES_ARG(topic->name), SYNC_NAME(why));
}

/* Sets *wanted to the value that the mirror should override, or to null for none. Returns false if the setting is left alone. */
static bool decide(struct settings_sync *s, const struct link_topic *topic,
                   const struct describe_configs_response_config *from, struct bytes *wanted)
{
    const struct core *c = s->call.run->core;
    const struct config_view view = config_view_of(c->config, c->image);
    enum topic_config_key key = topic_config_find(from->name);
    bool is_override = from->config_source == SOURCE_TOPIC;
    struct bytes why = BYTES_NULL;
    enum config_level level;

    if (key == TOPIC_CONFIG_KEY_COUNT) {
        why = BYTES("Weir has no such setting.");
    } else if (setting_is_local(from->name)) {
        why = BYTES("each cluster has its own value.");
        is_override &= s->call.run->is_dry_run;
    } else if (!is_override &&
               (!follows_source_default(key) ||
                bytes_equal(from->value,
                            topic_config_default(&view, key, &s->call.arena, &level)))) {
        *wanted = BYTES_NULL;
        return true;
    } else if (from->value.at == NULL) {
        why = BYTES("the source does not show its value.");
    } else if (topic_config_check(key, from->value, &s->call.arena, &why) == OK) {
        *wanted = from->value;
        return true;
    } else {
        is_override = true;
    }
    if (is_override) {
        note_once(s, topic, from->name, why);
    }
    return false;
}

/* True if the source's value could delete records that only this reversed topic has. `own` is its override, or null. */
static bool endangers_kept(struct settings_sync *s, const struct link_topic *topic,
                           const struct describe_configs_response_config *from, struct bytes own)
{
    const struct core *c = s->call.run->core;
    const struct config_view view = config_view_of(c->config, c->image);
    const struct mirror_record *mirror =
        topic->local == NULL ? NULL : image_mirror(c->image, topic->local->id);
    enum config_level level;

    if (mirror == NULL || mirror->kept_ends.len <= 0) {
        return false;
    }
    if (own.at == NULL) {
        own = topic_config_default(&view, topic_config_find(from->name), &s->call.arena, &level);
    }
    const bool deletes_more = setting_deletes_more(from->name, own, from->value);

    for (int32_t i = 0; deletes_more && i < mirror->kept_ends.len; i++) {
        if (mirror_kept_end(mirror, i) > 0) {
            note_once(s, topic, from->name,
                      BYTES("it could delete records that only this cluster has. Set it here if "
                            "they may go."));
            return true;
        }
    }
    return false;
}

static void plan_topic(struct settings_sync *s, const struct link_topic *topic,
                       const struct describe_configs_response_result *from,
                       struct incremental_alter_configs_request_resource *out)
{
    const struct image_topic *local =
        topic->local == NULL ? NULL : image_topic_by_id(s->call.run->core->image, topic->local->id);
    const struct own_configs own = {local == NULL ? NULL : local->configs,
                                    local == NULL ? 0 : local->config_count};

    out->resource_type = RESOURCE_TOPIC;
    out->resource_name = topic->name;
    out->configs = incremental_alter_configs_request_configs_new(&s->call.arena, from->configs.len);
    int32_t room = out->configs.len;
    out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        struct bytes name = from->configs.at[i].name, wanted;

        if (decide(s, topic, &from->configs.at[i], &wanted) &&
            !endangers_kept(s, topic, &from->configs.at[i], own_config(own, name))) {
            sync_plan_setting(&out->configs, name, own_config(own, name), wanted);
        }
    }
}

static void describe_next(struct sync_call *call);

static void altered(struct sync_call *call)
{
    const struct settings_sync *s = CONTAINER_OF(call, struct settings_sync, call);

    sync_report_settings(call, &s->altered, "topic");
    describe_next(call);
}

static void described(struct sync_call *call)
{
    struct settings_sync *s = CONTAINER_OF(call, struct settings_sync, call);
    struct incremental_alter_configs_request in;

    incremental_alter_configs_request_init(&in);
    in.resources = incremental_alter_configs_request_resources_new(
        &call->arena, MIN(s->described.results.len, s->describe.resources.len));
    int32_t room = in.resources.len;
    in.resources.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct describe_configs_response_result *r = &s->described.results.at[i];
        const struct link_topic *topic = sync_find_topic(call->run, r->resource_name);

        if (topic == NULL || !sync_is_mirror(call->run, topic) ||
            r->error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            continue;
        }
        if (r->error_code != KAFKA_NONE) {
            sync_report(call, r->error_code, BYTES_NULL,
                        "Cannot read the settings of topic %.*s on the source, which needs "
                        "DescribeConfigs",
                        BYTES_ARG(topic->name));
            continue;
        }
        call->run->count++;
        plan_topic(s, topic, r, &in.resources.at[in.resources.len]);
        in.resources.len += in.resources.at[in.resources.len].configs.len > 0;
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
    struct settings_sync *s = CONTAINER_OF(call, struct settings_sync, call);
    int32_t count = MIN(call->run->topic_count - s->next, TOPICS_PER_REQUEST);

    if (count == 0 || call->arena.exhausted) {
        sync_finish(call);
        return;
    }
    arena_reset(&call->arena);
    describe_configs_request_init(&s->describe);
    s->describe.resources = describe_configs_request_resources_new(&call->arena, count);
    for (int32_t i = 0; i < s->describe.resources.len; i++) {
        s->describe.resources.at[i].resource_type = RESOURCE_TOPIC;
        s->describe.resources.at[i].resource_name = call->run->topics[s->next++].name;
        s->describe.resources.at[i].configuration_keys.len = -1;
    }
    sync_ask_source(call, OUTBOUND_ANY_BROKER,
                    (struct outbound_call){
                        .api = API_DESCRIBE_CONFIGS, .in = &s->describe, .out = &s->described},
                    described);
}

static void start(struct link_run *run)
{
    struct settings_sync *s = sync_begin(run, sizeof(*s));

    if (s != NULL) {
        describe_next(&s->call);
    }
}

const struct link_step link_sync_settings = {
    .name = "settings", .every = 3, .start = start, .cancel = sync_cancel};

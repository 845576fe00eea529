/* broker/links/sync_settings.c: makes the settings of mirrors and of groups follow those on the source.
 *
 * A setting that the source topic overrides is copied, and one that it no longer overrides is removed. The settings that decide which
 * records exist or are accepted are also copied if they are the source broker's defaults and differ from this cluster's. Settings about
 * replicas and storage belong to each cluster, and are left alone.
 *
 * Only groups that have settings of their own on the source are touched. Kafka can list those from version 4.1 on.
 */
#include "broker/links/link_steps.h"

#include "broker/controller/queue_limits.h"
#include "broker/image/topic_defaults.h"
#include "broker/links/new_mirror.h"
#include "broker/links/source_query.h"
#include "protocol/retention_settings.h"
#include "schema/apis.h"
#include "schema/describe_configs.h"
#include "schema/incremental_alter_configs.h"
#include "schema/list_config_resources.h"

enum {
    NAMES_PER_REQUEST = 200,
    LIST_TYPES_FROM = 1, /* the first version of ListConfigResources that lists groups */
    SOURCE_TOPIC = 1,    /* config_source: the topic overrides the setting */
    SOURCE_GROUP = 8,    /* config_source: the group overrides the setting */
    NOTED_NAMES_MAX = 64,
};

struct settings_sync {
    struct step_task step;
    int8_t type;          /* RESOURCE_TOPIC or RESOURCE_GROUP */
    int32_t count, next;  /* a count of, and an index into, the context's topics or `groups` */
    struct bytes *groups; /* in the context's arena */
    struct list_config_resources_request list;
    struct list_config_resources_response listed;
    struct describe_configs_request describe;
    struct describe_configs_response described;
    struct incremental_alter_configs_response altered;
    struct update_mirrors_response updated;
    struct bytes noted[NOTED_NAMES_MAX]; /* each setting is noted for one topic only */
    int noted_count;
};

/* ---- which settings change ---- */

static bool follows_source_default(enum topic_config_key key)
{
    static const enum topic_config_key keys[] = {TOPIC_CONFIG_CLEANUP_POLICY,
                                                 TOPIC_CONFIG_RETENTION_MS,
                                                 TOPIC_CONFIG_RETENTION_BYTES,
                                                 TOPIC_CONFIG_DELETE_RETENTION_MS,
                                                 TOPIC_CONFIG_MIN_COMPACTION_LAG_MS,
                                                 TOPIC_CONFIG_MAX_COMPACTION_LAG_MS,
                                                 TOPIC_CONFIG_MAX_MESSAGE_BYTES,
                                                 TOPIC_CONFIG_MESSAGE_TIMESTAMP_TYPE,
                                                 TOPIC_CONFIG_MESSAGE_TIMESTAMP_BEFORE_MAX_MS,
                                                 TOPIC_CONFIG_MESSAGE_TIMESTAMP_AFTER_MAX_MS};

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
        s->noted[s->noted_count++] = arena_copy(s->step.context->arena, name);
    }
    step_note(s->step.context, "The setting %.*s is not copied, for example of topic %.*s: %.*s",
              SOURCE_TEXT(name), BYTES_ARG(topic->name), SOURCE_TEXT(why));
}

/* Sets *wanted to the value that the mirror should override, or to null for none. Returns false if the setting is left alone. */
static bool decide(struct settings_sync *s, const struct link_topic *topic,
                   const struct describe_configs_response_config *from, struct bytes *wanted)
{
    const struct core *c = s->step.context->core;
    enum topic_config_key key = topic_config_find(from->name);
    bool is_override = from->config_source == SOURCE_TOPIC;
    struct bytes why = BYTES_NULL;

    if (key == TOPIC_CONFIG_KEY_COUNT) {
        why = BYTES("Weir has no such setting.");
    } else if (!queue_setting_is_available(c->image, key)) {
        why = key == TOPIC_CONFIG_WEIR_QUEUE_DEDUP_TRANSACTIONS
                  ? BYTES("it needs feature level 8.")
                  : BYTES("it needs feature level 7.");
    } else if (setting_is_local(from->name)) {
        why = BYTES("each cluster has its own value.");
        is_override &= s->step.context->is_dry_run;
    } else if (retention_is_of_one_broker(from)) {
        why = BYTES(
            "a single broker of the source overrides it. Set it on the source's topic, or for all "
            "its brokers.");
        *wanted = BYTES("-1");
        note_once(s, topic, from->name, why);
        return true;
    } else if (!is_override &&
               (!follows_source_default(key) ||
                topic_default_is(c->config, c->image, key, from->value, s->step.task.arena))) {
        *wanted = BYTES_NULL;
        return true;
    } else if (from->value.at == NULL) {
        why = BYTES("the source does not show its value.");
    } else if (topic_config_check(key, from->value, s->step.task.arena, &why) == OK) {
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
    const struct core *c = s->step.context->core;
    const struct mirror_record *mirror =
        topic->local == NULL ? NULL : image_mirror(c->image, topic->local->id);
    enum config_level level;

    if (mirror == NULL || mirror->kept_ends.len <= 0) {
        return false;
    }
    if (own.at == NULL) {
        own = topic_default_of_cluster(c->config, c->image, topic_config_find(from->name),
                                       s->step.task.arena, &level);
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

/* Returns false, and notes why, if a group cannot have the source's value here. */
static bool is_usable(struct task *t, struct bytes group,
                      const struct describe_configs_response_config *from)
{
    const struct config_view view = config_view_of(t->core->config, t->core->image);
    enum group_config_key key = group_config_find(from->name);
    struct bytes why = BYTES("Weir has no such setting, or the source hides its value.");

    if (key != GROUP_CONFIG_KEY_COUNT && from->value.at != NULL &&
        group_config_check(&view, key, from->value, t->arena, &why) == OK) {
        return true;
    }
    step_note(context_of(t), "The setting %.*s of group %.*s is not copied: %.*s",
              SOURCE_TEXT(from->name), SOURCE_TEXT(group), SOURCE_TEXT(why));
    return false;
}

/* Adds a change if the two values differ. Null means that the setting is not overridden. */
static void plan_setting(struct incremental_alter_configs_request_configs *configs,
                         struct bytes name, struct bytes now, struct bytes wanted)
{
    enum { OPERATION_SET = 0, OPERATION_DELETE = 1 };

    if ((wanted.at == NULL) != (now.at == NULL) || !bytes_equal(wanted, now)) {
        configs->at[configs->len++] = (struct incremental_alter_configs_request_config){
            .name = name,
            .config_operation = wanted.at == NULL ? OPERATION_DELETE : OPERATION_SET,
            .value = wanted};
    }
}

/* Kafka before 3.6 has one limit for timestamps in both directions. Until 4.0 it still applies where a newer limit is unlimited. */
static struct describe_configs_response_configs
translate_timestamp_limit(struct arena *arena, struct describe_configs_response_configs from)
{
    static const enum topic_config_key limits[] = {TOPIC_CONFIG_MESSAGE_TIMESTAMP_BEFORE_MAX_MS,
                                                   TOPIC_CONFIG_MESSAGE_TIMESTAMP_AFTER_MAX_MS};
    const struct describe_configs_response_config *old =
        source_config_named(from, "message.timestamp.difference.max.ms");

    if (old == NULL) {
        return from;
    }
    struct describe_configs_response_configs to = {
        describe_configs_response_configs_new(arena, from.len + 1).at, 0};

    for (int32_t i = 0; i < from.len && !arena->exhausted; i++) {
        to.at[to.len] = from.at[i];
        to.len += &from.at[i] != old;
    }
    for (size_t i = 0; i < COUNT_OF(limits) && !arena->exhausted; i++) {
        const char *name = topic_config_info(limits[i])->name;
        struct describe_configs_response_config *limit = source_config_named(to, name);

        if (limit == NULL || bytes_equal(limit->value, BYTES("9223372036854775807"))) {
            limit = limit == NULL ? &to.at[to.len++] : limit;
            *limit = *old;
            limit->name = bytes_of(name);
        }
    }
    return to;
}

/* `topic` is NULL for a group. */
static struct incremental_alter_configs_request_configs
plan_changes(struct settings_sync *s, const struct link_topic *topic,
             const struct describe_configs_response_result *from)
{
    struct task *t = &s->step.task;
    const struct image_topic *local = topic == NULL || topic->local == NULL
                                          ? NULL
                                          : image_topic_by_id(t->core->image, topic->local->id);
    const struct describe_configs_response_configs configs =
        translate_timestamp_limit(t->arena, from->configs);
    struct incremental_alter_configs_request_configs changes =
        incremental_alter_configs_request_configs_new(t->arena, configs.len);
    const int32_t room = changes.len;
    struct own_configs own = {0};

    if (topic == NULL) {
        own.at = image_group_configs(t->core->image, from->resource_name, &own.len);
    } else if (local != NULL) {
        own = (struct own_configs){local->configs, local->config_count};
    }
    changes.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct describe_configs_response_config *c = &configs.at[i];
        const struct bytes now = own_config(own, c->name);
        struct bytes wanted = c->config_source == SOURCE_GROUP ? c->value : BYTES_NULL;

        if (topic != NULL
                ? decide(s, topic, c, &wanted) && !endangers_kept(s, topic, c, now)
                : c->config_source != SOURCE_GROUP || is_usable(t, from->resource_name, c)) {
            plan_setting(&changes, c->name, now, wanted);
        }
    }
    return changes;
}

/* ---- the requests, in order ---- */

static task_step listed, describe_next, described, restores_stored, alter, altered;

static void start_topics(struct task *t)
{
    struct settings_sync *s = context_of(t)->state;

    s->type = RESOURCE_TOPIC;
    s->count = context_of(t)->topic_count;
    describe_next(t);
}

static void start_groups(struct task *t)
{
    struct settings_sync *s = context_of(t)->state;

    s->type = RESOURCE_GROUP;
    s->list.resource_types = (struct int8_array){&s->type, 1};
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){.api = API_LIST_CONFIG_RESOURCES,
                                            .version_min = LIST_TYPES_FROM,
                                            .in = &s->list,
                                            .out = &s->listed},
                     listed);
}

static void listed(struct task *t)
{
    struct settings_sync *s = context_of(t)->state;
    struct arena *arena = context_of(t)->arena;

    if (s->listed.error_code != KAFKA_NONE) {
        step_error(t, s->listed.error_code, BYTES_NULL,
                   "Cannot list the source's group settings, which needs DescribeConfigs on its "
                   "cluster");
    }
    s->groups = ARENA_ARRAY(arena, struct bytes, s->listed.config_resources.len);
    for (int32_t i = 0; s->groups != NULL && i < s->listed.config_resources.len; i++) {
        struct bytes name = s->listed.config_resources.at[i].resource_name;

        if (step_wants_group(context_of(t), name)) {
            s->groups[s->count++] = arena_copy(arena, name);
        }
    }
    if (arena->exhausted) {
        task_fail(t, "The source has more group settings than this broker can compare.");
        s->count = 0;
    }
    describe_next(t);
}

static void describe_next(struct task *t)
{
    struct settings_sync *s = context_of(t)->state;
    const int32_t count = MIN(s->count - s->next, NAMES_PER_REQUEST);

    if (count == 0 || t->arena->exhausted) {
        step_finish(t);
        return;
    }
    arena_reset(t->arena);
    describe_configs_request_init(&s->describe);
    s->describe.weir_cluster_defaults = true;
    s->describe.resources = describe_configs_request_resources_new(t->arena, count);
    for (int32_t i = 0; i < s->describe.resources.len; i++, s->next++) {
        s->describe.resources.at[i].resource_type = s->type;
        s->describe.resources.at[i].resource_name =
            s->type == RESOURCE_TOPIC ? context_of(t)->topics[s->next].name : s->groups[s->next];
        s->describe.resources.at[i].configuration_keys.len = -1;
    }
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){
                         .api = API_DESCRIBE_CONFIGS, .in = &s->describe, .out = &s->described},
                     described);
}

/* The hidden setting of restored topics comes first, because retention depends on it. */
static void described(struct task *t)
{
    const struct step_context *context = context_of(t);
    struct settings_sync *s = context->state;
    const int32_t count =
        s->type == RESOURCE_TOPIC && !context->is_dry_run ? s->described.results.len : 0;
    struct update_mirrors_request in = {
        .link_id = context->link->link_id,
        .source_cluster_id = BYTES(""),
        .restores.at = update_mirrors_request_restores_new(t->arena, count).at};

    for (int32_t i = 0; i < count; i++) {
        const struct describe_configs_response_result *r = &s->described.results.at[i];

        new_mirror_add_restore(t->core->image, r->resource_name, r, &in.restores);
    }
    if (in.restores.len == 0) {
        alter(t);
        return;
    }
    task_call(
        t,
        (struct task_call){
            .to = task_controller(), .api = API_UPDATE_MIRRORS, .in = &in, .out = &s->updated},
        restores_stored);
}

static void restores_stored(struct task *t)
{
    const struct settings_sync *s = context_of(t)->state;

    if (s->updated.error_code != KAFKA_NONE) {
        step_error(t, s->updated.error_code, s->updated.error_message,
                   "Cannot note that topics were restored");
    }
    alter(t);
}

static void alter(struct task *t)
{
    struct step_context *context = context_of(t);
    struct settings_sync *s = context->state;
    const bool is_topic = s->type == RESOURCE_TOPIC;
    struct incremental_alter_configs_request in;

    incremental_alter_configs_request_init(&in);
    in.resources = incremental_alter_configs_request_resources_new(
        t->arena, MIN(s->described.results.len, s->describe.resources.len));
    const int32_t room = in.resources.len;

    in.resources.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct describe_configs_response_result *r = &s->described.results.at[i];
        const struct link_topic *topic =
            is_topic ? step_find_mirror(context, r->resource_name) : NULL;
        struct incremental_alter_configs_request_resource *out = &in.resources.at[in.resources.len];

        if (is_topic && (topic == NULL || r->error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION)) {
            continue;
        }
        if (r->error_code != KAFKA_NONE) {
            step_error(
                t, r->error_code, BYTES_NULL,
                "Cannot read the settings of %s %.*s on the source, which needs DescribeConfigs",
                is_topic ? "topic" : "group", SOURCE_TEXT(r->resource_name));
        } else if (is_topic || step_wants_group(context, r->resource_name)) {
            context->count++;
            out->resource_type = s->type;
            out->resource_name = r->resource_name;
            out->configs = plan_changes(s, topic, r);
            in.resources.len += out->configs.len > 0;
        }
    }
    if (in.resources.len == 0 || context->is_dry_run) {
        describe_next(t);
        return;
    }
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_INCREMENTAL_ALTER_CONFIGS,
                                 .in = &in,
                                 .out = &s->altered},
              altered);
}

static void altered(struct task *t)
{
    const struct settings_sync *s = context_of(t)->state;

    for (int32_t i = 0; i < s->altered.responses.len; i++) {
        const struct incremental_alter_configs_response_resource *r = &s->altered.responses.at[i];

        if (r->error_code != KAFKA_NONE) {
            step_error(t, r->error_code, r->error_message, "Cannot change the settings of %s %.*s",
                       s->type == RESOURCE_TOPIC ? "topic" : "group",
                       SOURCE_TEXT(r->resource_name));
        }
    }
    describe_next(t);
}

const struct link_step link_sync_settings = {.name = "settings",
                                             .every = 3,
                                             .state_bytes = sizeof(struct settings_sync),
                                             .start = start_topics};
const struct link_step link_sync_group_settings = {.name = "group-settings",
                                                   .every = 6,
                                                   .state_bytes = sizeof(struct settings_sync),
                                                   .start = start_groups};

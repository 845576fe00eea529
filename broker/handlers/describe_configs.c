/* broker/handlers/describe_configs.c: DescribeConfigs (KIP-133, KIP-226, KIP-569): topics, this broker, groups.
 *
 * Resource 2 is a topic, 4 a broker: its own number, or "" for what was changed for all brokers; 32 a group
 * (KIP-848), which need not exist; 8 the loggers of a broker. 16 is a subscription to client metrics, which need not exist either.
 */
#include "schema/describe_configs.h"
#include "broker/handlers/handler.h"

#include "broker/calls/metadata_sync.h"
#include "broker/controller/loggers.h"
#include "broker/controller/topic_plan.h"
#include "broker/core/collect.h"
#include "broker/image/config_digest.h"
#include "broker/image/describe_config.h"
#include "broker/image/queue_defaults.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/topic_defaults.h"

/* Does the request want this key? null and empty lists want all. */
static bool wanted(const struct describe_configs_request_resource *in, struct bytes name)
{
    for (int32_t i = 0; i < in->configuration_keys.len; i++) {
        if (bytes_equal(in->configuration_keys.at[i], name)) {
            return true;
        }
    }
    return in->configuration_keys.len <= 0;
}

struct cluster_default {
    struct bytes value;
    enum config_level level;
};

struct description {
    struct request *rq;
    const struct describe_configs_request *in;
    const struct describe_configs_request_resource *resource;
    struct describe_configs_response_result *out;
    struct config_view view;
    const struct cluster_default *defaults; /* by topic key; NULL: this broker's apply */
};

static void add(const struct description *d, const struct described_config *from)
{
    struct describe_configs_response_config *to = &d->out->configs.at[d->out->configs.len++];

    to->name = from->name;
    to->value = from->value;
    to->read_only = from->read_only;
    to->config_source = from->source;
    to->is_sensitive = from->sensitive;
    to->config_type = from->type;
    to->documentation = d->in->include_documentation ? from->documentation : BYTES_NULL;
    if (!d->in->include_synonyms) {
        return;
    }
    to->synonyms = describe_configs_response_synonyms_new(d->rq->arena, from->synonym_count);
    for (int32_t i = 0; i < to->synonyms.len; i++) {
        to->synonyms.at[i].name = from->synonyms[i].name;
        to->synonyms.at[i].value = from->synonyms[i].value;
        to->synonyms.at[i].source = from->synonyms[i].source;
    }
}

static void refuse_describe_configs(const struct description *d, enum kafka_error error,
                                    struct bytes message)
{
    d->out->error_code = error;
    d->out->error_message = message;
}

/* A tool that deletes the settings which it does not know would end a replay. */
static bool is_hidden(const struct description *d, enum topic_config_key key)
{
    return key == TOPIC_CONFIG_WEIR_REPLAY_UNTIL_MS && !d->in->weir_with_replay &&
           d->resource->configuration_keys.len <= 0;
}

static bool describe_setting(const struct description *d, const struct image_topic *topic,
                             enum topic_config_key key, struct described_config *out)
{
    const struct image_config replaced = {bytes_of(topic_config_info(key)->name),
                                          queue_defaults_text(&d->view, topic, key, d->rq->arena)};
    const struct own_configs own = replaced.value.at != NULL
                                       ? (struct own_configs){&replaced, 1}
                                       : (struct own_configs){topic->configs, topic->config_count};

    if (is_hidden(d, key) || !describe_topic_config(&d->view, key, own, d->rq->arena, out)) {
        return false;
    }
    if (d->defaults != NULL && out->source != DESCRIBED_TOPIC) {
        out->value = d->defaults[key].value;
        out->source =
            (int8_t)(d->defaults[key].level == CONFIG_LEVEL_BROKER ? CONFIG_LEVEL_CLUSTER
                                                                   : d->defaults[key].level);
    }
    return true;
}

static const struct cluster_default *cluster_defaults(struct request *rq)
{
    struct cluster_default *all =
        ARENA_ARRAY(rq->arena, struct cluster_default, TOPIC_CONFIG_KEY_COUNT);

    for (enum topic_config_key key = 0; all != NULL && key < TOPIC_CONFIG_KEY_COUNT; key++) {
        all[key].value =
            topic_default_of_cluster(rq->core->config, rq->image, key, rq->arena, &all[key].level);
    }
    return all;
}

static void describe_stored(const struct description *d, const struct image_topic *topic)
{
    const struct own_configs own = {topic->configs, topic->config_count};

    d->out->configs = describe_configs_response_configs_new(d->rq->arena, own.len);
    const int32_t room = d->out->configs.len;
    d->out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const enum topic_config_key key = topic_config_find(own.at[i].key);
        struct described_config c;

        if (key != TOPIC_CONFIG_KEY_COUNT && wanted(d->resource, own.at[i].key) &&
            describe_topic_config(&d->view, key, own, d->rq->arena, &c)) {
            add(d, &c);
        }
    }
}

/* Below that level the controller may be an older build, which ignores the condition. */
static void add_digest(const struct description *d, enum image_resource_type type,
                       struct own_configs own)
{
    if (d->in->weir_with_digests && image_allows(d->rq->image, FEATURE_LEVEL_8)) {
        d->out->weir_digest = config_digest(d->rq->image, type, d->resource->resource_name, own);
    }
}

static void describe_topic(const struct description *d)
{
    struct bytes why = BYTES_NULL;

    if (!topic_name_ok(d->resource->resource_name, d->rq->arena, &why)) {
        refuse_describe_configs(d, KAFKA_INVALID_TOPIC_EXCEPTION, why);
        return;
    }
    const struct image_topic *topic =
        access_checked_topic(d->rq->image, d->resource->resource_name);
    if (topic == NULL) {
        refuse_describe_configs(d, KAFKA_UNKNOWN_TOPIC_OR_PARTITION, BYTES_NULL);
        return;
    }
    add_digest(d, RESOURCE_TOPIC, (struct own_configs){topic->configs, topic->config_count});
    if (d->in->weir_stored_only) {
        describe_stored(d, topic);
        return;
    }
    const struct bytes restored = own_config(
        (struct own_configs){topic->configs, topic->config_count}, RESTORE_PAUSES_SETTING);

    d->out->weir_restored = restored.len > 0 ? restored : BYTES("");
    d->out->configs = describe_configs_response_configs_new(d->rq->arena, TOPIC_CONFIG_KEY_COUNT);
    int32_t room = d->out->configs.len;
    d->out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        struct described_config c;
        if (wanted(d->resource, bytes_of(topic_config_info((enum topic_config_key)i)->name)) &&
            describe_setting(d, topic, (enum topic_config_key)i, &c)) {
            add(d, &c);
        }
    }
}

/* Is it this broker that is asked about? */
static bool is_here(const struct description *d)
{
    struct bytes name = d->resource->resource_name;
    int64_t id = config_i64(d->rq->core->config, CONFIG_NODE_ID), asked;

    if (bytes_to_i64(name, &asked) == OK && asked == id) {
        return true;
    }
    refuse_describe_configs(d, KAFKA_INVALID_REQUEST,
                            arena_format(d->rq->arena,
                                         "This is broker %" PRId64
                                         ", not %.*s. Send the request to that broker.",
                                         id, BYTES_ARG(name)));
    return false;
}

static void describe_broker(const struct description *d)
{
    struct bytes name = d->resource->resource_name;

    if (name.len > 0 && !is_here(d)) {
        return;
    }
    int32_t others = other_configs_count(&d->view, name.len == 0);
    d->out->configs =
        describe_configs_response_configs_new(d->rq->arena, CONFIG_KEY_COUNT + others);
    int32_t room = d->out->configs.len;
    d->out->configs.len = 0;
    for (int32_t i = 0; i < others && i < room; i++) {
        struct described_config c;
        if (describe_other_config(&d->view, name.len == 0, i, &c) && wanted(d->resource, c.name)) {
            add(d, &c);
        }
    }
    for (int32_t i = 0; i < CONFIG_KEY_COUNT && i < room; i++) {
        struct described_config c;
        bool told = wanted(d->resource, bytes_of(config_info((enum config_key)i)->name));
        if (told && name.len == 0) {
            told = describe_cluster_config(&d->view, (enum config_key)i, &c);
        } else if (told) {
            describe_broker_config(&d->view, (enum config_key)i, &c);
            /* Kafka lists a throttle only while it is set, and programs take that for "throttled". */
            told = config_info((enum config_key)i)->mode != CONFIG_DYNAMIC_ONLY ||
                   c.source != DESCRIBED_DEFAULT;
        }
        if (told) {
            add(d, &c);
        }
    }
}

static void describe_loggers(const struct description *d)
{
    struct described_config c = {
        .name = BYTES("root"), .value = logger_level(), .source = DESCRIBED_LOGGER};

    if (!is_here(d)) {
        return;
    }
    d->out->configs = describe_configs_response_configs_new(d->rq->arena, 1);
    if (d->out->configs.len > 0) {
        d->out->configs.len = 0;
        if (wanted(d->resource, c.name)) {
            add(d, &c);
        }
    }
}

static void describe_group(const struct description *d)
{
    struct own_configs own;

    if (d->resource->resource_name.len == 0) {
        refuse_describe_configs(d, KAFKA_INVALID_REQUEST, BYTES("The group id is empty."));
        return;
    }
    own.at = image_group_configs(d->rq->image, d->resource->resource_name, &own.len);
    add_digest(d, RESOURCE_GROUP, own);
    d->out->configs = describe_configs_response_configs_new(d->rq->arena, GROUP_CONFIG_KEY_COUNT);
    int32_t room = d->out->configs.len;
    d->out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        struct described_config c;
        if (wanted(d->resource, bytes_of(group_config_info((enum group_config_key)i)->name)) &&
            describe_group_config(&d->view, (enum group_config_key)i, own, &c)) {
            add(d, &c);
        }
    }
}

static void describe_subscription(const struct description *d)
{
    const struct image_resource *r =
        image_resource_find(d->rq->image, RESOURCE_CLIENT_METRICS, d->resource->resource_name);
    struct own_configs own = r == NULL ? (struct own_configs){NULL, 0}
                                       : (struct own_configs){r->configs, r->config_count};

    if (d->resource->resource_name.len == 0) {
        refuse_describe_configs(d, KAFKA_INVALID_REQUEST, BYTES("The subscription name is empty."));
        return;
    }
    d->out->configs = describe_configs_response_configs_new(d->rq->arena, SUBSCRIPTION_KEY_COUNT);
    int32_t room = d->out->configs.len;
    d->out->configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        struct described_config c;
        describe_subscription_config((enum subscription_key)i, own, &c);
        if (wanted(d->resource, c.name)) {
            add(d, &c);
        }
    }
}

enum { CATCH_UP_MS_MAX = 5000 };

/* Waits until this core has the controller's metadata, and then until the node's other cores have it too. */
struct catch_up {
    struct metadata_sync sync;
    struct core_collect cores;
    int64_t version;
    struct request *rq;
};

/* Core 0 sends an image to all cores at once, so one that lacks it has it in its mailbox. */
static bool core_is_behind(struct core *on, struct core_collect *cores)
{
    return image_version(on->image) < CONTAINER_OF(cores, struct catch_up, cores)->version;
}

static void cores_caught_up(struct core_collect *cores)
{
    request_release(CONTAINER_OF(cores, struct catch_up, cores)->rq);
}

static void caught_up(struct metadata_sync *sync, enum err e)
{
    struct catch_up *wait = CONTAINER_OF(sync, struct catch_up, sync);
    struct request *rq = wait->rq;
    struct describe_configs_response *out = rq->out;

    if (e != OK) {
        out->weir_is_behind = true;
        request_release(rq);
        return;
    }
    wait->version = image_version(rq->core->image);
    wait->cores = (struct core_collect){.visit = core_is_behind, .done = cores_caught_up};
    core_collect_start(rq->core, &wait->cores);
}

static void cancel_catch_up(struct request *rq)
{
    metadata_sync_cancel(rq->handler_state);
}

static void catch_up(struct request *rq, int32_t timeout_ms)
{
    struct catch_up *wait = ARENA_NEW(rq->arena, struct catch_up);

    if (wait != NULL) {
        *wait = (struct catch_up){.sync.done = caught_up, .rq = rq};
        rq->handler_state = &wait->sync;
        rq->sent = cancel_catch_up;
        request_hold(rq);
        metadata_sync_start(rq->core, &wait->sync,
                            (uint64_t)MIN(timeout_ms, (int32_t)CATCH_UP_MS_MAX) * US_PER_MS);
    }
}

void handle_describe_configs(struct request *rq, const struct describe_configs_request *in,
                             struct describe_configs_response *out)
{
    if (in->weir_catch_up_ms > 0 && in->resources.len == 0 && metadata_sync_is_needed(rq->core) &&
        rq->image != NULL && image_allows(rq->image, FEATURE_LEVEL_1)) {
        catch_up(rq, in->weir_catch_up_ms);
        return;
    }
    const struct cluster_default *defaults =
        in->weir_cluster_defaults && rq->image != NULL ? cluster_defaults(rq) : NULL;

    out->results = describe_configs_response_results_new(rq->arena, in->resources.len);
    for (int32_t i = 0; i < out->results.len; i++) {
        struct description d = {.rq = rq,
                                .in = in,
                                .defaults = defaults,
                                .resource = &in->resources.at[i],
                                .out = &out->results.at[i],
                                .view = config_view_of(rq->core->config, rq->image)};
        d.out->resource_type = d.resource->resource_type;
        d.out->resource_name = d.resource->resource_name;
        d.out->error_code = access_config(rq, ACL_DESCRIBE_CONFIGS, d.resource->resource_type,
                                          d.resource->resource_name);
        if (d.out->error_code != KAFKA_NONE) {
            d.out->error_message = bytes_of(kafka_error_info(d.out->error_code)->text);
        } else if (d.resource->resource_type == RESOURCE_TOPIC) {
            describe_topic(&d);
        } else if (d.resource->resource_type == RESOURCE_BROKER) {
            describe_broker(&d);
        } else if (d.resource->resource_type == RESOURCE_GROUP) {
            describe_group(&d);
        } else if (d.resource->resource_type == RESOURCE_LOGGER) {
            describe_loggers(&d);
        } else if (d.resource->resource_type == RESOURCE_CLIENT_METRICS) {
            describe_subscription(&d);
        } else {
            refuse_describe_configs(
                &d, KAFKA_INVALID_REQUEST,
                BYTES("Unsupported resource type. Supported types are topic "
                      "(2), broker (4), broker logger (8), client metrics (16) and group (32)."));
        }
    }
}

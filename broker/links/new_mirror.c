/* broker/links/new_mirror.c: the replication factor and the settings with which a mirror topic is created.
 *
 * Copying begins as soon as the topic exists. With this cluster's defaults, retention or compaction could then remove records that
 * the source keeps. So the settings that delete records are part of the creation.
 */
#include "broker/links/new_mirror.h"

#include "broker/config/config_value.h"
#include "broker/image/cordon.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/topic_defaults.h"
#include "broker/security/authorizer.h"

enum { CONFIG_SOURCE_TOPIC = 1, RESTORED_BYTES_MAX = 4096 };

static const struct {
    enum topic_config_key key;
    const char *keeping; /* the value with which nothing is deleted; NULL: any */
} deleting_settings[] = {
    {TOPIC_CONFIG_CLEANUP_POLICY, "delete"},    {TOPIC_CONFIG_RETENTION_MS, "-1"},
    {TOPIC_CONFIG_RETENTION_BYTES, "-1"},       {TOPIC_CONFIG_DELETE_RETENTION_MS, NULL},
    {TOPIC_CONFIG_MIN_COMPACTION_LAG_MS, NULL},
};

static const enum topic_config_key tiering_settings[] = {TOPIC_CONFIG_REMOTE_STORAGE_ENABLE,
                                                         TOPIC_CONFIG_LOCAL_RETENTION_MS,
                                                         TOPIC_CONFIG_LOCAL_RETENTION_BYTES};

const char *new_mirror_problem(const struct image *image, const struct caller *owner,
                               struct bytes name)
{
    if (image_topic_by_name(image, name) != NULL) {
        return "This cluster already has a topic of that name. Delete it, or exclude it from the "
               "link.";
    }
    if (!caller_allowed(owner, image, ACL_CREATE, ACL_CLUSTER, ACL_CLUSTER_NAME) &&
        !caller_allowed(owner, image, ACL_CREATE, ACL_TOPIC, name)) {
        return "The link's owner lacks Create on the topic.";
    }
    if (!caller_allowed(owner, image, ACL_WRITE, ACL_TOPIC, name)) {
        return "The link's owner lacks Write on the topic.";
    }
    return NULL;
}

int16_t new_mirror_replication_factor(const struct image *image, const struct link_record *link,
                                      const struct source_topic *topic)
{
    if (link->replication_factor > 0) {
        return link->replication_factor;
    }
    return (int16_t)MAX(MIN((int32_t)topic->replication_factor, cordon_open_count(image)), 1);
}

bool retention_is_of_one_broker(const struct describe_configs_response_config *from)
{
    return from->config_source == CONFIG_LEVEL_BROKER &&
           (bytes_equal(from->name, BYTES("retention.ms")) ||
            bytes_equal(from->name, BYTES("retention.bytes")));
}

/* Returns NULL if the source has reported no valid value. */
static const struct describe_configs_response_config *
source_config(const struct source_topic *topic, enum topic_config_key key, struct arena *arena)
{
    const struct bytes name = bytes_of(topic_config_info(key)->name);
    struct bytes why;

    for (int32_t i = 0; topic->configs != NULL && i < topic->configs->configs.len; i++) {
        const struct describe_configs_response_config *c = &topic->configs->configs.at[i];

        if (bytes_equal(c->name, name)) {
            return c->value.at != NULL && !retention_is_of_one_broker(c) &&
                           topic_config_check(key, c->value, arena, &why) == OK
                       ? c
                       : NULL;
        }
    }
    return NULL;
}

static void add_tiering(const struct source_topic *topic, struct arena *arena,
                        struct update_mirrors_request_configs *configs)
{
    for (size_t i = 0; i < COUNT_OF(tiering_settings); i++) {
        const struct describe_configs_response_config *from =
            source_config(topic, tiering_settings[i], arena);

        if (i == 0 && (from == NULL || !bytes_equal_ignoring_case(from->value, BYTES("true")))) {
            return;
        }
        if (from != NULL) {
            configs->at[configs->len].name = from->name;
            configs->at[configs->len++].value = from->value;
        }
    }
}

struct update_mirrors_request_configs new_mirror_configs(const struct config *config,
                                                         const struct image *image,
                                                         const struct link_record *link,
                                                         const struct source_topic *topic,
                                                         struct arena *arena)
{
    struct update_mirrors_request_configs configs = update_mirrors_request_configs_new(
        arena, COUNT_OF(deleting_settings) + COUNT_OF(tiering_settings));
    const int32_t room = MIN(configs.len, (int32_t)COUNT_OF(deleting_settings));

    configs.len = 0;
    for (int32_t i = 0; i < room; i++) {
        const enum topic_config_key key = deleting_settings[i].key;
        const struct describe_configs_response_config *from = source_config(topic, key, arena);

        if (from == NULL && deleting_settings[i].keeping == NULL) {
            continue;
        }
        const struct bytes value =
            from != NULL ? from->value : bytes_of(deleting_settings[i].keeping);
        if ((from != NULL && from->config_source == CONFIG_SOURCE_TOPIC) ||
            !topic_default_is(config, image, key, value, arena)) {
            configs.at[configs.len].name = bytes_of(topic_config_info(key)->name);
            configs.at[configs.len++].value = value;
        }
    }
    if (link->tiered && room > 0) {
        add_tiering(topic, arena, &configs);
    }
    return configs;
}

void new_mirror_add_restore(const struct image *image, struct bytes name,
                            const struct describe_configs_response_result *from,
                            struct update_mirrors_request_restores *out)
{
    const struct image_topic *local = image_topic_by_name(image, name);
    const struct own_configs own = local == NULL
                                       ? (struct own_configs){0}
                                       : (struct own_configs){local->configs, local->config_count};

    if (out->at != NULL && from->weir_restored.len > 0 &&
        from->weir_restored.len <= RESTORED_BYTES_MAX && image_allows(image, FEATURE_LEVEL_7) &&
        !bytes_equal(own_config(own, RESTORE_PAUSES_SETTING), from->weir_restored)) {
        out->at[out->len++] =
            (struct update_mirrors_request_restore){.name = name, .value = from->weir_restored};
    }
}

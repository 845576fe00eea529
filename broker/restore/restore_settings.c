/* broker/restore/restore_settings.c: the settings and the replication factor of a topic that is restored from a backup.
 *
 * A default that differs between the clusters becomes a setting of the topic, so that the topic behaves as before. A single topic gets
 * an unlimited retention, because its records may already be older than its own.
 */
#include "broker/restore/restore_plan.h"

#include "broker/image/cordon.h"
#include "broker/image/queue_expiry.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/topic_defaults.h"
#include "broker/security/owner.h"

static struct bytes value_in(struct saved_topics_configs configs, struct bytes name)
{
    for (int32_t i = 0; i < configs.len; i++) {
        if (bytes_equal(configs.at[i].name, name)) {
            return configs.at[i].value;
        }
    }
    return BYTES_NULL;
}

static bool is_dropped(const struct restore_plan *p, struct bytes name)
{
    static const char *const not_in_copies[] = {"remote.",     "weir.queue", "weir.dead.",
                                                "errors.",     "confluent.", "weir.schema.",
                                                "weir.replay."};

    for (size_t i = 0; restore_plan_is_copy(p) && i < COUNT_OF(not_in_copies); i++) {
        if (bytes_starts_with(name, bytes_of(not_in_copies[i]))) {
            return true;
        }
    }
    return bytes_ends_with(name, BYTES(".throttled.replicas")) ||
           (p->record.is_read_only && bytes_starts_with(name, BYTES("remote.")));
}

static bool deletes_records(enum topic_config_key key)
{
    return key == TOPIC_CONFIG_RETENTION_MS || key == TOPIC_CONFIG_RETENTION_BYTES ||
           key == TOPIC_CONFIG_CLEANUP_POLICY || key == TOPIC_CONFIG_DELETE_RETENTION_MS ||
           key == TOPIC_CONFIG_WEIR_RETENTION_FROM;
}

/* Returns null if the topic does not need the setting. */
static struct bytes value_of(struct restore_plan *p, const struct saved_topics_topic *saved,
                             enum topic_config_key key)
{
    struct task *t = &p->reader.store.task;
    const struct config_info *info = topic_config_info(key);
    const struct bytes name = bytes_of(info->name), own = value_in(saved->configs, name);
    struct bytes before = value_in(p->topics.defaults, name);

    if (is_dropped(p, name)) {
        return BYTES_NULL;
    }
    if (p->record.topic.len > 0 &&
        (key == TOPIC_CONFIG_RETENTION_MS || key == TOPIC_CONFIG_RETENTION_BYTES)) {
        restore_plan_say(p, &p->notes, "%.*s has an unlimited retention until you set one",
                         BYTES_ARG(p->record.new_name));
        return BYTES("-1");
    }
    if (before.at == NULL && deletes_records(key) && info->default_text != NULL) {
        before = bytes_of(info->default_text);
    }
    if (own.at != NULL || before.at == NULL ||
        topic_default_is(t->core->config, t->core->image, key, before, t->arena)) {
        return own;
    }
    restore_plan_say(p, &p->notes, "the topics keep the old cluster's default %s=%.*s", info->name,
                     BYTES_ARG(before));
    return before;
}

struct update_restore_request_topic restore_plan_topic(struct restore_plan *p, int32_t i)
{
    struct task *t = &p->reader.store.task;
    const struct saved_topics_topic *saved = p->topics.at[i].saved;
    struct update_restore_request_topic out = {.name = restore_plan_name(p, i),
                                               .source_id = saved->topic_id,
                                               .partition_count = saved->partition_count,
                                               .replication_factor = p->record.replication_factor};
    int32_t room = 0;

    if (out.replication_factor < 0) {
        out.replication_factor = (int16_t)MAX(
            MIN((int32_t)saved->replication_factor, cordon_open_count(t->core->image)), 1);
    }
    if (out.replication_factor < saved->replication_factor) {
        restore_plan_say(p, &p->notes, "topics with %d replicas get only %d",
                         saved->replication_factor, out.replication_factor);
    }
    for (enum topic_config_key key = 0; key < TOPIC_CONFIG_KEY_COUNT; key++) {
        const struct update_restore_request_config c = {
            .name = bytes_of(topic_config_info(key)->name), .value = value_of(p, saved, key)};

        if (c.value.at != NULL) {
            (void)ARRAY_APPEND(t->arena, out.configs.at, out.configs.len, room, c);
        }
    }
    for (int32_t k = 0; k < saved->configs.len; k++) {
        struct update_restore_request_config c = {.name = saved->configs.at[k].name,
                                                  .value = saved->configs.at[k].value};

        if (bytes_equal(c.name, OWNER_SETTING) || bytes_equal(c.name, EXPIRY_SETTING) ||
            bytes_equal(c.name, RESTORE_PAUSES_SETTING)) {
            /* A queue that was about to expire counts as used again. */
            c.value = bytes_equal(c.name, EXPIRY_SETTING) ? BYTES(EXPIRY_USED "0") : c.value;
            if (!restore_plan_is_copy(p)) {
                (void)ARRAY_APPEND(t->arena, out.configs.at, out.configs.len, room, c);
            }
        } else if (topic_config_find(c.name) == TOPIC_CONFIG_KEY_COUNT) {
            restore_plan_say(p, &p->record.missing,
                             "the topic setting %.*s, which this version does not have",
                             BYTES_ARG(saved->configs.at[k].name));
        }
    }
    return out;
}

/* broker/image/internal_topics.c: the table of internal topics.
 *
 * Older versions did not reserve the audit topic's name, so that topic is recognized by its fixed settings.
 */
#include "broker/image/internal_topics.h"

const struct internal_topic internal_topics[INTERNAL_TOPIC_COUNT] = {
    {.name = OFFSETS_TOPIC,
     .partitions = CONFIG_OFFSETS_TOPIC_NUM_PARTITIONS,
     .replicas = CONFIG_OFFSETS_TOPIC_REPLICATION_FACTOR,
     .segment_bytes = CONFIG_OFFSETS_TOPIC_SEGMENT_BYTES,
     .min_isr = CONFIG_KEY_COUNT,
     .writers = WRITERS_ADMIN_CLIENT},
    {.name = TRANSACTIONS_TOPIC,
     .partitions = CONFIG_TRANSACTION_STATE_LOG_NUM_PARTITIONS,
     .replicas = CONFIG_TRANSACTION_STATE_LOG_REPLICATION_FACTOR,
     .segment_bytes = CONFIG_TRANSACTION_STATE_LOG_SEGMENT_BYTES,
     .min_isr = CONFIG_TRANSACTION_STATE_LOG_MIN_ISR,
     .raises_min_isr = true,
     .writers = WRITERS_ADMIN_CLIENT},
    {.name = AUDIT_TOPIC,
     .partitions = CONFIG_KEY_COUNT,
     .replicas = CONFIG_OFFSETS_TOPIC_REPLICATION_FACTOR,
     .writers = WRITERS_AUDIT,
     .no_deletion = BYTES(
         "The audit topic can be deleted only while weir.audit.enable is false on the controller."),
     .enabled_by = &(const enum config_key){CONFIG_WEIR_AUDIT_ENABLE}},
    {.name = SHARE_STATE_TOPIC,
     .partitions = CONFIG_SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS,
     .replicas = CONFIG_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR,
     .segment_bytes = CONFIG_SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES,
     .min_isr = CONFIG_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR,
     .raises_min_isr = true,
     .writers = WRITERS_NONE, /* one malformed record would keep many groups from loading */
     .allows_delete_records = true,
     .no_deletion = BYTES("__share_group_state cannot be deleted, because running share groups "
                          "would skip or repeat records. Delete the groups instead."),
     .no_more_partitions = BYTES("The number of partitions of __share_group_state cannot change, "
                                 "because share groups would no longer find their state."),
     /* A group's record is written once, so retention would remove it while the group runs. */
     .no_other_policy = BYTES("cleanup.policy of __share_group_state must be compact, or share "
                              "groups would lose their positions.")},
    {.name = REMOTE_STATE_TOPIC,
     .partitions = CONFIG_WEIR_REMOTE_STATE_TOPIC_NUM_PARTITIONS,
     .replicas = CONFIG_OFFSETS_TOPIC_REPLICATION_FACTOR,
     .segment_bytes = CONFIG_WEIR_REMOTE_STATE_TOPIC_SEGMENT_BYTES,
     .min_isr = CONFIG_KEY_COUNT,
     .writers = WRITERS_NONE,
     .allows_delete_records = true,
     .no_deletion = BYTES("__remote_log_state cannot be deleted, because it lists the objects of "
                          "tiered topics."),
     .no_more_partitions = BYTES("The number of partitions of __remote_log_state cannot change, "
                                 "because tiered topics would no longer find their objects."),
     .no_other_policy = BYTES("cleanup.policy of __remote_log_state must be compact, or tiered "
                              "topics would lose their objects.")},
};

const struct image_config audit_topic_settings[AUDIT_TOPIC_SETTING_COUNT] = {
    {BYTES("cleanup.policy"), BYTES("delete")},
    {BYTES("max.message.bytes"), BYTES("2097152")},
    {BYTES("message.timestamp.type"), BYTES("LogAppendTime")},
    {BYTES("min.insync.replicas"), BYTES("1")}, /* a commit needs a majority anyway */
    {BYTES("retention.bytes"), BYTES("-1")},
    {BYTES("segment.bytes"), BYTES("134217728")},
    {BYTES("unclean.leader.election.enable"), BYTES("false")},
    {BYTES("weir.durability"), BYTES("fsync")},
};

const struct internal_topic *internal_topic_named(struct bytes name)
{
    for (int i = 0; i < INTERNAL_TOPIC_COUNT; i++) {
        if (bytes_equal(name, internal_topics[i].name)) {
            return &internal_topics[i];
        }
    }
    return NULL;
}

const struct internal_topic *internal_topic_of(const struct image_topic *topic)
{
    return topic->internal ? internal_topic_named(topic->name) : NULL;
}

struct bytes internal_topic_check_deletion(const struct config *config,
                                           const struct image_topic *topic)
{
    const struct internal_topic *t = internal_topic_of(topic);

    if (t == NULL ||
        (t->enabled_by != NULL &&
         bytes_equal_ignoring_case(config_text(config, *t->enabled_by), BYTES("false")))) {
        return BYTES_NULL;
    }
    return t->no_deletion;
}

bool topic_is_internal(struct bytes name, struct own_configs configs)
{
    if (!bytes_equal(name, AUDIT_TOPIC)) {
        return internal_topic_named(name) != NULL;
    }
    for (size_t i = 0; i < COUNT_OF(audit_topic_settings); i++) {
        if (!bytes_equal(own_config(configs, audit_topic_settings[i].key),
                         audit_topic_settings[i].value)) {
            return false;
        }
    }
    return true;
}

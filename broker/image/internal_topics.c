/* broker/image/internal_topics.c: distinguishes the audit topic from a client's topic of the same name.
 *
 * Older versions did not reserve the name, so the audit topic is recognized by its fixed settings.
 */
#include "broker/image/internal_topics.h"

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

bool topic_is_internal(struct bytes name, struct own_configs configs)
{
    if (!bytes_equal(name, AUDIT_TOPIC)) {
        return topic_name_is_internal(name);
    }
    for (size_t i = 0; i < COUNT_OF(audit_topic_settings); i++) {
        if (!bytes_equal(own_config(configs, audit_topic_settings[i].key),
                         audit_topic_settings[i].value)) {
            return false;
        }
    }
    return true;
}

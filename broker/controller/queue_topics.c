/* broker/controller/queue_topics.c: validates the settings of queue topics, and the cleanup policy of internal topics.
 *
 * A node below feature level 1 does not know the weir.queue settings. As a partition leader, such a node would not apply them. As the
 * controller, it would reject every later change to the topic.
 */
#include "broker/controller/queue_topics.h"

#include "broker/controller/queue_limits.h"
#include "broker/image/internal_topics.h"

struct bytes queue_topic_check_configs(const struct image *image, struct bytes topic,
                                       struct own_configs next)
{
    const struct internal_topic *internal = internal_topic_named(topic);

    if (internal != NULL && internal->no_other_policy.at != NULL &&
        !bytes_equal(bytes_trim(own_config(next, COMPACTED_POLICY.key)), COMPACTED_POLICY.value)) {
        return internal->no_other_policy;
    }
    for (int32_t i = 0; i < next.len; i++) {
        if (bytes_starts_with(next.at[i].key, BYTES("weir.queue")) &&
            !image_allows(image, FEATURE_LEVEL_1)) {
            return BYTES("The weir.queue settings are not available yet: " FEATURE_LEVEL_ADVICE);
        }
        if (topic_config_find(next.at[i].key) == TOPIC_CONFIG_WEIR_DEAD_LETTERS_PROTECT &&
            !image_allows(image, FEATURE_LEVEL_5)) {
            return BYTES("weir.dead.letters.protect is not available yet: " FEATURE_LEVEL_ADVICE);
        }
        if (topic_config_find(next.at[i].key) == TOPIC_CONFIG_WEIR_REPLAY_UNTIL_MS &&
            !image_allows(image, FEATURE_LEVEL_8)) {
            return BYTES("weir.replay.until.ms is not available yet: " FEATURE_LEVEL_ADVICE);
        }
    }
    return queue_limits_check(image, next);
}

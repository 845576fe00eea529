/* broker/controller/queue_topics.c: settings of queue topics and of __share_group_state.
 *
 * A group's record in the state topic is written once, so retention would remove it while the group runs. A node below feature
 * level 1 knows no weir.queue setting: as a leader it would not apply it, and as the controller it would refuse every later change
 * to the topic.
 */
#include "broker/controller/queue_topics.h"

#include "broker/image/internal_topics.h"

struct bytes queue_topic_check_configs(const struct image *image, struct bytes topic,
                                       struct own_configs next)
{
    const struct image_config policy = SHARE_STATE_POLICY;

    if (bytes_equal(topic, SHARE_STATE_TOPIC) &&
        !bytes_equal(bytes_trim(own_config(next, policy.key)), policy.value)) {
        return BYTES(
            "cleanup.policy of __share_group_state must be compact, or share groups would lose "
            "their positions.");
    }
    for (int32_t i = 0; i < next.len; i++) {
        if (bytes_starts_with(next.at[i].key, BYTES("weir.queue")) &&
            !image_allows(image, FEATURE_LEVEL_1)) {
            return BYTES("The weir.queue settings are not available yet: " FEATURE_LEVEL_ADVICE);
        }
    }
    return BYTES_NULL;
}

/* broker/sqs/sns/sns_attributes.h: the attributes and tags of SNS topics and subscriptions, and Amazon's rules for them.
 *
 * Only attributes that differ from their default are stored. Any thread; no state.
 */
#pragma once

#include "broker/sqs/forward/forwarding.h"

enum { SNS_ATTRIBUTES_MAX = 64, SNS_TAGS_MAX = 50, SNS_MESSAGE_BYTES_DEFAULT = 256 << 10 };

enum sns_resource { SNS_OF_TOPIC, SNS_OF_SUBSCRIPTION };

/* Validates the attributes that a client sets, and returns them as changes for name_values_merge(): in their stored form, and with a null
 * value for a default. Fails with ERR_NOMEM, or with ERR_MALFORMED, and then err_reason() has the text that follows "Invalid parameter: "
 * in the response. */
enum err sns_attributes_read(struct arena *arena, enum sns_resource of, struct name_values given,
                             struct name_values *changes);
/* These check the rules that concern several attributes or tags, and fail like sns_attributes_read(). */
enum err sns_topic_attributes_check(struct name_values all, bool is_fifo);
enum err sns_subscription_attributes_check(struct arena *arena, struct name_values all);
enum err sns_tags_check(struct name_values tags);

/* Returns true if this topic attribute would protect something at Amazon, but has no effect here. */
bool sns_attribute_is_unenforced(const struct name_value *attribute);
/* Returns true for a stored attribute that clients do not see. */
bool sns_attribute_is_internal(struct bytes name);
size_t sns_message_bytes_max(const struct sns_topic_record *topic);

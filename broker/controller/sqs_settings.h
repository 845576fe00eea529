/* broker/controller/sqs_settings.h: refuses Kafka settings with which an SQS queue or an SNS topic would silently break its promises.
 *
 * `next` is the complete settings that the topic or group would have after a change. The functions return BYTES_NULL if those are
 * acceptable, or else a string literal with the reason. Any thread; no state.
 */
#pragma once

#include "broker/image/config_view.h"

/* Amazon's de-duplication window. */
enum { SQS_DEDUPLICATION_MS = 5 * 60 * 1000 };

/* Can a topic with these settings store a queue or an SNS topic of this type? */
bool sqs_settings_suit(const struct queue_settings *settings, bool is_fifo);

struct bytes sqs_settings_check_topic(const struct image *image, const struct config_view *view,
                                      const struct image_topic *topic, struct own_configs next);
struct bytes sqs_settings_check_group(const struct image *image, struct bytes group,
                                      struct own_configs next);

/* broker/metadata/metadata_encode.h: metadata as Kafka's records, in batches. For changes and for snapshots.
 *
 * What a record says is filled in from the parts of an image, so that a change and a snapshot write the same
 * thing the same way. Any thread.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "protocol/batch_builder.h"
#include "protocol/message.h"
#include "schema/metadata_records.h"

enum {
    METADATA_FRAME_VERSION = 1,
    METADATA_BATCH_BYTES_MAX = 8 << 20, /* records of one batch; Kafka's bound for the same */
};

/* These borrow what they are given. */
void metadata_fill_topic(struct topic_record *r, struct uuid id, struct bytes name);
void metadata_fill_config(struct config_record *r, int8_t resource_type, struct bytes resource,
                          const struct image_config *config);
void metadata_fill_producer_ids(struct producer_ids_record *r, int32_t broker_id,
                                int64_t next_producer_id);
void metadata_fill_feature(struct feature_level_record *r, struct bytes name, int16_t level);

/* Adds the record to the batch; the arena keeps its bytes as well. ERR_LIMIT, ERR_NOMEM: it was not added. */
enum err metadata_encode(struct arena *arena, const struct message_info *m, const void *record,
                         struct batch_builder *out);

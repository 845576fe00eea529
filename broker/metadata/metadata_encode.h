/* broker/metadata/metadata_encode.h: fills in Kafka's metadata records and encodes them into batches.
 *
 * Changes and snapshots both use these functions, so they encode the same state identically. Any thread.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "protocol/batch_builder.h"
#include "protocol/message.h"
#include "schema/metadata_records.h"

enum {
    METADATA_FRAME_VERSION = 1,
    METADATA_BATCH_BYTES_MAX =
        8 << 20, /* size limit for the records of one batch, the same as Kafka's */
};

/* The filled records point into the arguments, which are not copied. */
void metadata_fill_topic(struct topic_record *r, struct uuid id, struct bytes name);
void metadata_fill_config(struct config_record *r, int8_t resource_type, struct bytes resource,
                          const struct image_config *config);
void metadata_fill_producer_ids(struct producer_ids_record *r, int32_t broker_id,
                                int64_t next_producer_id);
void metadata_fill_feature(struct feature_level_record *r, struct bytes name, int16_t level);

/* Encodes the record in the arena and appends it to the batch. On ERR_LIMIT or ERR_NOMEM, it was not appended. */
enum err metadata_encode(struct arena *arena, const struct message_info *m, const void *record,
                         struct batch_builder *out);

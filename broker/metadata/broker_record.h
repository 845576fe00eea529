/* broker/metadata/broker_record.h: a broker of an image as Kafka's records have it, and back.
 *
 * What is read or filled in borrows from its source and from the arena.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image_edit.h"
#include "schema/metadata_records.h"

void broker_to_record(struct register_broker_record *r, const struct image_broker *b,
                      struct arena *arena);
void broker_to_change(struct broker_registration_change_record *r, const struct image_broker *old,
                      const struct image_broker *now);

/* What a node registers as its features: the feature level that it supports, and process.roles and cordoned.log.dirs, for which Kafka's records and
 * requests have no other room. */
struct broker_feature {
    struct bytes name;
    int16_t lowest, highest;
};
enum { BROKER_FEATURES_MAX = 3 };
/* Returns how many there are. */
int32_t broker_features(const struct image_broker *b,
                        struct broker_feature out[BROKER_FEATURES_MAX]);
/* The reverse, for one of them. An unknown name is ignored. */
void broker_feature_take(struct image_broker *b, struct bytes name, int16_t highest);

/* These say OK, ERR_NOMEM, or ERR_CORRUPT: the broker is not there, or has registered anew since. */
enum err broker_record_apply(struct image_edit *edit, const struct register_broker_record *r,
                             struct arena *arena);
enum err broker_change_apply(struct image_edit *edit,
                             const struct broker_registration_change_record *r);
enum err broker_removal_apply(struct image_edit *edit, const struct unregister_broker_record *r);

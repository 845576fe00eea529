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

/* process.roles as a feature of the node, the only form in which Kafka's records and requests have room for it. */
#define BROKER_ROLES BYTES("process.roles")
/* 0: it has both roles, and the feature is left out. */
int16_t broker_roles_level(const struct image_broker *b);
/* Another name than BROKER_ROLES says nothing. */
void broker_roles_take(struct image_broker *b, struct bytes feature, int16_t level);

/* These say OK, ERR_NOMEM, or ERR_CORRUPT: the broker is not there, or has registered anew since. */
enum err broker_record_apply(struct image_edit *edit, const struct register_broker_record *r,
                             struct arena *arena);
enum err broker_change_apply(struct image_edit *edit,
                             const struct broker_registration_change_record *r);
enum err broker_removal_apply(struct image_edit *edit, const struct unregister_broker_record *r);

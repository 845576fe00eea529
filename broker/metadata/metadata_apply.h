/* broker/metadata/metadata_apply.h: what a metadata record makes of an image.
 *
 * The same for a record that is being written, one that a start reads and one that another node has decided. Errors are
 * sticky: after one, nothing is applied any more. For broker/metadata/metadata_records.c.
 */
#pragma once

#include "base/arena.h"
#include "broker/config/config.h"
#include "broker/image/image_edit.h"
#include "protocol/message.h"

struct metadata_applier;
struct snapshot_output;

/* `base` NULL: from nothing. What is not in the image yet lies in the arena. */
enum err metadata_applier_new(const struct config *config, const struct image *base,
                              struct arena *arena, struct metadata_applier **out);
void metadata_applier_free(struct metadata_applier *a); /* NULL is allowed */

/* NULL: a type that is not known here. */
const struct message_info *metadata_record_type(uint32_t key);
/* Does the cluster's feature level allow writing a record of this type? */
bool metadata_record_is_allowed(const struct metadata_applier *a, const struct message_info *m);
/* ERR_CORRUPT: it does not fit what came before. ERR_UNSUPPORTED: it sets a feature level that this build does not have. */
enum err metadata_apply(struct metadata_applier *a, const struct message_info *m,
                        const void *record);
/* All so far is in the image; the arena may be reset. */
void metadata_apply_flush(struct metadata_applier *a);

/* Without what is not flushed. */
struct image_edit *metadata_applier_edit(struct metadata_applier *a);
int64_t metadata_applier_next_producer_id(const struct metadata_applier *a);
/* The image; nothing more can be applied. */
enum err metadata_applier_finish(struct metadata_applier *a, int64_t version,
                                 const struct image **out);

/* The reverse: writes the records of all kinds that rebuild an image (broker/metadata/metadata_state.h). Any thread. */
void metadata_state_write(struct snapshot_output *out);

/* broker/metadata/metadata_apply.h: applies metadata records to an image.
 *
 * The same code handles new records, records replayed at startup, and records replicated from the controller. Errors are
 * sticky: after the first, nothing more is applied. For broker/metadata/metadata_records.c.
 */
#pragma once

#include "base/arena.h"
#include "broker/config/config.h"
#include "broker/image/image_edit.h"
#include "protocol/message.h"

struct metadata_applier;
struct snapshot_output;

/* With `base` NULL, starts from an empty image. The arena holds changes until they are flushed to the image. */
enum err metadata_applier_new(const struct config *config, const struct image *base,
                              struct arena *arena, struct metadata_applier **out);
void metadata_applier_free(struct metadata_applier *a); /* `a` may be NULL */

/* Returns NULL for an unknown record type. */
const struct message_info *metadata_record_type(uint32_t key);
/* True if the cluster's feature level allows writing a record of this type. */
bool metadata_record_is_allowed(const struct metadata_applier *a, const struct message_info *m);
/* Applies one record. Returns ERR_CORRUPT if it contradicts earlier records, and ERR_UNSUPPORTED if it sets a feature level that this
 * build does not support. */
enum err metadata_apply(struct metadata_applier *a, const struct message_info *m,
                        const void *record);
/* Moves all buffered changes into the image. Afterwards the arena may be reset. */
void metadata_apply_flush(struct metadata_applier *a);

/* Returns the image edit that is being built. It lacks the changes made since the last metadata_apply_flush(). */
struct image_edit *metadata_applier_edit(struct metadata_applier *a);
int64_t metadata_applier_next_producer_id(const struct metadata_applier *a);
/* Produces the final image. No more records can be applied afterwards. */
enum err metadata_applier_finish(struct metadata_applier *a, int64_t version,
                                 const struct image **out);

/* The reverse of applying: writes all records needed to rebuild an image (broker/metadata/metadata_state.h). Any thread. */
void metadata_state_write(struct snapshot_output *out);

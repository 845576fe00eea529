/* broker/metadata/schema_records.h: converts between changes of the schema store and their metadata records. */
#pragma once

#include "broker/image/image_edit.h"
#include "broker/image/schema_store.h"

struct metadata;

union schema_records {
    struct schema_record schema;
    struct subject_version_record version;
    struct remove_subject_version_record version_removal;
    struct schema_setting_record setting;
    struct schema_context_record context;
};

/* Fills in the record of a change, and returns its type. The record points into the change and the arena. Check the arena for
 * exhaustion. */
const struct message_info *schema_change_to_record(const struct schema_change *change,
                                                   struct arena *arena, union schema_records *out);

/* Inside decide() on core 0: writes the change's record, as metadata_put_record() does. */
void metadata_put_schema_change(struct metadata *m, const struct schema_change *change);
/* Call at the end of every change, so that schema_versions_ever() does not fall. */
void metadata_count_removed_versions(struct metadata *m);
/* Returns the schema store with all records written so far. The next record frees it, unless the caller holds a reference. Call it
 * inside decide() on core 0. */
const struct schema_store *metadata_pending_schemas(struct metadata *m);
/* Inside decide() on core 0: the offset of the next record. An image with at least this version has all records written so far. */
int64_t metadata_next_offset(const struct metadata *m);

/* These apply a record to the edit. They return ERR_CORRUPT for a value that no version of Weir writes, or ERR_NOMEM. */
enum err schema_record_apply(struct image_edit *edit, const struct schema_record *r,
                             struct arena *scratch);
enum err subject_version_apply(struct image_edit *edit, const struct subject_version_record *r);
enum err subject_version_removal_apply(struct image_edit *edit,
                                       const struct remove_subject_version_record *r);
enum err schema_setting_apply(struct image_edit *edit, const struct schema_setting_record *r);
enum err schema_context_apply(struct image_edit *edit, const struct schema_context_record *r);

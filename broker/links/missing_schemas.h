/* broker/links/missing_schemas.h: the durable list of the schemas that mirrored records use, and that could not be copied.
 *
 * schema_copy.h adds and removes the entries, and the step `schemas` tries them again.
 * FORMAT  An entry is the registry's configuration for the scope "weir-missing-schema/SUBJECT/ID", where ID is a number or a GUID. So
 *         every release with a registry can store it.
 * OWNER   Any core; a retry belongs to the core of its run.
 */
#pragma once

#include "broker/image/schema_store.h"
#include "broker/links/sync_call.h"
#include "protocol/registry/wire_format.h"

enum { MISSING_SCHEMA_SCOPE_BYTES = 320, MISSING_SCHEMAS_PER_SUBJECT_MAX = 1024 };

/* In these functions, `subject` is TOPIC-key or TOPIC-value. The result points into `out`. */
struct bytes missing_schema_scope(char out[MISSING_SCHEMA_SCOPE_BYTES], struct bytes subject,
                                  const struct wire_field *field);
bool missing_schema_is_listed(const struct schema_store *s, struct bytes subject,
                              const struct wire_field *field);
int32_t missing_schemas_of_subject(const struct schema_store *s, struct bytes subject);
int32_t missing_schemas_of_topic(const struct schema_store *s, struct bytes topic);
/* The records of any topic may use a subject that is named after a record type. Conflicts in such subjects are listed for the whole
 * link, under the name that this function returns. The result is empty if the link skips that check. */
struct bytes missing_schema_link_subject(char out[MISSING_SCHEMA_SCOPE_BYTES],
                                         const struct link_record *link);
/* Could another registry count up to this id? Binary data that only looks like an id is usually far larger. */
bool missing_schema_may_collide(const struct wire_field *field);
/* Empty for any other kind of subject. */
struct bytes missing_schema_topic(struct bytes subject);

/* May the link store a schema with this id in the default context? ERR_USAGE, with a reason, if the id is free here and listed for a
 * topic from another source, whose records would then be decoded with that schema. It reads the whole list. */
enum err missing_schemas_check_id(const struct image *image, const struct link_record *link,
                                  int32_t id);
/* Fails the step with the message for SCHEMA_CONFLICT. */
void missing_schemas_report_conflict(struct sync_call *call, struct bytes subject, int32_t id);

struct missing_schemas_retry {
    struct sync_call *call;
    struct schema_copy *copy; /* the step's cancel() passes it to schema_copy_cancel() */

    /* Private from here on. */
    struct schema_range entries;
    int32_t first, visited, failures;
    uint64_t until_us;
    struct bytes subject, id;
    struct wire_field field;
};

/* Copies the listed schemas of the run's topics, and finishes the run, which fails if any is left. */
void missing_schemas_retry(struct missing_schemas_retry *r, struct sync_call *call);

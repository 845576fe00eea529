/* broker/links/missing_schemas.h: a link's use of the list of schemas that could not be copied (broker/image/schema_missing.h).
 *
 * schema_copy.h adds and removes the entries, and the step `schemas` tries them again. Any core may read the list.
 */
#pragma once

#include "broker/image/schema_missing.h"
#include "broker/links/step.h"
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
/* Returns TOPIC, or an empty name for any other kind of subject. */
struct bytes missing_schema_topic(struct bytes subject);

/* schema_missing_check_id() and schema_reservation_check() for an id in the default context. A controller of an older release does
 * not make these checks itself. */
enum err missing_schemas_check_id(const struct image *image, const struct link_record *link,
                                  int32_t id);
/* Fails the step with the message for SCHEMA_CONFLICT. */
void missing_schemas_report_conflict(struct task *t, struct bytes subject, int32_t id);

struct missing_schemas_retry {
    struct task *task;
    struct schema_copy *copy; /* the step's release() passes it to schema_copy_cancel() */

    /* Private from here on. */
    struct schema_range entries;
    int32_t first, visited, failures;
    uint64_t until_us;
    struct schema_missing entry;
    struct wire_field field;
};

/* Copies the listed schemas of the step's topics, and finishes the step, which fails if any is left. */
void missing_schemas_retry(struct missing_schemas_retry *r, struct task *t);

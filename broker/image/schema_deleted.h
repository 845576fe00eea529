/* broker/image/schema_deleted.h: keeps a permanently deleted id from getting another schema, because stored records may still carry it.
 *
 * TOMBSTONE  The GUID that a deleted id had. An import, a link or a restore may bring only that schema back.
 * BOUND      A context's free ids up to its bound may have been deleted without a tombstone: by an older release, or because there were
 *            too many. Until a bound is stored, it is the context's highest id. So it must be stored before the context skips any id.
 * FORMAT     Both are configurations of the registry under SCHEMA_DELETED_PREFIX, so every release with a registry can store them. Any
 *            configuration for SCHEMA_DELETED_RELEASE turns the check off, until the next permanent deletion.
 * OWNER      Any thread.
 */
#pragma once

#include "broker/image/schema_reservation.h"

#define SCHEMA_DELETED_PREFIX  "weir-deleted-ids/"
#define SCHEMA_DELETED_RELEASE SCHEMA_RELEASED_PREFIX "deleted"

/* A configuration to store. */
struct schema_deleted_mark {
    char scope[48], value[64];
};

struct schema_deleted_mark schema_deleted_tombstone(const struct stored_schema *schema);
/* The context's bound, raised to at least `id`. */
struct schema_deleted_mark schema_deleted_bound(const struct schema_store *s, struct bytes context,
                                                int32_t id);

/* Returns ERR_USAGE, with a reason that says what to do, if the schema's id may have belonged to another one. Reads only the schema's
 * context, id and GUID. */
enum err schema_deleted_check(const struct schema_store *s, const struct stored_schema *schema);

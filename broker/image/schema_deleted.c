/* broker/image/schema_deleted.c: formats and reads tombstones and bounds.
 *
 * A scope has a hash of the context, whose name can be as long as a scope. A value uses a field that takes any text.
 */
#include "broker/image/schema_deleted.h"

#include "base/crc32c.h"
#include "protocol/registry/schema_id_range.h"

#include <stdio.h>

#define SCOPE_FORMAT SCHEMA_DELETED_PREFIX "%08" PRIx32
#define VALUE_START  "{\"compatibilityGroup\":\""

static struct bytes stored(const struct schema_store *s, const char *scope)
{
    return schema_store_setting(s, SCHEMA_SETTING_CONFIG, bytes_of(scope));
}

struct schema_deleted_mark schema_deleted_tombstone(const struct stored_schema *schema)
{
    struct schema_deleted_mark mark;
    char guid[UUID_TEXT_BYTES + 1];

    uuid_text(schema->guid, guid);
    (void)snprintf(mark.scope, sizeof(mark.scope), SCOPE_FORMAT "/%d", crc32c(0, schema->context),
                   schema->id);
    (void)snprintf(mark.value, sizeof(mark.value), VALUE_START "%s\"}", guid);
    return mark;
}

/* Returns the context's bound, and sets mark->scope to the place where it is stored. */
static int64_t read_bound(const struct schema_store *s, struct bytes context,
                          struct schema_deleted_mark *mark)
{
    const int32_t highest = schema_store_highest_id(s, context);
    int64_t bound = 0;

    (void)snprintf(mark->scope, sizeof(mark->scope), SCOPE_FORMAT, crc32c(0, context));
    struct bytes value = stored(s, mark->scope);

    if (!bytes_starts_with(value, BYTES(VALUE_START))) {
        return schema_id_is_from_range(highest) ? 0 : highest;
    }
    value = bytes_slice(value, strlen(VALUE_START), SIZE_MAX);
    return bytes_to_i64(bytes_take_until(&value, '"'), &bound) == OK ? bound : highest;
}

struct schema_deleted_mark schema_deleted_bound(const struct schema_store *s, struct bytes context,
                                                int32_t id)
{
    struct schema_deleted_mark mark;
    const int64_t bound = read_bound(s, context, &mark);

    (void)snprintf(mark.value, sizeof(mark.value), VALUE_START "%" PRId64 "\"}",
                   MAX(bound, (int64_t)id));
    return mark;
}

enum err schema_deleted_check(const struct schema_store *s, const struct stored_schema *schema)
{
    struct schema_deleted_mark mark = schema_deleted_tombstone(schema);
    const struct bytes tombstone = stored(s, mark.scope);
    const bool is_free = tombstone.at != NULL
                             ? bytes_equal(tombstone, bytes_of(mark.value))
                             : schema->id == 0 || schema_id_is_from_range(schema->id) ||
                                   schema->id > read_bound(s, schema->context, &mark);
    struct stored_schema existing;

    if (is_free || stored(s, SCHEMA_DELETED_RELEASE).at != NULL ||
        schema_store_schema(s, schema->context, schema->id, &existing)) {
        return OK;
    }
    return fail(ERR_USAGE,
                "records may use id %d for a deleted schema. To allow it: " SCHEMA_RELEASE_COMMAND
                "deleted",
                schema->id);
}

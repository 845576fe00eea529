/* broker/image/schema_ids.c: chooses ranges of schema ids.
 *
 * A range ends at the end of an aligned block, so the last assigned id also tells where the range ends. Two clusters that cannot reach each other collide only if
 * their ranges begin within as many ids as they assign meanwhile. The first range has 31 million possible starts. Each new range uses
 * up a fixed part of the remaining ids, which leaves room for more than 500 of them.
 */
#include "broker/image/schema_ids.h"

#define SCHEMA_IDS_CURSOR BYTES("id-range")
#define REMOVED_VERSIONS  BYTES("removed-versions")

enum {
    REMOVED_VERSIONS_MAX =
        SCHEMA_RANGES_START - 1, /* so that the count is not taken for an id of a range */
    BLOCK_IDS = 1 << 16,
    SPREAD_PART = 64, /* the possible starts of a range are spread over 1/64 of the remaining ids */
    /* 1/2048 of the remaining ids is left for a registry that counts up from the highest id. */
    GAP_PART = 2048,
    SPREAD_IDS_MIN = BLOCK_IDS,
    /* An import of a higher id would leave no room above it, so ranges do not try to stay above such an id. */
    FOLLOWED_ID_MAX = 2000 * 1000 * 1000,
};

bool schema_context_is_hidden(struct bytes name)
{
    return bytes_equal(name, SCHEMA_IDS_CURSOR) || bytes_equal(name, REMOVED_VERSIONS);
}

int32_t schema_versions_ever(const struct schema_store *s)
{
    return schema_store_version_count(s) +
           MIN(schema_store_highest_id(s, REMOVED_VERSIONS), (int32_t)REMOVED_VERSIONS_MAX);
}

struct schema_change schema_versions_count_removed(const struct schema_store *s, int32_t count)
{
    const int64_t total = (int64_t)schema_store_highest_id(s, REMOVED_VERSIONS) + count;

    return (struct schema_change){
        .kind = SCHEMA_CONTEXT_PUT,
        .context = {.name = REMOVED_VERSIONS,
                    .highest_id = (int32_t)MIN(total, (int64_t)REMOVED_VERSIONS_MAX),
                    .is_deleted = true}};
}

static int32_t cursor_of(const struct schema_store *s)
{
    return schema_store_highest_id(s, SCHEMA_IDS_CURSOR);
}

int32_t schema_ids_range_end(int32_t id)
{
    return id | (BLOCK_IDS - 1);
}

bool schema_ids_need_range(const struct schema_store *s, struct bytes context)
{
    return cursor_of(s) > 0 || schema_id_is_from_range(schema_store_highest_id(s, context));
}

bool schema_ids_is_own(const struct schema_store *s, int32_t id)
{
    return schema_id_is_from_range(id) && id <= cursor_of(s) &&
           cursor_of(s) <= schema_ids_range_end(id);
}

bool schema_ids_is_upcoming(const struct schema_store *s, int32_t id)
{
    return cursor_of(s) > 0 && id > cursor_of(s) && id <= schema_ids_range_end(cursor_of(s));
}

int32_t schema_ids_next(const struct schema_store *s, uint64_t random)
{
    const int32_t cursor = cursor_of(s);
    int32_t highest = MAX(cursor, (int32_t)SCHEMA_RANGES_START);

    if (cursor > 0 && cursor < schema_ids_range_end(cursor)) {
        return cursor + 1;
    }
    for (int32_t at = 0; at < schema_store_context_count(s); at++) {
        const int32_t id = schema_store_context_at(s, at).highest_id;

        highest = id <= FOLLOWED_ID_MAX ? MAX(highest, id) : highest;
    }
    const int32_t left = SCHEMA_RANGES_END - highest, spread = left / SPREAD_PART;

    if (spread < SPREAD_IDS_MIN) {
        return 0;
    }
    return highest + BLOCK_IDS + left / GAP_PART + (int32_t)(random % (uint64_t)spread);
}

struct schema_change schema_ids_assign(int32_t id)
{
    return (struct schema_change){
        .kind = SCHEMA_CONTEXT_PUT,
        .context = {.name = SCHEMA_IDS_CURSOR, .highest_id = id, .is_deleted = true}};
}

bool schema_ids_require_range(const struct schema_store *s, struct schema_change *out)
{
    return cursor_of(s) == 0 && schema_ids_leave_range(s, out);
}

bool schema_ids_leave_range(const struct schema_store *s, struct schema_change *out)
{
    *out = schema_ids_assign(schema_ids_range_end(cursor_of(s)));
    return out->context.highest_id != cursor_of(s);
}

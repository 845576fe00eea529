/* broker/image/schema_ids.h: schema ids for a cluster that shares records with another history.
 *
 * That history may be a link's source, a lost cluster, or this cluster before its state went back in time. It may have assigned ids that
 * are unknown here, and may still do so. So this cluster stops counting from the highest id, and takes the ids of all contexts from a
 * range of its own, which lies at a random place far above every known id.
 *
 * KEEPING  A cluster keeps its range through any number of failovers, so they use up no ids. It leaves the range when that is full, or
 *          when a copy of the cluster may have used it too. The next range is chosen only when an id is needed.
 * OTHERS   A context reports the end of the range as its highest id, so a registry that copies it continues after the range.
 * FORMAT   The last id that was assigned is the highest id of a deleted context that no client can name. So every release with a registry
 *          can store it. A second such context stores the count of removed versions, for schema_versions_ever().
 *
 * Any thread.
 */
#pragma once

#include "broker/image/schema_store.h"
#include "protocol/registry/schema_id_range.h"

/* True for the contexts that store the last assigned id and the count of removed versions. They belong to one cluster, and must not be
 * copied to another. */
bool schema_context_is_hidden(struct bytes name);

/* The number of versions, plus the count of removed ones. It never falls, so a lower number means older metadata. */
int32_t schema_versions_ever(const struct schema_store *s);
/* The change that counts `count` more versions as removed. */
struct schema_change schema_versions_count_removed(const struct schema_store *s, int32_t count);

/* True once the cluster takes its ids from a range, or if the context has ids from another cluster's range. */
bool schema_ids_need_range(const struct schema_store *s, struct bytes context);
/* Returns the next id of the current range, or the first id of a new range whose position depends
 * on `random`. Returns 0 if there is no room for another range. */
int32_t schema_ids_next(const struct schema_store *s, uint64_t random);
/* The last id of the range that contains `id`. */
int32_t schema_ids_range_end(int32_t id);
/* An own id is one that the current range has already assigned. An upcoming id is in the rest of that range. */
bool schema_ids_is_own(const struct schema_store *s, int32_t id);
bool schema_ids_is_upcoming(const struct schema_store *s, int32_t id);

/* The change that marks the result of schema_ids_next() as assigned. */
struct schema_change schema_ids_assign(int32_t id);
/* Set *out to the change that makes the cluster use a range, or leave its range for a new one. Both return false if no change is needed. */
bool schema_ids_require_range(const struct schema_store *s, struct schema_change *out);
bool schema_ids_leave_range(const struct schema_store *s, struct schema_change *out);

/* broker/tiering/remote_rebuild.h: rebuilds a partition's list of objects from a listing of its folder. No I/O; any thread.
 *
 * A folder may also hold objects that never counted, objects of another history, and both versions of a rewritten object. `found` has
 * the entries of all data keys, in any order.
 */
#pragma once

#include "broker/tiering/remote_list.h"

/* Fills the empty list with the objects of the range, and reorders `found`. Where an object is missing, another upload of the same
 * offsets takes its place, or the list has a hole. ERR_NOMEM. */
enum err remote_rebuild(struct remote_entry *found, size_t count, const struct remote_range *range,
                        struct remote_list *out);
/* The range for a folder without a manifest: from the first offset to the newest object. `count` is at least 1. */
struct remote_range remote_rebuild_guess(const struct remote_entry *found, size_t count);
/* Extends a manifest's range by the objects that were uploaded after it, and stops once the range has reached `end`. Such objects hold
 * only committed records. `found` must be in the order of the listing. */
void remote_rebuild_extend(const struct remote_entry *found, size_t count, int64_t end,
                           struct remote_range *range);

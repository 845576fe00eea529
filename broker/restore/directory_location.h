/* broker/restore/directory_location.h: <data>/location, which tells a backup that was put back in place from a copy that runs elsewhere.
 *
 * A location is a host name, a directory path and the listeners. The file names the location in which the directory last had access to
 * the object store. A new location alone proves nothing, because a container gets a new host name whenever it is created. Together with
 * a sign of a copy, it means that the original may still exist. store_claim.h then leaves the store to the original.
 *
 * `weir cluster restore` makes the present location the saved one. All functions run on core 0.
 */
#pragma once

#include "broker/core/core.h"

enum location_finding {
    LOCATION_UNDECIDED,
    LOCATION_IS_COPY,
    LOCATION_IS_DECIDED, /* the node has access, or the metadata now marks the cluster as a copy */
};

/* Module hooks. Opening blocks, and creates the file if the node has an object store. It fails only with ERR_NOMEM: a disk error is
 * logged, and directory_location_update() repeats the write. */
enum err directory_location_open(struct core *c);
void directory_location_free(struct core *c);

/* The following need an object store. */

/* True from a change of the location until LOCATION_IS_DECIDED. */
bool directory_has_moved(const struct core *c);
/* True if it has moved, and was recognized as a copy in this run or an earlier one. */
bool directory_is_moved_copy(const struct core *c);
/* Notes the result of a heartbeat check, and saves any change in the background. */
void directory_location_update(struct core *c, enum location_finding finding);

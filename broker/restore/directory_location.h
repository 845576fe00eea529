/* broker/restore/directory_location.h: <data>/location, which tells a backup that was put back in place from a copy that runs elsewhere.
 *
 * A location is a host name, an absolute directory path and the listeners. The file names the location in which the directory last had access to
 * the object store. A new location alone proves nothing, because a container gets a new host name whenever it is created. Together with
 * a sign of a copy, it means that the original may still exist. store_claim.h then leaves the store to the original.
 *
 * `weir cluster restore` makes the present location the saved one. All functions run on core 0.
 */
#pragma once

#include "broker/core/core.h"

enum location_state {
    LOCATION_NONE, /* the directory is new or from an older release, and has not had access since */
    LOCATION_SAME,
    LOCATION_MOVED,
    LOCATION_MOVED_COPY, /* has moved, and was recognized as a copy in this run or an earlier one */
};

enum location_finding {
    LOCATION_UNDECIDED,
    LOCATION_IS_COPY,
    LOCATION_IS_DECIDED, /* the node has access, or the metadata now marks the cluster as a copy */
};

/* Module hooks. Opening blocks, and may write the file. It fails only with ERR_NOMEM: a disk error is
 * logged, and directory_location_update() repeats the write. */
enum err directory_location_open(struct core *c);
void directory_location_free(struct core *c);

/* The following need an object store. */

/* Every state changes to LOCATION_SAME with LOCATION_IS_DECIDED. */
enum location_state directory_location(const struct core *c);
/* Notes the result of a heartbeat check, and saves any change in the background. */
void directory_location_update(struct core *c, enum location_finding finding);

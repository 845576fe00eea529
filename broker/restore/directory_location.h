/* broker/restore/directory_location.h: <data>/location, which tells a backup that was put back in place from a copy that runs elsewhere.
 *
 * A location is a host name, an absolute directory path and the listeners. The file names the location in which the directory last had
 * access to the object store, and the last heartbeat that it knew as its cluster's. A new location alone proves nothing, because a
 * container gets a new host name whenever it is created. But unless the directory is still the same one (directory_identity.h),
 * it means that the original may still exist. store_claim.h then leaves the store to the original.
 *
 * The present location also becomes the saved one after `weir cluster restore`, when the operator confirms a copy (store_claim.h),
 * and while the cluster has no __remote_log_state. The id of that topic names the heartbeat, so a cluster without it has no original.
 * The functions run on core 0.
 */
#pragma once

#include "broker/core/core.h"

enum location_state {
    LOCATION_SAME,
    LOCATION_UNKNOWN,  /* the directory is from an older release, and has had no access since */
    LOCATION_OLD_COPY, /* likewise, and it is a copy, which may have been put back in place */
    LOCATION_NEW,      /* the directory began empty in a cluster, and has never had access */
    LOCATION_MOVED,    /* the same directory is in another location */
    LOCATION_OTHER_VOLUME, /* it has moved, and cannot show that it is the same directory: it may be a snapshot */
    LOCATION_MOVED_COPY, /* it has moved, and was recognized as a copy in this run or an earlier one */
    LOCATION_MARKED_COPY, /* it is not in its place, and the metadata has had a mark that an operator can remove */
};

enum location_finding {
    LOCATION_UNDECIDED,
    LOCATION_IS_COPY,
    LOCATION_IS_MARKED,
    LOCATION_IS_DECIDED, /* the node has access, or the operator has confirmed the copy; leads to LOCATION_SAME */
};

/* Module hooks. Opening blocks, and may write the file. It fails only with ERR_NOMEM: a disk error is logged, and
 * directory_location_update() repeats the write. */
enum err directory_location_open(struct core *c);
void directory_location_image_changed(struct core *c, const struct image *old);
void directory_location_free(struct core *c);

/* The following need an object store. */

/* Other cores use node.has_unconfirmed_location. */
enum location_state directory_location(const struct core *c);
/* The timestamp of the last heartbeat that was noted, or 0. For a directory from an older release, the end of its last run. */
int64_t directory_heartbeat_ms(const struct core *c);
/* Notes a heartbeat that this node writes, or has read as its cluster's. The next update saves it. */
void directory_note_heartbeat(struct core *c, int64_t written_ms);
/* Notes the result of a heartbeat check, and saves any change in the background. */
void directory_location_update(struct core *c, enum location_finding finding);

/* broker/restore/deletion_report.h: tells the controller which deleted folders a heartbeat has brought to the store.
 *
 * Requests wait for that; see remote_deletion_is_pending(). Everything runs on core 0 of the heartbeat's writer.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/image/image.h"
#include "schema/alter_remote_folders.h"
#include "schema/remote_snapshots.h"

/* A zeroed struct is ready for use. Its fields are private. */
struct deletion_report {
    uint64_t prepared_us;
    struct alter_remote_folders_request request;
    struct alter_remote_folders_response response;
};

/* Notes the pending deletions of the core's image, in the task's arena. Call it when a heartbeat is encoded from that image. */
void deletion_report_prepare(struct deletion_report *r, struct task *t);
/* Call it when that heartbeat is in the cluster's store. Returns false, and starts no step, if there is nothing to report. */
bool deletion_report_send(struct deletion_report *r, struct task *t, task_step *next);
/* Returns the milliseconds until a heartbeat may be written for a new deletion. */
int64_t deletion_report_delay_ms(const struct deletion_report *r, const struct core *c);

/* True if the cluster's own heartbeat shows a deletion that the image lacks. The node is then a deposed writer, and must not replace
 * the heartbeat, because that deletion may have been acknowledged. */
bool heartbeat_has_later_deletion(const struct cluster_heartbeat *h, const struct image *image);

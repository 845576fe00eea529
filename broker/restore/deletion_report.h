/* broker/restore/deletion_report.h: makes the deleted folders of a heartbeat final, and tells the controller.
 *
 * Requests wait for that; see remote_deletion_is_pending(). A late write may replace the heartbeat with an older one, so the report
 * first stores a copy of it under a new key (cluster_files.h). Everything runs on core 0 of the heartbeat's writer.
 */
#pragma once

#include "broker/tiering/store_task.h"
#include "schema/alter_remote_folders.h"

/* The caller initializes the task and zeroes the rest. */
struct deletion_report {
    struct store_task store;

    /* Private. */
    task_step *done;
    uint64_t prepared_us;
    int64_t version; /* of the heartbeat's image */
    struct bytes heartbeat;
    struct alter_remote_folders_request request;
    struct alter_remote_folders_response response;
};

/* Notes the pending deletions of the core's image. `heartbeat` was encoded from that image, and must stay valid until the report is sent. */
void deletion_report_prepare(struct deletion_report *r, struct bytes heartbeat);
/* Call it when that heartbeat is in the cluster's store. `done` gets the report's task, and finds a failure of the store there. It may
 * run before this function returns. */
void deletion_report_send(struct deletion_report *r, task_step *done);
/* For a copy of a cluster: reports the pending deletions without using the store. `done` is as above. */
void deletion_report_waive(struct deletion_report *r, task_step *done);
/* Returns the milliseconds until a heartbeat may be written for a new deletion. */
int64_t deletion_report_delay_ms(const struct deletion_report *r);

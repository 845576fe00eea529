/* broker/sqs/forward/move_report.h: stores a move task's progress on one partition in the cluster's metadata.
 *
 * Progress is stored at most once a second, so the count of moved messages can be too low after a failover.
 *
 * OWNER    The partition's core.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/sqs/forward/forwarding.h"
#include "schema/alter_move_task.h"

/* alter_move_task_request.action */
#define MOVE_ACTION_START  "Start"
#define MOVE_ACTION_CANCEL "Cancel"
#define MOVE_ACTION_REPORT "Report"

/* The caller zeroes it, and sets the fields up to `done`. */
struct move_report {
    struct move_progress progress;
    char failure[FORWARD_REASON_BYTES]; /* if not empty, the task has failed */
    bool is_unsaved;
    /* Called once for each start, never inside it. is_unsaved is then false if the progress was stored, or the task is gone. */
    void (*done)(struct move_report *r);

    /* Private to move_report.c. */
    uint64_t started_us;
    struct arena arena;
    struct broker_call call;
    struct alter_move_task_response response;
};

/* True if the progress has changed, and either the task has ended here or the last report is old enough. */
bool move_report_is_due(const struct move_report *r, uint64_t now_us);
void move_report_start(struct core *c, struct move_report *r, struct uuid topic_id,
                       int32_t partition, struct uuid task_id);
/* Cancels a report that is in progress. */
void move_report_deinit(struct move_report *r);

/* broker/links/upgrade_check.h: checks that a failover below feature level 5 does not depend on version 0.2.0.
 *
 * A link task of that version writes no first offsets (protocol/first_offsets.h), and a leader of that version does not pause retention. So
 * all live brokers must be newer, and the current task must have read the source's groups. Any core.
 */
#pragma once

#include "broker/calls/task.h"
#include "schema/api_versions.h"
#include "schema/link_status.h"

struct upgrade_check {
    struct task task; /* its failure is the result: the obstacle, and what to do */

    /* Private. */
    struct uuid link_id;
    task_step *done;
    int32_t broker; /* the one that is being asked, in order of id */
    struct api_versions_response versions;
    struct link_status_response status;
};

/* Calls done() later. Call task_deinit() on the task before the check is freed or started again. */
void upgrade_check_start(struct upgrade_check *u, struct core *c, struct uuid link_id,
                         task_step *done);

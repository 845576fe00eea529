/* broker/coordinators/share/share_describe.h: describes all partitions of a share group, including newly added partitions.
 *
 * If a partition was added to a topic where the group already has state, the added partition is first initialized to offset 0. Its
 * consumer (broker/queues/share_rights.h) is copied from an existing partition, so the result does not depend on who sent the request.
 */
#pragma once

#include "broker/coordinators/share/share_job.h"

/* Starts a job that describes the group. Use it instead of share_job_start(). done() may be called with a different job, which has the
 * same `at` and `records_max`. An added partition that could not be initialized has the error COORDINATOR_NOT_AVAILABLE. */
void share_describe_start(struct share_job *job);

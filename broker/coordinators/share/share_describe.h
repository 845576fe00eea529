/* broker/coordinators/share/share_describe.h: describes all partitions of a share group, including those added to its topics.
 *
 * An added partition is first initialized to offset 0, if the group has state on another partition of that topic. The new state
 * inherits that partition's consumer (broker/queues/share_rights.h), so the result does not depend on who sent the request.
 */
#pragma once

#include "broker/coordinators/share/share_job.h"

/* Use instead of share_job_start(). done() may get another job, with the same `at` and `records_max`. An added partition that could
 * not be initialized has the error COORDINATOR_NOT_AVAILABLE. */
void share_describe_start(struct share_job *job);

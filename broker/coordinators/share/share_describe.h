/* broker/coordinators/share/share_describe.h: describes all partitions of a share group, including those added to its topics.
 *
 * An added partition is started at offset 0 first, if the group has started on another partition of that topic. The new state
 * inherits that partition's consumer (broker/queues/share_rights.h), so it does not matter who asks.
 */
#pragma once

#include "broker/coordinators/share/share_job.h"

/* In place of share_job_start(). done() gets a job with the same `at` and `records_max`. An added partition that could not be
 * started has the error COORDINATOR_NOT_AVAILABLE. */
void share_describe_start(struct share_job *job);

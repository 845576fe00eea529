/* broker/queues/state_topic_survey.h: asks the other nodes whether their metadata has __share_group_state.
 *
 * For a node that cannot update its own metadata. A core runs one survey at a time, for all its partitions. Call on that core.
 */
#pragma once

#include "broker/core/core.h"

/* Does nothing if a survey is running or has begun in the last second, or if memory is short. */
void state_topic_survey_start(struct core *c);
/* True if a survey has shown that no share group had stored anything by `time_us`, on the clock of c->now_us. */
bool state_topic_was_unused_at(const struct core *c, uint64_t time_us);
/* Cancels and frees the survey. Call before the peers are freed. */
void state_topic_survey_close(struct core *c);

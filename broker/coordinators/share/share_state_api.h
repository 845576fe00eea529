/* broker/coordinators/share/share_state_api.h: serves one partition of InitializeShareGroupState, DeleteShareGroupState or
 * ReadShareGroupStateSummary. Kafka sends these to a share coordinator; in Weir the partition's leader serves them.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/queues/share_admin.h"

/* Writes the result to `out`, the partition's entry in the response. Runs on the request's core. */
typedef void share_state_api_answer(struct request *rq, const struct share_admin *result,
                                    void *out);

/* Serves one partition of the request. `params` is copied, and its `done` is ignored. The request stays alive until answer() is
 * called. The errors are the same as in share_admin.h, except that the error is NOT_COORDINATOR if another node leads the partition.
 * `refusal` is the result of share_state_api_refusal(). */
void share_state_api_run(struct request *rq, const struct share_admin *params,
                         enum kafka_error refusal, share_state_api_answer *answer, void *out);

/* Checks authorization, feature level and group id. Returns the error for all partitions of the request, or KAFKA_NONE. */
enum kafka_error share_state_api_refusal(const struct request *rq, struct bytes group);

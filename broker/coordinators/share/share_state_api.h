/* broker/coordinators/share/share_state_api.h: serves one partition of InitializeShareGroupState, DeleteShareGroupState or
 * ReadShareGroupStateSummary. Kafka sends these to a share coordinator; here the partition's leader answers them.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/queues/share_admin.h"

/* Writes the result to `out`, the partition's place in the response. Runs on the request's core. */
typedef void share_state_api_answer(struct request *rq, const struct share_admin *result,
                                    void *out);

/* `question` is copied; its `done` is not used. The request is held until answer() was called. The errors are those of
 * share_admin.h, with NOT_COORDINATOR if another node leads. `refusal` is what share_state_api_refusal() returned. */
void share_state_api_run(struct request *rq, const struct share_admin *question,
                         enum kafka_error refusal, share_state_api_answer *answer, void *out);

/* The error for every partition of a request, or KAFKA_NONE. */
enum kafka_error share_state_api_refusal(const struct request *rq, struct bytes group);

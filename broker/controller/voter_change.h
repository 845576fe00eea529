/* broker/controller/voter_change.h: responds to AddRaftVoter and RemoveRaftVoter (KIP-853).
 *
 * The voters follow from the settings and the registered nodes (broker/metadata/members_follow.h), so manual changes are rejected.
 * The error says either that the node already is (or is not) a voter, or what the operator should do instead.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/quorum.h"

/* An AddRaftVoter or RemoveRaftVoter request in progress. Allocate it in the request's arena. */
struct voter_change {
    struct request *rq;      /* held until the response is filled in */
    struct bytes cluster_id; /* null if the cluster id is not checked */
    int32_t node;
    bool joins;              /* true: add the voter; false: remove it */
    enum kafka_error *error; /* `error` and `message` point to fields of the response */
    struct bytes *message;
    struct quorum_query query;
};

/* Fills in the response, always with an error other than KAFKA_NONE. Call it on the controller. */
void voter_change_answer(struct voter_change *v);

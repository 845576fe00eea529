/* broker/controller/voter_change.h: an operator names a controller that is to vote, or to vote no more (KIP-853).
 *
 * Which nodes vote follows from the settings and from which of them are there (broker/metadata/members_follow.h), so nothing is
 * changed by hand. What holds already is said so, and the rest is refused with what to do instead.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/quorum.h"

/* Embedded in the request's arena. */
struct voter_change {
    struct request *rq;      /* held until the answer is there */
    struct bytes cluster_id; /* null: any */
    int32_t node;
    bool joins;              /* false: it is to leave */
    enum kafka_error *error; /* the answer's fields */
    struct bytes *message;
    struct quorum_question question;
};

/* On the controller: the error is never KAFKA_NONE. */
void voter_change_answer(struct voter_change *v);

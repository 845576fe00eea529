/* broker/handlers/add_raft_voter.c: AddRaftVoter (KIP-853). Weir chooses the metadata voters automatically, so this changes nothing.
 * The response is built in broker/controller/voter_change.h.
 */
#include "schema/add_raft_voter.h"
#include "broker/handlers/handler.h"

#include "broker/controller/voter_change.h"

void handle_add_raft_voter(struct request *rq, const struct add_raft_voter_request *in,
                           struct add_raft_voter_response *out)
{
    struct voter_change *v = ARENA_NEW(rq->arena, struct voter_change);

    if (v != NULL) {
        *v = (struct voter_change){.rq = rq,
                                   .cluster_id = in->cluster_id,
                                   .node = in->voter_id,
                                   .joins = true,
                                   .error = &out->error_code,
                                   .message = &out->error_message};
        voter_change_answer(v);
    }
}

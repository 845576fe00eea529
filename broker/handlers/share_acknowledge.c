/* broker/handlers/share_acknowledge.c: ShareAcknowledge: a member of a share group accepts, releases, rejects or renews records,
 * or closes its share session (broker/coordinators/share/share_request.h).
 */
#include "schema/share_acknowledge.h"
#include "broker/coordinators/share/share_messages.h"
#include "broker/handlers/handler.h"

static void write_partition(struct arena *a, const struct share_target *t,
                            struct share_acknowledge_response_partition *out)
{
    (void)a;
    *out = (struct share_acknowledge_response_partition){
        .partition_index = t->id.partition,
        .error_code = t->ack_error,
        .error_message = t->part != NULL && t->part->request.ack_count > 0
                             ? t->part->result.ack_message
                             : BYTES_NULL,
        .current_leader = {.leader_id = t->leader.broker, .leader_epoch = t->leader.epoch},
    };
}

static void write_response(struct share_request *r)
{
    SHARE_RESPONSE_WRITE(r, share_acknowledge, write_partition);
}

void handle_share_acknowledge(struct request *rq, const struct share_acknowledge_request *in,
                              struct share_acknowledge_response *out)
{
    int32_t count = 0;

    (void)out;
    for (int32_t i = 0; i < in->topics.len; i++) {
        count += in->topics.at[i].partitions.len;
    }
    struct share_request *r = share_request_new(rq, count);
    if (r == NULL) {
        return;
    }
    SHARE_REQUEST_READ(r, share_acknowledge, in);
    r->done = write_response;
    share_request_start(r);
}

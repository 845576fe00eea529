/* broker/handlers/streams_group_heartbeat.c: StreamsGroupHeartbeat (KIP-1071), served by
 * broker/coordinators/groups/streams/streams_heartbeat.c.
 *
 * A joining member needs Describe on every topic of its topology. If the coordinator finds internal topics missing, the request creates
 * them with its caller's rights before it responds.
 */
#include "schema/streams_group_heartbeat.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/streams_topics.h"
#include "broker/coordinators/topic_visibility.h"
#include "broker/handlers/handler.h"

static struct bytes group_of(const struct coordinator_request *r)
{
    return ((const struct streams_group_heartbeat_request *)r->call.in)->group_id;
}

static void refuse(struct coordinator_call *c, enum kafka_error error)
{
    struct streams_group_heartbeat_response *out = c->out;

    streams_group_heartbeat_response_init(out);
    out->error_code = error;
    c->missing_topics = NULL;
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct streams_group_heartbeat_request *in = r->call.in;

    for (int32_t i = 0; in->topology != NULL && i < in->topology->subtopologies.len; i++) {
        if (!SUBTOPOLOGY_IS_VISIBLE(r->rq, in->topology->subtopologies.at[i])) {
            return KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
    }
    return KAFKA_NONE;
}

static void create_topics(struct coordinator_request *r)
{
    streams_topics_create(r->rq, r->call.missing_topics, r->call.out);
}

void handle_streams_group_heartbeat(struct request *rq,
                                    const struct streams_group_heartbeat_request *in,
                                    struct streams_group_heartbeat_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_streams_heartbeat);

    if (r != NULL) {
        r->refusal = group_streams_protocol_refusal(rq);
        r->key_of = group_of;
        r->refuse = refuse;
        r->authorize = authorize;
        r->done = create_topics;
        r->writes = in->member_epoch <= 0; /* the member joins or leaves */
        coordinator_request_start(r);
    }
}

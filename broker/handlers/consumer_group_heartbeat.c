/* broker/handlers/consumer_group_heartbeat.c: ConsumerGroupHeartbeat (KIP-848): a member is alive, says what it has
 * and hears what it shall have (broker/coordinators/groups/consumer/consumer_heartbeat.c).
 *
 * WHY      The only call of a consumer group: it joins, stays and leaves by it, so the answer never waits for others.
 */
#include "schema/consumer_group_heartbeat.h"
#include "broker/coordinators/group_machine.h"
#include "broker/handlers/handler.h"

static struct bytes group_of_consumer_group_heartbeat(const struct coordinator_request *r)
{
    return ((const struct consumer_group_heartbeat_request *)r->call.in)->group_id;
}

static void refuse_consumer_group_heartbeat(struct coordinator_call *c, enum kafka_error error)
{
    struct consumer_group_heartbeat_response *out = c->out;

    consumer_group_heartbeat_response_init(out);
    out->error_code = error;
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    const struct consumer_group_heartbeat_request *in = r->call.in;

    for (int32_t i = 0; i < in->subscribed_topic_names.len; i++) {
        if (!access_allowed(r->rq, ACL_DESCRIBE, ACL_TOPIC, in->subscribed_topic_names.at[i])) {
            return KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
    }
    return KAFKA_NONE;
}

void handle_consumer_group_heartbeat(struct request *rq,
                                     const struct consumer_group_heartbeat_request *in,
                                     struct consumer_group_heartbeat_response *out)
{
    struct coordinator_request *r = group_request_new(rq, in, out, group_consumer_heartbeat);

    if (r != NULL) {
        r->refusal = group_consumer_protocol_refusal(rq);
        r->key_of = group_of_consumer_group_heartbeat;
        r->refuse = refuse_consumer_group_heartbeat;
        r->authorize = authorize;
        r->writes = in->member_epoch <= 0; /* it joins or leaves */
        coordinator_request_start(r);
    }
}

/* broker/handlers/share_group_heartbeat.c: ShareGroupHeartbeat (KIP-932): a member joins, stays or leaves
 * (broker/coordinators/groups/share/share_heartbeat.c).
 *
 * A heartbeat may also prepare partitions that were added to a topic. If that fails, a later heartbeat tries again.
 */
#include "schema/share_group_heartbeat.h"
#include "broker/coordinators/share/share_feature.h"
#include "broker/coordinators/share/share_job.h"
#include "broker/handlers/handler.h"
#include "broker/security/access.h"

static void heartbeat_done(struct share_job *job)
{
    struct share_group_heartbeat_response *out = job->rq->out;

    if (!job->is_planned) {
        share_group_heartbeat_response_init(out);
        out->error_code = job->work.error;
        out->error_message = job->work.message;
    }
}

void handle_share_group_heartbeat(struct request *rq,
                                  const struct share_group_heartbeat_request *in,
                                  struct share_group_heartbeat_response *out)
{
    if (image_allows(rq->image, FEATURE_LEVEL_1) && share_feature_refusal(rq).at != NULL) {
        out->error_code = KAFKA_UNSUPPORTED_VERSION; /* without a message, as in Kafka */
        return;
    }
    for (int32_t i = 0; i < in->subscribed_topic_names.len; i++) {
        if (!access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, in->subscribed_topic_names.at[i])) {
            out->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
            return;
        }
    }
    struct share_job *job = share_job_new(rq, in->group_id, heartbeat_done);
    if (job != NULL) {
        job->retry_us = 0;
        job->writes = in->member_epoch <= 0; /* the member joins or leaves */
        share_job_start(job, group_share_heartbeat);
    }
}

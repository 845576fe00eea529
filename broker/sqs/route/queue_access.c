/* broker/sqs/route/queue_access.c: the checks of a request for one partition of a queue.
 *
 * A denial is audited on the leader, with the address of the client.
 */
#include "broker/sqs/route/queue_access.h"

#include "broker/image/sqs_catalog.h"
#include "broker/security/access.h"
#include "broker/sqs/route/router.h"

enum kafka_error queue_access(struct request *rq, struct uuid topic_id, int32_t partition,
                              enum acl_operation operation, struct bytes *group)
{
    const struct image_topic *topic = route_queue_topic(rq->image, topic_id);
    struct sqs_group_name room;

    if (topic == NULL) {
        return KAFKA_UNKNOWN_TOPIC_ID;
    }
    *group = arena_copy(rq->arena, sqs_group_of(topic->name, &room));
    if (group->at == NULL) {
        return KAFKA_REQUEST_TIMED_OUT;
    }
    if (!access_allowed(rq, operation, ACL_TOPIC, topic->name)) {
        return KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    if (!access_allowed(rq, operation, ACL_GROUP, *group)) {
        return KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    return partition >= 0 && partition < topic->partition_count ? KAFKA_NONE
                                                                : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}

/* broker/security/forwarding_groups.c: applies the rights of Unsubscribe and CancelMessageMoveTask
 * to a group.
 *
 * If the image lacks a group's subscription, this node may only be lagging. Such a group is
 * therefore open only to users who can change ACLs. */
#include "broker/security/forwarding_groups.h"

#include "broker/image/sqs_catalog.h"

static bool is_granted(const struct caller *caller, const struct image *image,
                       enum acl_operation operation, enum acl_resource type, struct bytes name)
{
    return (caller_acl_operations(caller, image, type, name) & acl_bit(operation)) != 0;
}

static bool may_unsubscribe(const struct caller *caller, const struct image *image, struct uuid id)
{
    const struct forwarding_record *r = image_subscription(image, id);

    if (r == NULL) {
        return is_granted(caller, image, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME);
    }
    const struct bytes topic = image_topic_by_id(image, r->source_topic_id)->name;

    return is_granted(caller, image, ACL_ALTER, ACL_TOPIC, topic) ||
           (is_granted(caller, image, ACL_READ, ACL_TOPIC, topic) &&
            is_granted(caller, image, ACL_WRITE, ACL_TOPIC, r->target));
}

static bool has_running_task(const struct image *image, const struct sqs_queue_record *queue)
{
    const struct forwarding_record *task;

    for (int32_t i = 0; (task = image_forwarding_at(image, queue->topic_id, i)) != NULL; i++) {
        if (task->state == MOVE_RUNNING) {
            return true;
        }
    }
    return false;
}

uint32_t forwarding_group_operations(const struct caller *caller, const struct image *image,
                                     struct bytes group)
{
    const uint32_t on_group = caller_acl_operations(caller, image, ACL_GROUP, group);
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(image, group);
    bool may_end = true;
    struct uuid id;

    if (subscription_of_group(group, &id)) {
        may_end = may_unsubscribe(caller, image, id);
    } else if (queue != NULL && has_running_task(image, queue)) {
        /* Deleting the topic ends the task too. */
        may_end = ((on_group & acl_bit(ACL_READ)) != 0 &&
                   is_granted(caller, image, ACL_READ, ACL_TOPIC, queue->name)) ||
                  is_granted(caller, image, ACL_DELETE, ACL_TOPIC, queue->name);
    }
    return may_end ? on_group : on_group & (acl_bit(ACL_DESCRIBE) | acl_bit(ACL_DESCRIBE_CONFIGS));
}

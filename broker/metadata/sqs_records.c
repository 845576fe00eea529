/* broker/metadata/sqs_records.c: keeps queues, SNS topics, forwardings, their topics and their groups' settings consistent.
 *
 * A removal reads what it needs from the stored record first, because removing that record may free it.
 */
#include "broker/metadata/sqs_records.h"

#include "broker/image/sqs_catalog.h"

static void remove_group_settings(struct image_edit *edit, struct bytes group)
{
    image_edit_resource_put(edit, &(struct image_resource){.type = RESOURCE_GROUP, .name = group});
}

static void remove_forwarding(struct image_edit *edit, const struct forwarding_record *stored)
{
    const struct forwarding_record key = {.source_topic_id = stored->source_topic_id,
                                          .id = stored->id};

    if (stored->kind == FORWARDING_SUBSCRIPTION) {
        remove_group_settings(edit, stored->group);
    }
    image_edit_record_remove(edit, RECORDS_FORWARDING, &key);
}

static void remove_forwardings(struct image_edit *edit, struct uuid topic_id)
{
    const struct forwarding_record *stored;

    while (!image_edit_failed(edit) &&
           (stored = image_forwarding_at(image_edit_image(edit), topic_id, 0)) != NULL) {
        remove_forwarding(edit, stored);
    }
}

/* Removing a queue also removes its move tasks, even if its topic stays. */
static void remove_queue(struct image_edit *edit, struct bytes name)
{
    const struct sqs_queue_record *stored = image_sqs_queue(image_edit_image(edit), name);
    struct sqs_group_name room;

    if (stored != NULL) {
        remove_forwardings(edit, stored->topic_id);
        remove_group_settings(edit, sqs_group_of(name, &room));
        image_edit_record_remove(edit, RECORDS_SQS_QUEUE, &(struct sqs_queue_record){.name = name});
    }
}

enum err sqs_queue_record_apply(struct image_edit *edit, const struct sqs_queue_record *r)
{
    const struct image_topic *topic = image_edit_topic(edit, r->topic_id);

    if (r->removed) {
        remove_queue(edit, r->name);
        return OK;
    }
    if (topic == NULL || !bytes_equal(topic->name, r->name) ||
        r->name.len > SQS_QUEUE_NAME_BYTES_MAX) {
        return fail(ERR_CORRUPT, "metadata: an SQS queue has an unknown topic or an invalid name");
    }
    image_edit_record_put(edit, RECORDS_SQS_QUEUE, r);
    return OK;
}

enum err sns_topic_record_apply(struct image_edit *edit, const struct sns_topic_record *r)
{
    if (r->removed) {
        image_edit_record_remove(edit, RECORDS_SNS_TOPIC, r);
        return OK;
    }
    if (image_edit_topic(edit, r->topic_id) == NULL) {
        return fail(ERR_CORRUPT, "metadata: an SNS topic has an unknown topic");
    }
    image_edit_record_put(edit, RECORDS_SNS_TOPIC, r);
    return OK;
}

enum err forwarding_record_apply(struct image_edit *edit, const struct forwarding_record *r)
{
    if (r->removed) {
        const struct forwarding_record *stored =
            image_forwarding(image_edit_image(edit), r->source_topic_id, r->id);

        if (stored != NULL) {
            remove_forwarding(edit, stored);
        }
        return OK;
    }
    if (image_edit_topic(edit, r->source_topic_id) == NULL ||
        (r->kind != FORWARDING_SUBSCRIPTION && r->kind != FORWARDING_MOVE_TASK)) {
        return fail(ERR_CORRUPT, "metadata: a forwarding has an unknown topic or kind");
    }
    image_edit_record_put(edit, RECORDS_FORWARDING, r);
    return OK;
}

void deleted_queue_record_apply(struct image_edit *edit, const struct deleted_queue_record *r)
{
    if (!r->removed) {
        image_edit_record_put(edit, RECORDS_DELETED_QUEUE, r);
    } else if (image_queue_was_deleted(image_edit_image(edit), r->topic)) {
        image_edit_record_remove(edit, RECORDS_DELETED_QUEUE, r);
    }
}

void sqs_topic_removal_apply(struct image_edit *edit, struct uuid topic_id)
{
    const struct image_topic *topic = image_edit_topic(edit, topic_id);

    deleted_queue_record_apply(
        edit, &(struct deleted_queue_record){.topic = topic->name, .removed = true});
    remove_queue(edit, topic->name);
    remove_forwardings(edit, topic_id);

    const struct image *image = image_edit_image(edit);
    const struct sns_topic_record *stored = image_sns_topic_stored_in(image, topic);

    if (stored != NULL) {
        struct image_records *held = image_records_ref(image_records_of(image, RECORDS_SNS_TOPIC));

        image_edit_record_remove(edit, RECORDS_SNS_TOPIC, stored);
        image_records_unref(held);
    }
}

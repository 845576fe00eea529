/* broker/metadata/balancer_records.c: keeps intents, moves and pins consistent with the topics and nodes.
 *
 * INVARIANT  The partition of every move record exists.
 */
#include "broker/metadata/balancer_records.h"

#include "broker/image/balancer_intents.h"
#include "broker/replica/replica_id.h"

static void drop(struct image_edit *edit, enum image_record_set set, const void *probe)
{
    if (image_record_find(image_edit_image(edit), set, probe) != NULL) {
        image_edit_record_remove(edit, set, probe);
    }
}

static enum err put_or_drop(struct image_edit *edit, enum image_record_set set, const void *record,
                            bool is_removal)
{
    if (is_removal) {
        drop(edit, set, record);
    } else {
        image_edit_record_put(edit, set, record);
    }
    return OK;
}

enum err balancer_record_apply(struct metadata_applier *a, const void *record)
{
    return put_or_drop(a->edit, RECORDS_BALANCER, record, false);
}

enum err intent_record_apply(struct metadata_applier *a, const void *record)
{
    const struct balancer_intent_record *r = record;

    if (r->kind < 0 || r->kind > BALANCER_MAINTENANCE ||
        (r->kind == BALANCER_SET_FACTOR &&
         (r->replication_factor < 1 || r->replication_factor > PARTITION_REPLICA_COUNT_MAX))) {
        return fail(ERR_CORRUPT, "metadata: an intent of the balancer is invalid");
    }
    return put_or_drop(a->edit, RECORDS_INTENT, r, r->removed);
}

enum err move_record_apply(struct metadata_applier *a, const void *record)
{
    const struct balancer_move_record *r = record;
    const struct image_topic *t = a->now.open && uuid_equal(a->now.topic.id, r->topic_id)
                                      ? &a->now.topic
                                      : image_edit_topic(a->edit, r->topic_id);

    if (t == NULL || r->partition < 0 || r->partition >= t->partition_count) {
        return fail(ERR_CORRUPT, "metadata: the balancer moves an unknown partition");
    }
    return put_or_drop(a->edit, RECORDS_MOVE, r, r->removed);
}

enum err pins_record_apply(struct metadata_applier *a, const void *record)
{
    const struct pinned_partitions_record *r = record;

    return put_or_drop(a->edit, RECORDS_PINS, r, r->partitions.len == 0);
}

void balancer_topic_removal_apply(struct image_edit *edit, struct uuid topic_id)
{
    const struct image *image = image_edit_image(edit);

    drop(edit, RECORDS_PINS, &(struct pinned_partitions_record){.topic_id = topic_id});
    drop(edit, RECORDS_INTENT,
         &(struct balancer_intent_record){
             .kind = BALANCER_SET_FACTOR, .node_id = -1, .topic_id = topic_id});
    for (int32_t at = image_record_count(image, RECORDS_MOVE) - 1; at >= 0; at--) {
        const struct balancer_move_record move =
            *(const struct balancer_move_record *)image_record_at(image, RECORDS_MOVE, at);

        if (uuid_equal(move.topic_id, topic_id)) {
            drop(edit, RECORDS_MOVE, &move);
        }
    }
}

/* A drain continues, because an unregistered node may still have replicas. */
void balancer_node_removal_apply(struct image_edit *edit, int32_t node)
{
    drop(edit, RECORDS_INTENT,
         &(struct balancer_intent_record){.kind = BALANCER_ADD, .node_id = node});
    drop(edit, RECORDS_INTENT,
         &(struct balancer_intent_record){.kind = BALANCER_MAINTENANCE, .node_id = node});
}

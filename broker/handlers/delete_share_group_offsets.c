/* broker/handlers/delete_share_group_offsets.c: DeleteShareGroupOffsets: deletes the state of an empty share group for all
 * partitions of the given topics.
 */
#include "schema/delete_share_group_offsets.h"
#include "broker/controller/names.h"
#include "broker/coordinators/share/share_job.h"
#include "broker/handlers/handler.h"
#include "broker/security/access.h"

static void set_error(struct delete_share_group_offsets_response_topic *out, enum kafka_error error)
{
    out->error_code = error;
    out->error_message = error == KAFKA_NONE ? BYTES_NULL : bytes_of(kafka_error_info(error)->text);
}

/* Fills in the response. job->work.items has one item per partition of each topic without an error, in the response's topic order. */
static void deleted(struct share_job *job)
{
    struct delete_share_group_offsets_response *out = job->rq->out;
    const struct share_work_item *item = job->work.items, *end = item + job->work.count;

    out->error_code = job->work.error;
    out->error_message = job->work.message;
    if (out->error_code != KAFKA_NONE) {
        out->responses.len = 0;
    }
    for (int32_t i = 0; i < out->responses.len; i++) {
        struct delete_share_group_offsets_response_topic *topic = &out->responses.at[i];

        for (; item < end && uuid_equal(item->topic_id, topic->topic_id); item++) {
            if (item->error != KAFKA_NONE) {
                set_error(topic, item->error);
            }
            if (item->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
                topic->error_message = BYTES("There is no offset information to delete.");
            }
        }
    }
}

/* Returns an array of topics, parallel to those of the response. The entry of a topic with an error is NULL. */
static const struct image_topic **find_topics(struct request *rq,
                                              const struct delete_share_group_offsets_request *in,
                                              struct delete_share_group_offsets_response *out)
{
    const struct image_topic **topics =
        ARENA_ARRAY(rq->arena, const struct image_topic *, in->topics.len);
    struct name_at *names = ARENA_ARRAY(rq->arena, struct name_at, in->topics.len);

    out->responses = delete_share_group_offsets_response_topics_new(rq->arena, in->topics.len);
    if (rq->arena->exhausted) {
        return NULL;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        names[i] = (struct name_at){.name = in->topics.at[i].topic_name, .at = i};
    }
    names_find_doubles(names, in->topics.len);
    for (int32_t i = 0; i < in->topics.len; i++) {
        struct delete_share_group_offsets_response_topic *to = &out->responses.at[i];

        to->topic_name = names[i].name;
        set_error(to, names[i].twice ? KAFKA_INVALID_REQUEST
                                     : access_topic(rq, names[i].name, ACL_READ, &topics[i]));
        to->topic_id = topics[i] == NULL ? (struct uuid){0} : topics[i]->id;
    }
    return topics;
}

void handle_delete_share_group_offsets(struct request *rq,
                                       const struct delete_share_group_offsets_request *in,
                                       struct delete_share_group_offsets_response *out)
{
    struct share_job *job = share_job_new(rq, in->group_id, deleted);
    const struct image_topic **topics = find_topics(rq, in, out);
    size_t count = 0;

    if (job == NULL || topics == NULL) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        count += topics[i] == NULL ? 0 : (size_t)topics[i]->partition_count;
    }
    job->work.items = ARENA_ARRAY(rq->arena, struct share_work_item, count);
    if (job->work.items == NULL) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        for (int32_t p = 0; topics[i] != NULL && p < topics[i]->partition_count; p++) {
            job->work.items[job->work.count++] =
                (struct share_work_item){.topic_id = topics[i]->id, .partition = p};
        }
    }
    share_job_start(job, group_share_delete_topics);
}

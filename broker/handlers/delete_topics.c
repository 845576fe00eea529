/* broker/handlers/delete_topics.c: DeleteTopics by name or, from version 6 on, by id (KIP-516).
 *
 * The response follows when every core has the image without the topic, and the object store knows that a tiered topic is deleted. Its
 * files and objects are deleted in the background. A topic named twice, or by name and by id, is refused and not deleted.
 */
#include "schema/delete_topics.h"
#include "broker/handlers/handler.h"

#include "broker/controller/deleted_queues.h"
#include "broker/controller/folder_deletion_wait.h"
#include "broker/controller/names.h"
#include "broker/image/internal_topics.h"
#include "broker/image/queue_expiry.h"
#include "broker/security/audit_change.h"
#include "broker/security/quota.h"

enum { DELETE_BY_ID_FROM = 6 };

struct deletion {
    struct metadata_change change;
    struct request *rq;
    struct delete_topics_response *out;
    struct bytes expiry_stamp;
    struct awaited_deletion *awaited; /* by response */
};

static void refuse_delete_topics(struct delete_topics_response_topic *out, enum kafka_error error,
                                 struct bytes message)
{
    out->error_code = error;
    out->error_message = message;
}

static const struct image_topic *find(const struct image *image,
                                      const struct delete_topics_response_topic *out)
{
    return out->name.at != NULL ? access_checked_topic(image, out->name)
                                : access_checked_topic_id(image, out->topic_id);
}

static void decide_delete_topics(struct metadata *m, struct metadata_change *change)
{
    struct deletion *d = CONTAINER_OF(change, struct deletion, change);
    int32_t queues = 0;

    for (int32_t i = 0; i < d->out->responses.len; i++) {
        struct delete_topics_response_topic *out = &d->out->responses.at[i];
        if (out->error_code != KAFKA_NONE) {
            continue;
        }
        const struct image_topic *topic = find(metadata_draft(m), out);
        if (topic == NULL) {
            refuse_delete_topics(out,
                                 out->name.at == NULL ? KAFKA_UNKNOWN_TOPIC_ID
                                                      : KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                                 BYTES("The topic does not exist."));
            continue;
        }
        out->topic_id = topic->id;
        out->name = arena_copy(d->rq->arena, topic->name);
        struct bytes why = internal_topic_check_deletion(metadata_core(m)->config, topic);
        if (why.at != NULL) {
            refuse_delete_topics(out, KAFKA_POLICY_VIOLATION, why);
        } else if (!expiry_allows_deletion(metadata_draft(m), RESOURCE_TOPIC, topic->name,
                                           d->expiry_stamp)) {
            refuse_delete_topics(out, KAFKA_INVALID_UPDATE_VERSION,
                                 BYTES("The topic is in use again."));
        } else if (!quota_admits_mutation(metadata_core(m), d->rq, topic->partition_count)) {
            refuse_delete_topics(out, KAFKA_THROTTLING_QUOTA_EXCEEDED, QUOTA_MUTATION_MESSAGE);
        } else {
            queues += deleted_queues_remove_topic(m, topic);
        }
    }
    deleted_queues_trim(m, queues);
}

static void report_pending(void *context)
{
    const struct deletion *d = context;

    for (int32_t i = 0; i < d->out->responses.len; i++) {
        if (d->awaited[i].is_pending) {
            refuse_delete_topics(&d->out->responses.at[i], KAFKA_REQUEST_TIMED_OUT,
                                 BYTES("The topic is deleted, " FOLDER_DELETION_ADVICE));
        }
    }
}

static void deleted(struct metadata_change *change)
{
    struct deletion *d = CONTAINER_OF(change, struct deletion, change);

    for (int32_t i = 0; change->err != OK && i < d->out->responses.len; i++) {
        if (d->out->responses.at[i].error_code == KAFKA_NONE) {
            refuse_delete_topics(&d->out->responses.at[i], metadata_error_of(change->err),
                                 BYTES("The change could not be written to the metadata log."));
        }
    }
    for (int32_t i = 0; i < d->out->responses.len; i++) {
        const struct delete_topics_response_topic *out = &d->out->responses.at[i];
        const bool is_gone =
            out->error_code == KAFKA_NONE || out->error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION;

        d->awaited[i] = (struct awaited_deletion){.topic = is_gone ? out->name : BYTES_NULL};
    }
    folder_deletion_wait(d->rq, d->awaited, d->out->responses.len, report_pending, d);
    request_release(d->rq);
}

/* One answer for each topic that the request names, in its order. */
static void answers_new(struct deletion *d, const struct delete_topics_request *in)
{
    bool by_id = d->rq->version >= DELETE_BY_ID_FROM;
    int32_t count = by_id ? in->topics.len : in->topic_names.len;

    d->out->responses = delete_topics_response_topics_new(d->rq->arena, MAX(count, 0));
    for (int32_t i = 0; i < d->out->responses.len; i++) {
        struct delete_topics_response_topic *out = &d->out->responses.at[i];
        out->name = by_id ? in->topics.at[i].name : in->topic_names.at[i];
        if (!by_id) {
            continue;
        }
        out->topic_id = in->topics.at[i].topic_id;
        if ((out->name.at == NULL) == uuid_is_zero(out->topic_id)) {
            refuse_delete_topics(out, KAFKA_INVALID_REQUEST,
                                 BYTES("Specify either a topic name or a topic id."));
        }
    }
}

/* Delete on the cluster allows every topic. Otherwise the name or the existence of a topic is revealed only with Describe. */
static void check_access(const struct request *rq, struct delete_topics_response_topic *out)
{
    const struct image_topic *topic = find(rq->image, out);
    bool by_id = out->name.at == NULL;

    if (out->error_code != KAFKA_NONE || access_whole_cluster(rq, ACL_DELETE)) {
        return;
    }
    if (by_id && topic == NULL) {
        refuse_delete_topics(out, KAFKA_UNKNOWN_TOPIC_ID, BYTES("The topic does not exist."));
        return;
    }
    struct bytes name = by_id ? topic->name : out->name;
    bool visible = access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, name);
    if (visible && topic == NULL) {
        refuse_delete_topics(out, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                             BYTES("The topic does not exist."));
    } else if (!access_allowed(rq, ACL_DELETE, ACL_TOPIC, name) ||
               (!by_id && !access_allowed(rq, ACL_DESCRIBE, ACL_TOPIC, name))) {
        refuse_delete_topics(out, KAFKA_TOPIC_AUTHORIZATION_FAILED, BYTES_NULL);
        out->name = visible ? name : out->name;
    }
}

/* What the doubles are compared by: the name, also where the request gives the id of a topic that the caller may delete. */
static struct bytes identity(const struct request *rq,
                             const struct delete_topics_response_topic *out)
{
    const struct image_topic *topic =
        out->name.at != NULL || out->error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED
            ? NULL
            : access_checked_topic_id(rq->image, out->topic_id);

    if (topic != NULL) {
        return topic->name;
    }
    return out->name.at != NULL ? out->name
                                : (struct bytes){out->topic_id.at, sizeof(out->topic_id.at)};
}

static void refuse_doubles(struct deletion *d)
{
    int32_t count = d->out->responses.len;
    struct name_at *names = ARENA_ARRAY(d->rq->arena, struct name_at, count);

    if (names == NULL) {
        return;
    }
    for (int32_t i = 0; i < count; i++) {
        names[i] = (struct name_at){.name = identity(d->rq, &d->out->responses.at[i]), .at = i};
    }
    names_find_doubles(names, count);
    for (int32_t i = 0; i < count; i++) {
        if (names[i].twice) {
            refuse_delete_topics(&d->out->responses.at[i], KAFKA_INVALID_REQUEST,
                                 BYTES("The topic appears more than once in the request."));
        }
    }
}

void handle_delete_topics(struct request *rq, const struct delete_topics_request *in,
                          struct delete_topics_response *out)
{
    struct deletion *d = ARENA_NEW(rq->arena, struct deletion);

    if (d == NULL) {
        return;
    }
    *d = (struct deletion){.change = {.decide = decide_delete_topics, .done = deleted},
                           .rq = rq,
                           .out = out,
                           .expiry_stamp = in->weir_expiry_stamp};
    answers_new(d, in);
    if (!config_bool(rq->core->config, CONFIG_DELETE_TOPIC_ENABLE)) {
        for (int32_t i = 0; i < out->responses.len; i++) {
            refuse_delete_topics(
                &out->responses.at[i], KAFKA_TOPIC_DELETION_DISABLED,
                BYTES("Topic deletion is disabled: delete.topic.enable is false."));
        }
        return;
    }
    for (int32_t i = 0; i < out->responses.len; i++) {
        check_access(rq, &out->responses.at[i]);
    }
    refuse_doubles(d);
    d->awaited = ARENA_ARRAY(rq->arena, struct awaited_deletion, out->responses.len);
    if (rq->arena->exhausted) {
        return;
    }
    request_hold(rq);
    audit_change_submit(rq, &d->change);
}

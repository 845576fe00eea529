/* broker/handlers/metadata.c: Metadata: brokers, topics, partitions, leaders.
 *
 * Version 0 without topics means all; from 1 on null means all and an empty list none. From 12 on topics may be
 * named by id; before, a request with an id is refused as a whole, although 10 and 11 carry the field. One id in a
 * request makes it one by ids: names in it mean nothing, and topics without an id are not answered (Kafka; Java's
 * clients send an id and an empty name). A topic that is missing and may be made on first use
 * (auto.create.topics.enable and the request's flag) is created in the background; this answer says
 * UNKNOWN_TOPIC_OR_PARTITION, clients ask again. The addresses are those of the listener that the client came in by.
 *
 * A topic that the caller may not describe is left out of "all topics". If it is named, it gets the same error whether or not it exists.
 */
#include "schema/metadata.h"
#include "broker/handlers/handler.h"
#include "broker/image/leaders.h"

#include "broker/controller/auto_create.h"
#include "broker/controller/topic_plan.h"
#include "broker/core/node.h"
#include "broker/image/await_leaders.h"
#include "broker/image/cluster_view.h"
#include "broker/image/sqs_catalog.h"
#include "broker/security/audit_topic.h"
#include "broker/security/quota.h"
#include "protocol/election_type.h"

enum { EMPTY_MEANS_ALL_BEFORE = 1, LISTENER_NOT_FOUND_FROM = 6, IDS_FROM = 12 };

/* The request's handler_state. */
struct metadata_state {
    const struct broker_states *brokers;
    bool may_be_librdkafka;
};

/* Bindings and applications rename librdkafka, so only the known other clients are excluded. */
static bool may_be_librdkafka(struct bytes software)
{
    return software.len > 0 && !bytes_starts_with(software, BYTES("apache-kafka-java ")) &&
           !bytes_starts_with(software, BYTES("weir "));
}

/* librdkafka checks for a truncation (KIP-320) only if the epoch rises while the partition has a leader. Unlike in Kafka, a leader can
 * appear without a new epoch. So a partition that may have reused offsets shows that client no epoch until it has a leader. */
static bool hides_epoch(const struct metadata_state *state,
                        const struct metadata_response_partition *p)
{
    return state->may_be_librdkafka && p->leader_id < 0 &&
           (p->replica_nodes.len == 1 || p->leader_epoch >= FORCED_TERM_GAP);
}

static void fill_brokers(struct request *rq, struct metadata_response *out)
{
    struct metadata_response_brokers list =
        metadata_response_brokers_new(rq->arena, image_broker_count(rq->image));
    int32_t count = 0;

    for (int32_t i = 0; i < list.len; i++) {
        const struct image_broker *b = image_broker_at(rq->image, i);
        struct broker_view v;
        if (!b->fenced && broker_view(rq, b, &v)) {
            list.at[count++] = (struct metadata_response_broker){
                .node_id = v.id, .host = v.host, .port = v.port, .rack = v.rack};
        }
    }
    list.len = MIN(count, list.len);
    out->brokers = list;
    out->cluster_id = image_cluster_id(rq->image);
    out->controller_id = controller_view(rq);
}

static void fill_partitions(struct request *rq, const struct image_topic *topic,
                            struct metadata_response_topic *out)
{
    const struct metadata_state *state = rq->handler_state;

    for (int32_t i = 0; i < out->partitions.len; i++) {
        struct replicas_view replicas = replicas_view(rq, state->brokers, topic, i);
        struct metadata_response_partition *to = &out->partitions.at[i];
        struct leader leader = replicas.leader;
        to->partition_index = i;
        to->leader_id = leader.broker;
        to->leader_epoch = leader.epoch;
        to->replica_nodes = replicas.all;
        to->isr_nodes = replicas.in_sync;
        to->offline_replicas = replicas.offline;
        to->error_code = leader_error(rq, leader.broker);
        if (to->error_code != KAFKA_NONE) {
            to->leader_id = -1;
        }
        if (hides_epoch(state, to)) {
            to->leader_epoch = -1;
        }
        if (to->error_code == KAFKA_LISTENER_NOT_FOUND && rq->version < LISTENER_NOT_FOUND_FROM) {
            to->error_code = KAFKA_LEADER_NOT_AVAILABLE;
        }
    }
}

static void fill_topic(struct request *rq, const struct metadata_request *in,
                       const struct image_topic *topic, struct metadata_response_topic *out)
{
    out->name = topic->name;
    out->topic_id = topic->id;
    out->is_internal = topic->internal;
    if (in->include_topic_authorized_operations) {
        out->topic_authorized_operations = access_operations(rq, ACL_TOPIC, topic->name);
    }
    out->partitions = metadata_response_partitions_new(rq->arena, topic->partition_count);
    fill_partitions(rq, topic, out);
}

static void fill_missing(struct request *rq, const struct metadata_request *in, struct bytes name,
                         struct metadata_response_topic *out)
{
    bool creates = in->allow_auto_topic_creation &&
                   config_bool(rq->core->config, CONFIG_AUTO_CREATE_TOPICS_ENABLE);
    struct bytes why;

    out->name = name;
    out->is_internal = topic_is_internal(name, (struct own_configs){0});
    if (creates && !access_whole_cluster(rq, ACL_CREATE) &&
        !access_allowed(rq, ACL_CREATE, ACL_TOPIC, name)) {
        out->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        return;
    }
    if (!topic_name_ok(name, rq->arena, &why)) {
        out->error_code = KAFKA_INVALID_TOPIC_EXCEPTION;
        return;
    }
    out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if (creates && !audit_topic_reserves(rq, name) && !image_queue_was_deleted(rq->image, name) &&
        quota_admits_auto_creation(rq)) {
        topic_auto_create(rq->core, name);
    }
}

static void fill_by_id(struct request *rq, const struct metadata_request *in, struct uuid id,
                       struct metadata_response_topic *out)
{
    const struct image_topic *topic;
    enum kafka_error error = access_topic_id(rq, id, ACL_DESCRIBE, &topic);

    if (topic != NULL) {
        fill_topic(rq, in, topic, out);
        return;
    }
    out->name = BYTES_NULL;
    out->topic_id = id;
    out->error_code = error;
}

static void fill_by_name(struct request *rq, const struct metadata_request *in, struct bytes name,
                         struct metadata_response_topic *out)
{
    const struct image_topic *topic;
    enum kafka_error error = access_topic(rq, name, ACL_DESCRIBE, &topic);

    if (topic != NULL) {
        fill_topic(rq, in, topic, out);
    } else if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
        out->name = name;
        out->error_code = error;
    } else {
        fill_missing(rq, in, name, out);
    }
}

static bool has_id(const struct metadata_request *in)
{
    for (int32_t i = 0; i < in->topics.len; i++) {
        if (!uuid_is_zero(in->topics.at[i].topic_id)) {
            return true;
        }
    }
    return false;
}

static void fill_asked(struct request *rq, const struct metadata_request *in,
                       struct metadata_response *out)
{
    bool by_ids = rq->version >= IDS_FROM && has_id(in);
    int32_t count = 0;

    out->topics = metadata_response_topics_new(rq->arena, in->topics.len);
    if (out->topics.len < in->topics.len) { /* no memory */
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        const struct metadata_request_topic *asked = &in->topics.at[i];

        if (by_ids && uuid_is_zero(asked->topic_id)) {
            continue;
        }
        if (by_ids || asked->name.at == NULL) {
            fill_by_id(rq, in, asked->topic_id, &out->topics.at[count++]);
        } else {
            fill_by_name(rq, in, asked->name, &out->topics.at[count++]);
        }
    }
    out->topics.len = count;
}

static void fill_all(struct request *rq, const struct metadata_request *in,
                     struct metadata_response *out)
{
    int32_t count = 0;

    out->topics = metadata_response_topics_new(rq->arena, image_topic_count(rq->image));
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct image_topic *topic = image_topic_at(rq->image, i);

        if (access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, topic->name)) {
            fill_topic(rq, in, topic, &out->topics.at[count++]);
        }
    }
    out->topics.len = count;
}

static bool asks_by_id_too_early(const struct request *rq, const struct metadata_request *in)
{
    for (int32_t i = 0; rq->version < IDS_FROM && i < in->topics.len; i++) {
        if (in->topics.at[i].name.at == NULL || !uuid_is_zero(in->topics.at[i].topic_id)) {
            return true;
        }
    }
    return false;
}

static void refuse_all(struct request *rq, const struct metadata_request *in,
                       struct metadata_response *out)
{
    out->controller_id = -1;
    out->topics = metadata_response_topics_new(rq->arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct bytes *name = &in->topics.at[i].name;
        out->topics.at[i].name = name->at == NULL ? BYTES("") : *name;
        out->topics.at[i].topic_id = in->topics.at[i].topic_id;
        out->topics.at[i].error_code = KAFKA_INVALID_REQUEST;
    }
}

/* Leaders that are worth a wait: for how long those of new partitions are, and successors of lost ones. */
struct patience {
    int32_t new_ms, successor_ms;
};

static int32_t wait_ms(const struct request *rq, const struct metadata_response_topic *topic,
                       struct patience patience)
{
    int32_t ms = 0;

    for (int32_t i = 0; i < topic->partitions.len; i++) {
        const struct metadata_response_partition *p = &topic->partitions.at[i];

        /* This node has never heard of a leader. */
        if (p->leader_epoch < 0 &&
            leader_of(access_checked_topic_id(rq->image, topic->topic_id), i).epoch < 0) {
            ms = MAX(ms, patience.new_ms);
        } else if (patience.successor_ms > ms &&
                   leader_needs_successor(rq->core, p->leader_id, p->replica_nodes.len)) {
            ms = patience.successor_ms;
        }
    }
    return ms;
}

static void fill_leaders_again(struct request *rq, void *context)
{
    const struct metadata_response *out = rq->out;
    struct metadata_state *state = context;

    rq->handler_state = state; /* await_leaders() has replaced it */
    state->brokers = broker_states_of(rq);
    for (int32_t i = 0; i < out->topics.len; i++) {
        struct metadata_response_topic *topic = &out->topics.at[i];

        if (topic->partitions.len > 0) {
            fill_partitions(rq, access_checked_topic_id(rq->image, topic->topic_id), topic);
        }
    }
}

static void await_missing(struct request *rq, struct metadata_response *out)
{
    struct patience patience = {await_leaders_ms_left(rq->core),
                                await_successors_ms_left(rq->core)};
    struct leaders_wanted wanted = {.then = fill_leaders_again, .context = rq->handler_state};
    struct bytes *names = patience.new_ms + patience.successor_ms == 0 || out->topics.len <= 0
                              ? NULL
                              : ARENA_ARRAY(rq->arena, struct bytes, out->topics.len);

    for (int32_t i = 0; names != NULL && i < out->topics.len; i++) {
        int32_t ms = wait_ms(rq, &out->topics.at[i], patience);

        if (ms > 0) {
            names[wanted.count++] = out->topics.at[i].name;
            wanted.timeout_ms = MAX(wanted.timeout_ms, ms);
        }
    }
    if (wanted.count > 0) {
        wanted.topics = names;
        request_hold(rq);
        await_leaders(rq, &wanted);
    }
}

void handle_metadata(struct request *rq, const struct metadata_request *in,
                     struct metadata_response *out)
{
    bool all = in->topics.len < 0 || (rq->version < EMPTY_MEANS_ALL_BEFORE && in->topics.len == 0);

    if (asks_by_id_too_early(rq, in)) {
        refuse_all(rq, in, out);
        return;
    }
    struct metadata_state *state = ARENA_NEW(rq->arena, struct metadata_state);

    if (state == NULL) {
        return;
    }
    *state = (struct metadata_state){broker_states_of(rq), may_be_librdkafka(rq->client_software)};
    rq->handler_state = state;
    fill_brokers(rq, out);
    if (in->include_cluster_authorized_operations) {
        out->cluster_authorized_operations = access_cluster_operations(rq);
    }
    if (all) {
        fill_all(rq, in, out);
    } else {
        fill_asked(rq, in, out);
    }
    await_missing(rq, out);
}

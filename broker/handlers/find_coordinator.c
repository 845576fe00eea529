/* broker/handlers/find_coordinator.c: FindCoordinator (KIP-699): who coordinates a group or a transactional id.
 *
 * WHY      A client with a group id or a transactional id asks this before anything else. Each lives in the partition of
 *          __consumer_offsets or __transaction_state that its name hashes to, and where that is led it is coordinated. Before
 *          version 4 a request has one key, then any number.
 * FIRST    The topic is made when somebody asks for the first time; COORDINATOR_NOT_AVAILABLE meanwhile makes the
 *          client ask again.
 * SHARE    Requests about a share group's state on a partition go to the leader of that partition.
 * FAILURE  An unknown key type or a malformed share key is INVALID_REQUEST.
 */
#include "schema/find_coordinator.h"
#include "broker/controller/topic_plan.h"
#include "broker/handlers/handler.h"

#include "broker/controller/auto_create.h"
#include "broker/coordinators/group_machine.h"
#include "broker/core/node.h"
#include "broker/image/cluster_view.h"
#include "broker/image/group_partition.h"

enum { KEY_GROUP = 0, KEY_TRANSACTION = 1, KEY_SHARE = 2, KEYS_FROM = 4, SHARE_FROM = 6 };

/* The part behind the last colon, which is cut off `key` with its colon; false: there is none. */
static bool cut_last(struct bytes *key, struct bytes *out)
{
    for (size_t i = key->len; i > 0; i--) {
        if (key->at[i - 1] == ':') {
            *out = bytes_slice(*key, i, key->len - i);
            *key = bytes_slice(*key, 0, i - 1);
            return true;
        }
    }
    return false;
}

/* "group:topic id:partition" */
static bool share_key_parse(struct bytes key, struct uuid *id, int64_t *number)
{
    struct bytes partition, topic;

    return cut_last(&key, &partition) && bytes_to_i64(partition, number) == OK &&
           cut_last(&key, &topic) && uuid_parse(topic, id) == OK && key.len > 0;
}

static bool is_share_key(struct bytes key)
{
    struct uuid id;
    int64_t number;

    return share_key_parse(key, &id, &number);
}

/* -1: there is none. */
static int32_t share_leader_of(const struct request *rq, struct bytes key)
{
    const struct image_topic *topic;
    struct uuid id;
    int64_t number;

    if (!share_key_parse(key, &id, &number) || number < 0 || number > INT32_MAX ||
        access_topic_id(rq, id, ACL_DESCRIBE, &topic) != KAFKA_NONE) {
        return -1;
    }
    return leader_of(topic, (int32_t)number).broker;
}

static struct bytes topic_of(int8_t key_type)
{
    return key_type == KEY_TRANSACTION ? TRANSACTIONS_TOPIC : OFFSETS_TOPIC;
}

static enum kafka_error check_access(const struct request *rq, int8_t key_type, struct bytes key)
{
    if (key_type == KEY_GROUP || key_type == KEY_TRANSACTION) {
        enum acl_resource type = key_type == KEY_GROUP ? ACL_GROUP : ACL_TRANSACTIONAL_ID;

        return access_allowed(rq, ACL_DESCRIBE, type, key) ? KAFKA_NONE : access_error(type);
    }
    return key_type != KEY_SHARE || rq->version < SHARE_FROM ||
                   access_cluster(rq, ACL_CLUSTER_ACTION)
               ? KAFKA_NONE
               : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
}

static enum kafka_error error_of(struct request *rq, int8_t key_type, struct bytes key)
{
    switch (key_type) {
    case KEY_GROUP:
    case KEY_TRANSACTION:
        if (access_checked_topic(rq->image, topic_of(key_type)) != NULL) {
            return KAFKA_NONE;
        }
        internal_topic_create(rq->core, topic_of(key_type));
        return KAFKA_COORDINATOR_NOT_AVAILABLE;
    case KEY_SHARE:
        return rq->version >= SHARE_FROM && is_share_key(key) ? KAFKA_NONE : KAFKA_INVALID_REQUEST;
    default:
        return KAFKA_INVALID_REQUEST;
    }
}

/* Kafka's word for no error is NONE, in the versions with one key only. */
static struct bytes message_of(enum kafka_error error)
{
    return error == KAFKA_NONE ? BYTES("NONE") : bytes_of(kafka_error_info(error)->text);
}

/* Returns the leader of the key's partition, or -1 if none is known. The preferred leader is no substitute: until it is elected it
 * responds with NOT_COORDINATOR, which librdkafka passes on to the application. */
static int32_t coordinator_of(const struct request *rq, int8_t key_type, struct bytes key)
{
    if (key_type == KEY_SHARE) {
        return share_leader_of(rq, key);
    }
    const struct image_topic *topic = access_checked_topic(rq->image, topic_of(key_type));
    ASSERT(topic != NULL);
    return leader_of(topic, group_partition_of(key, topic->partition_count)).broker;
}

/* The coordinator, or a view of none and the reason. */
static enum kafka_error find(struct request *rq, int8_t key_type, struct bytes key,
                             struct broker_view *out)
{
    enum kafka_error error = check_access(rq, key_type, key);

    if (error == KAFKA_NONE) {
        error = error_of(rq, key_type, key);
    }
    if (error == KAFKA_NONE) {
        const struct image_broker *b =
            image_broker_find(rq->image, coordinator_of(rq, key_type, key));
        if (b == NULL || b->fenced || !broker_view(rq, b, out)) {
            error = KAFKA_COORDINATOR_NOT_AVAILABLE;
        }
    }
    if (error != KAFKA_NONE) {
        *out = (struct broker_view){.id = -1, .host = BYTES(""), .port = -1};
    }
    return error;
}

static void answer_one(struct request *rq, const struct find_coordinator_request *in,
                       struct find_coordinator_response *out)
{
    struct broker_view v;
    enum kafka_error error = find(rq, in->key_type, in->key, &v);

    out->error_code = error;
    out->error_message = message_of(error);
    out->node_id = v.id;
    out->host = v.host;
    out->port = v.port;
}

static void answer_key(struct request *rq, int8_t key_type, struct bytes key,
                       struct find_coordinator_response_coordinator *out)
{
    struct broker_view v;
    enum kafka_error error = find(rq, key_type, key, &v);
    bool nonsense = error == KAFKA_INVALID_REQUEST && key_type != KEY_SHARE;

    out->key = key;
    out->error_code = error;
    out->error_message = nonsense ? message_of(error) : BYTES("");
    out->node_id = v.id;
    out->host = v.host;
    out->port = v.port;
}

void handle_find_coordinator(struct request *rq, const struct find_coordinator_request *in,
                             struct find_coordinator_response *out)
{
    if (rq->version < KEYS_FROM) {
        answer_one(rq, in, out);
    } else {
        out->coordinators =
            find_coordinator_response_coordinators_new(rq->arena, in->coordinator_keys.len);
    }
    for (int32_t i = 0; i < out->coordinators.len; i++) {
        answer_key(rq, in->key_type, in->coordinator_keys.at[i], &out->coordinators.at[i]);
    }
}

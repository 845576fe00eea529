/* broker/coordinators/coordinator_request.h: routes a request from its handler to a coordinator's core, and the response back.
 *
 *     r = group_request_new(rq, in, out, group_heartbeat);      each kind of coordinator has such a function
 *     r->key_of = key_of;  r->refuse = refuse;
 *     coordinator_request_start(r);                             the response is sent when all keys are served
 *
 * A key is a group id or a transactional id. A request has r->count keys, and call.at is the index of the current key. The request
 * visits one coordinator at a time, because all coordinators use the request's arena. Equal keys are served in the order of the
 * request, but different keys may be reordered. Call these functions on the request's core.
 */
#pragma once

#include "broker/coordinators/coordinator.h"
#include "broker/core/request.h"
#include "broker/partition/partition.h"
#include "protocol/acl.h"

struct machine;

struct coordinator_key {
    int32_t at, partition;
    enum kafka_error *topic_errors;
    bool needs_confirmation;
};

/* A request on its way to one or more coordinators. It is allocated in the request's arena. */
struct coordinator_request {
    /* Set by the coordinator type: its internal topic, and the function that serves r->call on the partition's core. */
    struct bytes topic;
    void (*run)(struct machine *m, struct coordinator_request *r);

    /* Set by the handler. */
    struct bytes (*key_of)(const struct coordinator_request *r); /* the key at call.at */
    /* Sets the response for the key at c->at to just this error. May be called on any core. */
    void (*refuse)(struct coordinator_call *c, enum kafka_error error);
    /* Authorizes the key at call.at, on the request's core. If it returns an error, the key is rejected. It is called only if ACLs
     * apply to the caller. Leave it NULL if the request was authorized before it reached the handler. */
    enum kafka_error (*authorize)(struct coordinator_request *r);
    void (*done)(struct coordinator_request *r); /* called when all keys are served; may be NULL */
    void *context;
    int32_t count;            /* number of keys; 1 by default */
    enum kafka_error refusal; /* if set, every key fails with this error */
    /* If set, a response that wrote no records is sent only after a quorum confirms that this coordinator is still the leader. */
    bool confirms;
    /* If set, the request fails with COORDINATOR_NOT_AVAILABLE while fewer than min.insync.replicas replicas are in sync. */
    bool writes;

    /* Read-only for handlers. */
    struct request *rq;
    struct coordinator_call call;
    int32_t epoch; /* machine_epoch() of the coordinator that responded last */

    /* Private to coordinator_request.c. */
    struct partition_op op;
    struct replica_confirmation confirmation;
    struct coordinator_key *keys,
        only_key; /* the keys to serve, sorted by partition; excludes keys rejected at the start */
    int32_t key_count;
    int32_t next,
        trip_first; /* indexes in `keys` of the first unserved key and of this round trip's first key */
    bool submitting, returned, running;
};

/* Used by each coordinator type's constructor, which then sets `topic` and `run`. */
void coordinator_request_init(struct coordinator_request *r, struct request *rq, const void *in,
                              void *out);
/* Sends the keys to their coordinators. Holds a reference to r->rq until all keys are served. */
void coordinator_request_start(struct coordinator_request *r);
/* Returns true if the request's metadata shows that the internal topic does not exist. Any core. */
bool coordinator_request_lacks_topic(const struct coordinator_request *r);

/* For authorize(): returns NONE if the caller may perform the operation on the key at call.at, else the authorization error. */
enum kafka_error coordinator_request_needs(const struct coordinator_request *r,
                                           enum acl_operation operation, enum acl_resource type);
/* For authorize(): checks one of the `count` topics listed under the current key, and stores any error in call.topic_errors.
 * If `name` is null, the topic is identified by `id`. */
struct coordinator_topic {
    struct bytes name;
    struct uuid id;
    int32_t at, count;
};
void coordinator_request_check_topic(struct coordinator_request *r, enum acl_operation operation,
                                     struct coordinator_topic topic);

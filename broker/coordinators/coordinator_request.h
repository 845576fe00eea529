/* broker/coordinators/coordinator_request.h: takes a request from its handler to a coordinator of any kind, and back.
 *
 *     r = group_request_new(rq, in, out, group_heartbeat);      each kind of coordinator has such a function
 *     r->key_of = key_of;  r->refuse = refuse;
 *     coordinator_request_start(r);                             the reply is sent when it is back
 *
 * A key is a group id or a transactional id. A request with several keys goes to one coordinator after the other (r->count keys,
 * call.at says which), because its arena goes along. Only equal keys are served in the request's order. Call these functions on the request's core.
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

/* Lives in the request's arena. */
struct coordinator_request {
    /* Set by the kind of coordinator: its internal topic, and how it serves r->call on the partition's core. */
    struct bytes topic;
    void (*run)(struct machine *m, struct coordinator_request *r);

    /* Set by the handler. */
    struct bytes (*key_of)(const struct coordinator_request *r); /* the key at call.at */
    /* Makes the answer for the key at c->at nothing but this error. Any core. */
    void (*refuse)(struct coordinator_call *c, enum kafka_error error);
    /* Checks the access for the key at call.at, on the request's core; an error refuses the key. It is called only for callers that ACLs
     * apply to. NULL: the access was checked on entry. */
    enum kafka_error (*authorize)(struct coordinator_request *r);
    void (*done)(struct coordinator_request *r); /* all keys are answered; may be NULL */
    void *context;
    int32_t count;            /* of keys; 1 */
    enum kafka_error refusal; /* if set, every key is refused with it */
    /* An answer that wrote nothing is sent only after a majority has confirmed that this coordinator still leads. */
    bool confirms;
    /* COORDINATOR_NOT_AVAILABLE while fewer replicas than min.insync.replicas are in sync. */
    bool writes;

    /* For reading. */
    struct request *rq;
    struct coordinator_call call;
    int32_t epoch; /* of the coordinator that answered last (machine_epoch()) */

    /* coordinator_request.c's own. */
    struct partition_op op;
    struct replica_confirmation confirmation;
    struct coordinator_key *keys, only_key; /* those that were not refused at once, by partition */
    int32_t key_count;
    int32_t next, visit_first; /* in `keys`: the first without an answer; the first of this visit */
    bool going, came_back, running;
};

/* For a kind of coordinator, which then sets topic and run. */
void coordinator_request_init(struct coordinator_request *r, struct request *rq, const void *in,
                              void *out);
/* The request holds itself until all keys are answered. */
void coordinator_request_start(struct coordinator_request *r);

/* For authorize(): NONE if the caller may do this to the key at call.at, else the error for that type of resource. */
enum kafka_error coordinator_request_needs(const struct coordinator_request *r,
                                           enum acl_operation operation, enum acl_resource type);
/* For authorize(): checks one of the `count` topics that the key's request names, and sets call.topic_errors. A null name means that
 * the topic is named by id. */
struct coordinator_topic {
    struct bytes name;
    struct uuid id;
    int32_t at, count;
};
void coordinator_request_check_topic(struct coordinator_request *r, enum acl_operation operation,
                                     struct coordinator_topic topic);

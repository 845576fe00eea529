/* broker/sqs/forward/forwarding_change.h: what the controller's decisions about SNS topics, subscriptions and move tasks share.
 *
 * ERRORS   A refusal travels in a Kafka response. Its codes stand for Amazon's errors:
 *          INVALID_REQUEST      InvalidParameter, or SQS's InvalidParameterValue
 *          RESOURCE_NOT_FOUND   NotFound, or ResourceNotFound
 *          POLICY_VIOLATION     the operation's error for an exceeded limit
 */
#pragma once

#include "broker/metadata/metadata.h"
#include "broker/security/access.h"
#include "broker/sqs/forward/forwarding.h"

struct forwarding_change {
    struct request *rq;
    /* Runs on the controller's core 0, at FEATURE_LEVEL_4. Returns false if it has refused the request and written nothing. */
    bool (*decide)(struct metadata *m, struct forwarding_change *c);
    enum kafka_error *error; /* the fields of the response */
    struct bytes *message;
    int64_t *metadata_version;

    /* Private to forwarding_change.c. */
    struct metadata_change change;
    struct forwarding_denial denial; /* from decide(); audited on the request's core */
};

/* Holds the request until the audited change is done. `c` lives in the request's arena. */
void forwarding_change_submit(struct forwarding_change *c);

/* Sets the response's error. Returns false. */
bool forwarding_refuse(struct forwarding_change *c, enum kafka_error error, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Returns true if the caller has the permission. Otherwise audits the denial and refuses the request. Unlike access_allowed(), it may be
 * called inside decide(). */
bool forwarding_authorize(struct forwarding_change *c, enum acl_operation operation,
                          enum acl_resource type, struct bytes name);
/* Sets *out to the stored form of the caller, or refuses the request. */
bool forwarding_owner(struct forwarding_change *c, struct bytes *out);
/* Writes the record, or refuses the request if the arena that it was built in is exhausted. */
bool forwarding_put(struct metadata *m, struct forwarding_change *c,
                    const struct message_info *type, const void *record);

/* broker/security/acl_change.h: what CreateAcls and DeleteAcls have in common. */
#pragma once

#include "broker/core/request.h"

enum {
    ACL_CHANGES_MAX = 10000, /* created or deleted by one request, as in Kafka */
    ACL_COUNT_MAX = 200000,  /* in a cluster: every change rebuilds their index */
};

/* An error for every element of the request. */
struct acl_refusal {
    enum kafka_error error; /* NONE: the request may go on */
    struct bytes message;
};

/* Checks the caller's access, the authorizer and the feature level. */
struct acl_refusal acl_change_check(const struct request *rq);
/* Why a metadata change failed. */
struct acl_refusal acl_change_failure(enum err e);

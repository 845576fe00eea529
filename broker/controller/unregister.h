/* broker/controller/unregister.h: a node that does not come back is forgotten. One that is alive registers again. Replicas on it
 * have to be given to others first.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* Embedded in the request's arena. */
struct unregistration {
    struct metadata_change change;
    struct request *rq;
    int32_t node;
    bool controller;         /* it is to be a controller only; else any node */
    enum kafka_error *error; /* the answer's fields */
    struct bytes *message;
};

/* On any core of the controller. The request is held until it is decided. */
void unregister(struct unregistration *u);

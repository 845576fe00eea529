/* broker/controller/unregister.h: removes the registration of a node that is gone for good. A node that is still running registers
 * again. Reassign the node's replicas first.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* Embedded in the request's arena. */
struct unregistration {
    struct metadata_change change;
    struct request *rq;
    int32_t node;
    bool controller;         /* true: the node must be a dedicated controller; false: any node */
    enum kafka_error *error; /* point to the fields of the response */
    struct bytes *message;
};

/* Call it on any core of the controller node. Holds the request until the change is committed or has failed. */
void unregister(struct unregistration *u);

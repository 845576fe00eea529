/* broker/controller/unregister.h: removes the registration of a node that is gone for good. A node that is still running registers
 * again. Reassign the node's replicas first.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* A request to unregister a node. Allocate it in the request's arena. */
struct unregistration {
    struct metadata_change change;
    struct request *rq;
    int32_t node;
    bool controller;         /* if set, the node must be a dedicated controller */
    enum kafka_error *error; /* `error` and `message` point to fields of the response */
    struct bytes *message;
};

/* Unregisters the node. Call it on any core of the controller node. The request stays alive until the change commits or fails. */
void unregister(struct unregistration *u);

/* broker/controller/producer_ids.h: allocates producer ids, which are unique for the lifetime of the cluster.
 *
 * The controller reserves a block of ids in the metadata log before it hands out any of them. Other nodes request each id from the
 * controller, through another node if their own link to it is down.
 */
#pragma once

#include "broker/controller/controller_call.h"
#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* The allocation of one producer id. Put this struct in the request's arena. The request stays alive until done() has run. */
struct producer_id_allocation {
    struct request *rq;
    void (*done)(struct producer_id_allocation *w); /* called on the request's core */
    int64_t id; /* the result, or -1 if no id is available now */
    /* Private to producer_ids.c. */
    struct metadata_change change;
    struct controller_call call;
};

void producer_id_allocate(struct producer_id_allocation *w);

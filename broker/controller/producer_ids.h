/* broker/controller/producer_ids.h: ids for producers, each given once in the life of a cluster.
 *
 * The controller takes blocks of them in the metadata log before any of a block is handed out; a node that is not the
 * controller asks it for each, through another node if its own link to the controller is down.
 */
#pragma once

#include "broker/controller/controller_call.h"
#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* In the request's arena; the request holds itself for it. */
struct producer_id_wish {
    struct request *rq;
    void (*done)(struct producer_id_wish *w); /* on the request's core */
    int64_t id;                               /* -1: there is none now */
    /* producer_ids.c's own. */
    struct metadata_change change;
    struct controller_call call;
};

void producer_id_ask(struct producer_id_wish *w);

/* broker/metadata/quorum.h: queries the controller's view of the metadata log's replicas. */
#pragma once

#include "broker/core/core.h"
#include "broker/replica/replica_progress.h"

/* Allocate it in the request's arena, and do not touch it until done() is called. */
struct quorum_query {
    void (*done)(struct quorum_query *q); /* runs on the submitting core */
    /* The result. If count is 0, this node is not the controller and the other fields are invalid. */
    struct replica_progress replicas[REPLICA_COUNT_MAX];
    int count;
    int32_t leader, epoch; /* the controller's node id and leader epoch */
    int64_t high_watermark;
    /* The remaining fields are private. */
    struct message message;
    struct core *from;
};

/* Starts the query from any core. Set q->done first. It is never called from within this function. */
void quorum_query_submit(struct core *from, struct quorum_query *q);

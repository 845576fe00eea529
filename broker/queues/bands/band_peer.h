/* broker/queues/bands/band_peer.h: the request with which a replica reads a block of another replica's band index.
 *
 * It is sent from feature level 5 on. Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/peers/peers.h"

struct band_reply {
    bool
        is_settled; /* the index is not copying, and its files have the ids of all deleted records */
    int64_t log_start;  /* blocks without ids may be missing below this offset */
    int64_t end;        /* the end of the index */
    struct bytes block; /* encoded; empty if there is none */
};

/* Requests the first block that ends after `offset`. The caller has set call->done. */
void band_peer_ask(const struct partition *p, int32_t node, int64_t offset, struct peer_call *call);
/* Returns false if the other replica cannot answer now. */
bool band_reply_read(struct bytes response, struct band_reply *out);
/* The handler of PEER_BAND_INDEX. */
void band_peer_serve(struct core *on, const struct peer_message *m, struct peer_request *q);

/* broker/cluster/formation_wire.h: encodes the messages that nodes exchange before they are in the same cluster. No I/O.
 *
 * Requests and responses have the same layout; unused fields are 0 or empty. Later versions append fields.
 */
#pragma once

#include "broker/config/voters.h"
#include "broker/image/image.h"
#include "broker/replica/replica_id.h"

enum { FORMATION_BYTES_MAX = 4096, FORMATION_ADDRESSES_MAX = 8 };

/* These values are sent between nodes: never change them. */
enum formation_kind {
    FORMATION_NONE = 0, /* never sent */
    /* requests */
    /* Requests the receiver's state; a receiver that is in a cluster adds the sender. */
    FORMATION_GET_STATE = 1,

    FORMATION_REQUEST_AGREEMENT = 2, /* asks the receiver to accept the sender as the founder */
    FORMATION_REQUEST_NODE_ID = 3,   /* asks the receiver to assign a node id to the sender */
    /* responses */
    FORMATION_FRESH = 16,       /* not in a cluster, and has agreed to no founder */
    FORMATION_AGREED = 17,      /* has agreed to the requesting founder */
    FORMATION_AGREED_ELSE = 18, /* has agreed to another founder's data directory */
    FORMATION_IN_CLUSTER = 19, /* in a cluster; includes the members and the controller's address */
    FORMATION_OTHER_VOTERS = 20, /* its settings list different voters */
    FORMATION_FULL =
        22, /* like FORMATION_IN_CLUSTER, but the cluster has no room for another node */
    /* `node` is the assigned id, or -1 if the requested id belongs to a running node. */
    FORMATION_NODE_ID = 21,
};

struct formation_message {
    enum formation_kind kind;
    /* In a request, the sender's id or the id it wants (-1 for any). In a response, the controller's id (-1 if unknown). */
    int32_t node;

    struct uuid directory; /* request: the sender's directory id */
    uint64_t replica;      /* response: the sender's metadata replica id */
    int32_t voters[VOTER_COUNT_MAX];
    int voter_count;
    uint64_t members[REPLICA_COUNT_MAX];
    int member_count;
    /* In a request, the cluster id that was derived from the addresses. Empty if voters are configured. */
    struct bytes cluster_id;

    struct image_endpoint addresses[FORMATION_ADDRESSES_MAX]; /* the addresses of `node` */
    int address_count;
};

/* Encodes the message into `at`, which must hold FORMATION_BYTES_MAX bytes. Returns the length. */
size_t formation_write(const struct formation_message *m, uint8_t *at);
/* Decodes a message; its strings point into `from`. Can fail with ERR_MALFORMED. */
enum err formation_read(struct bytes from, struct formation_message *out);

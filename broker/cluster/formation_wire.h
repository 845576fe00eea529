/* broker/cluster/formation_wire.h: what nodes say to each other before they are in one cluster. Bytes only, no I/O.
 *
 * Questions and answers have the same form; what is not said is 0 or empty. Later versions add fields behind the others.
 */
#pragma once

#include "broker/config/voters.h"
#include "broker/image/image.h"
#include "broker/replica/replica_id.h"

enum { FORMATION_BYTES_MAX = 4096, FORMATION_ADDRESSES_MAX = 8 };

/* Numbers keep their meaning. */
enum formation_kind {
    FORMATION_NONE = 0, /* never sent */
    /* questions */
    FORMATION_ASK = 1,        /* how do you stand? If there is a cluster: take me in */
    FORMATION_ASK_WORD = 2,   /* agree to me as the founder */
    FORMATION_ASK_NUMBER = 3, /* which number may I have? */
    /* answers */
    FORMATION_FRESH = 16,        /* no cluster, and its word is free */
    FORMATION_AGREED = 17,       /* to the founder that asks */
    FORMATION_AGREED_ELSE = 18,  /* to another founder's disk */
    FORMATION_IN_CLUSTER = 19,   /* its members follow, and where the controller is */
    FORMATION_OTHER_VOTERS = 20, /* its settings name others */
    FORMATION_FULL = 22,   /* as FORMATION_IN_CLUSTER, and there is no room for one more node */
    FORMATION_NUMBER = 21, /* `node`; -1: the one that was wanted belongs to a node that is there */
};

struct formation_message {
    enum formation_kind kind;
    int32_t
        node; /* that asks, or the number that it wants (-1: any); in an answer the controller (-1: not known) */
    struct uuid directory; /* of the one that asks */
    uint64_t replica;      /* of the one that answers */
    int32_t voters[VOTER_COUNT_MAX];
    int voter_count;
    uint64_t members[REPLICA_COUNT_MAX];
    int member_count;
    struct bytes
        cluster_id; /* in a question: that which is to begin, if addresses name it; "": numbers do */
    struct image_endpoint addresses[FORMATION_ADDRESSES_MAX]; /* of `node` */
    int address_count;
};

/* Writes into `at`, FORMATION_BYTES_MAX bytes; returns how many it took. */
size_t formation_write(const struct formation_message *m, uint8_t *at);
/* Texts point into `from`. ERR_MALFORMED. */
enum err formation_read(struct bytes from, struct formation_message *out);

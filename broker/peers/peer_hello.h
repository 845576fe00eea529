/* broker/peers/peer_hello.h: what two nodes say when they meet, and whether they go together. Bytes only, no I/O.
 *
 * Both send the same: the one that dials first, then the other, which may add why it refuses.
 *
 *     u32 magic, u16 version, u16 version_least, u16 length | fields | u32 crc
 *
 * What stands before the bar never changes, so that nodes of any two versions can say that they do not understand each
 * other. The magic is negative as a Kafka frame's size: no client begins with it.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"

/* 0xff, "WPN": weir, peers, nodes. */
#define PEER_MAGIC UINT32_C(0xff57504e)

enum {
    PEER_VERSION = 1, /* of all that nodes say to each other */
    PEER_CLUSTER_ID_BYTES_MAX = 249,
    PEER_REFUSAL_BYTES_MAX = 200,
    PEER_HELLO_BYTES_MAX = 640,
    PEER_ANY_NODE = -1,
};

/* peer_offer.c */
enum peer_hello_flag {
    PEER_WANTS_OFFERS = 1, /* a dedicated controller */
    PEER_MAKES_OFFERS = 2, /* a dedicated broker with a secured inter-broker listener */
    PEER_IS_OFFER = 4,     /* this connection is one; channel and core are those that it is for */
    PEER_HAS_VERSION = 8,  /* metadata_version is sent, and offers with the next flag are taken */
    PEER_CATCHES_UP = 16,  /* this offer is one of peer_catch_up.h */
};

struct peer_hello {
    uint16_t version, version_least; /* the newest and the oldest that it speaks */
    int32_t node;
    int32_t wanted; /* the node that it wants to reach, or PEER_ANY_NODE */
    uint8_t channel;
    uint16_t core, core_count; /* the core that dials, and how many there are */
    uint64_t incarnation;
    struct uuid directory_id;
    uint32_t feature_level, features_in_use;
    uint32_t frame_bytes_max; /* that it takes */
    struct bytes cluster_id;  /* empty: not in one yet */
    uint32_t quorum_term;     /* quorum_term.h */
    uint8_t flags;            /* enum peer_hello_flag */
    int64_t metadata_version; /* offset of its metadata; 0 without PEER_HAS_VERSION */
    struct bytes refusal;     /* why the other must go; empty: it may stay */
};

/* Texts that are too long are cut. Returns the number of bytes. */
size_t peer_hello_write(uint8_t at[PEER_HELLO_BYTES_MAX], const struct peer_hello *h);
/* ERR_AGAIN: that is not all of it; ERR_MALFORMED: also when something follows it. Texts point into `in` and are
 * printable. Of one that speaks only later versions, the versions alone are read. */
enum err peer_hello_read(struct bytes in, struct peer_hello *out);

/* Do the two go together? ERR_USAGE: no, and err_reason() says why, to the operators of both. `dialled`: `mine` did. */
enum err peer_hello_check(const struct peer_hello *mine, const struct peer_hello *theirs,
                          bool dialled);

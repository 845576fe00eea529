/* broker/peers/peer_hello.h: the hello message that opens a connection between nodes, and the compatibility check. No I/O.
 *
 * Both sides send the same message: the dialing node first, then the accepting node, which may add a reason for refusing.
 *
 *     u32 magic, u16 version, u16 version_least, u16 length | fields | u32 crc
 *
 * The part before the first bar never changes, so nodes of any two versions can report that they are incompatible.
 * Read as a Kafka frame size the magic is negative, so no client's request starts with it.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"
#include "broker/peers/peer_history.h"

/* 0xff, "WPN": weir, peers, nodes. */
#define PEER_MAGIC UINT32_C(0xff57504e)

enum {
    PEER_VERSION = 1, /* version of the whole inter-node protocol */
    PEER_CLUSTER_ID_BYTES_MAX = 249,
    PEER_REFUSAL_BYTES_MAX = 200,
    PEER_HELLO_BYTES_MAX = 640,
    PEER_ANY_NODE = -1,
};

/* Most flags are for connection offers; see peer_offer.c. */
enum peer_hello_flag {
    PEER_WANTS_OFFERS = 1, /* the sender is a dedicated controller */
    PEER_MAKES_OFFERS =
        2, /* the sender is a dedicated broker with a secured inter-broker listener */
    PEER_IS_OFFER =
        4, /* this connection is an offer, for the given channel and core of the receiver */
    PEER_HAS_VERSION = 8,  /* the sender includes metadata_version, and accepts catch-up offers */
    PEER_CATCHES_UP = 16,  /* this is a catch-up offer (peer_catch_up.h) */
    PEER_HAS_LINEAGE = 32, /* the sender includes `lineage` */
    PEER_HAS_RESTORE = 64, /* the sender includes restored_ms */
};

/* Where the sender's data comes from, and what it knows about the receiver's; see peer_identity.h. Zero means unknown. */
struct peer_lineage {
    struct uuid identity; /* the random identity of the sender's cluster */
    uint32_t start, step; /* the sender's current position in its history (peer_history.h) */
    struct history_mark previous;     /* the last mark of the sender's previous run */
    struct uuid registered_directory; /* the receiver's directory id in the sender's metadata */
    struct uuid seen_directory;       /* the receiver's directory id when the sender last saw it */
    struct history_mark seen;
    bool is_after_rebuild; /* a rebuilt quorum chose the identity */
    bool is_restoring;
    bool is_older; /* in a reply: the sender's directory is older than the receiver has seen it */
};

struct peer_hello {
    uint16_t version,
        version_least; /* the newest and oldest protocol versions that the sender supports */
    int32_t node;
    int32_t wanted; /* the node id that the sender expects to reach, or PEER_ANY_NODE */
    uint8_t channel;
    uint16_t core, core_count; /* the dialing core's index, and its node's core count */
    uint64_t incarnation;
    struct uuid directory_id;
    uint32_t feature_level, features_in_use;
    uint32_t frame_bytes_max; /* the largest frame that the sender accepts */
    struct bytes cluster_id;  /* empty if the sender has not joined a cluster */
    uint32_t quorum_term;     /* see quorum_term.h */
    uint8_t flags;            /* enum peer_hello_flag */
    int64_t metadata_version; /* the sender's metadata offset; 0 without PEER_HAS_VERSION */
    struct bytes refusal;     /* why the sender refuses the connection; empty if it accepts */
    struct peer_lineage lineage;
    int64_t restored_ms; /* as in struct peer_history */
};

/* Encodes the hello and returns its size. Strings that are too long are truncated. */
size_t peer_hello_write(uint8_t at[PEER_HELLO_BYTES_MAX], const struct peer_hello *h);
/* Decodes a hello. Returns ERR_AGAIN if it is incomplete, and ERR_MALFORMED if it is invalid or has trailing bytes. The strings in
 * `out` are printable and point into `in`. If the sender supports only newer versions, just the version fields are read. */
enum err peer_hello_read(struct bytes in, struct peer_hello *out);

/* Checks that two nodes are compatible. On ERR_USAGE, err_reason() has a message that suits the operators of both nodes.
 * `dialled` is true if this node opened the connection. */
enum err peer_hello_check(const struct peer_hello *mine, const struct peer_hello *theirs,
                          bool dialled);

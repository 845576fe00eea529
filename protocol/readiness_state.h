/* protocol/readiness_state.h: a node's readiness, and how `weir health --ready` requests it over the Kafka protocol.
 *
 * The client sends ApiVersions with READINESS_CLIENT as its software name. The response then lists a single supported feature,
 * READINESS_FEATURE, whose highest version is the state. ApiVersions is used because every listener serves it at once, also
 * while the node holds back other requests. No other client sees the feature.
 */
#pragma once

#include "base/bytes.h"

#define READINESS_CLIENT  BYTES("weir-readiness-probe")
#define READINESS_FEATURE BYTES("weir.readiness")

/* These numbers are sent over the network: never change one. */
enum readiness_state {
    READINESS_READY = 1,
    READINESS_STOPPING = 2,
    READINESS_NOT_JOINED = 3,
    READINESS_NO_QUORUM = 4,
    READINESS_FENCED = 5,
    READINESS_NO_LEADERS = 6,
    READINESS_CATCHING_UP = 7,
    READINESS_DISK_FULL = 8,
};

/* Returns a one-line description of the state, without a newline. `state` may be any number. */
const char *readiness_text(int state);

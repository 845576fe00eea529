/* tests/groups/streams_rig.h: heartbeats and descriptions of the streams group "g" as short texts.
 *
 * Subtopology "s0" reads topic "t" and has the changelog "log". Its tasks are the digits. With `two`, it also writes the repartition
 * topic "mid", which the stateless "s1" reads. The tasks of "s1" are the letters from "a" on. "01a/2" is three active tasks and a standby.
 */
#pragma once

#include "schema/streams_group_describe.h"
#include "schema/streams_group_heartbeat.h"
#include "tests/groups/fake_host.h"

enum { STREAMS_SESSION_MS = 45000, STREAMS_REBALANCE_MS = 10000 };

/* A heartbeat. Epoch 0 joins, with the topology. What is not set is left out of the request. */
struct streams_beat {
    const char *member, *instance, *owned;
    const char *process; /* NULL: the member's id */
    const char *offsets; /* tasks for which the member has local state */
    const char *tag;     /* the key of a client tag */
    int32_t epoch, topology_epoch, endpoint_epoch;
    uint16_t port; /* port of the member's endpoint */
    bool two, shutdown;
};

struct streams_group_heartbeat_request streams_request(struct fake_host *h,
                                                       const struct streams_beat *b);
const struct streams_group_heartbeat_response *
streams_send(struct fake_host *h, const struct streams_group_heartbeat_request *in);
const struct streams_group_heartbeat_response *streams_beat(struct fake_host *h,
                                                            const struct streams_beat *b);
#define STREAMS_BEAT(h_, ...) streams_beat((h_), &(struct streams_beat){__VA_ARGS__})

/* The tasks of a response, or "-" if it has none. */
struct bytes streams_tasks_text(struct fake_host *h,
                                const struct streams_group_heartbeat_response *r);
/* "<epoch> <tasks>", followed by " !<code>" for each status. For an error, "<number> <message>". */
struct bytes streams_said(struct fake_host *h, const struct streams_group_heartbeat_response *r);
#define CHECK_STREAMS(h_, want_, ...) \
    CHECK_BYTES_EQ(streams_said((h_), STREAMS_BEAT((h_), __VA_ARGS__)), bytes_of(want_))

const struct streams_group_describe_response_group *streams_described(struct fake_host *h);
/* "Stable 3/3 a@3 01 -> 01, b@3 23 -> 23", with the members sorted; or "error <number>". */
struct bytes streams_shown(struct fake_host *h);
#define CHECK_SHOWN(h_, want_) CHECK_BYTES_EQ(streams_shown(h_), bytes_of(want_))

/* A started host with the topics "t", "log" and "mid" of four partitions. Targets are computed without delay. */
struct fake_host *streams_host(struct arena *arena);

enum compaction {
    COMPACT_IN_ORDER,
    COMPACT_WITHOUT_TOMBSTONES,
    COMPACT_SHUFFLED,
    COMPACTION_COUNT,
};
/* Keeps the last record of each key, and restarts the coordinator. */
void streams_compact(struct fake_host *h, enum compaction how);

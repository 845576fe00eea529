/* broker/replica/replica_takeover.h: a replica's part in a takeover (broker/controller/takeover.h).
 *
 * The replica notices that its group is stalled, describes itself to the controller, and carries out the controller's order.
 * All functions accept an unreplicated log, for which there is nothing to take over.
 *
 * OWNER  The core of the replica.
 */
#pragma once

#include "broker/replica/replica.h"
#include "raft/raft.h"

/* Callbacks to the replica's owner, which receive replica.context. They run inside Raft steps and must not call replica functions. */
struct replica_watcher {
    /* The replica has no leader, or is a leader that cannot commit. The owner should call replica_stall() soon. */
    void (*stalled)(void *context);
    /* Returns true if the metadata lists this replica id for the partition. */
    bool (*is_assigned)(void *context, uint64_t replica_id);
};

/* The partition's takeover state, from the metadata. */
struct replica_orders {
    const struct replica_watcher *watcher; /* must have static lifetime */
    bool enabled;                          /* the feature level allows takeovers */
    uint32_t term; /* the term in which this replica must take over, or 0 if there is none */
    /* The term of the last forced recovery, whichever replica it chose; 0: there was none. From then on messages from replicas that
     * are not assigned are dropped. */
    uint32_t forced_term;
    /* The term of the last grant if its holder is no longer a replica of the partition; otherwise 0. */
    uint32_t orphaned_term;
};

/* Carries out the controller's takeover order now, or as soon as the replica has started. The function is idempotent, so call it after
 * each change of the metadata or the role. Returns true if this call has begun a takeover. */
bool replica_orders_follow(struct replica *r, const struct replica_orders *orders);

struct replica_stall {
    uint64_t lasted_us;
    bool has_leader; /* this replica leads, and cannot commit */
    bool led_last;   /* this replica is the leader, or was the last leader */
    /* This replica is essential or would win a tie-break, its disk works, and there is another voter. */
    bool may_take_over;

    bool
        voter_is_absent; /* another voter's node is not alive, or that replica is no longer assigned */
    bool yields;     /* this replica is corrupt, and the other voter is not known to be corrupt */
    bool is_removed; /* this replica is no voter, and can only pass its log on (raft/tie_break.c) */
    bool disk_lags;  /* this replica leads, and the other voter has more entries on disk */
    uint32_t term;
    uint32_t log_term; /* term of this replica's last durable entry */
};

/* Returns true and fills `out` if the group is stalled. Returns false if Raft is stopped on this replica, or if, as far as this replica
 * knows, the group has a leader that can commit. */
bool replica_stall(struct replica *r, struct replica_stall *out);

/* The values are sent to other nodes and must not change. */
enum replica_condition {
    REPLICA_UNREACHABLE = 0,
    /* The replica is offline: its disk has failed, or it has lost its term and vote. */
    REPLICA_FAILED = 1,
    REPLICA_STARTING = 2,
    REPLICA_DAMAGED = 3, /* the replica has lost the end of its log, and does not vote */
    REPLICA_READY = 4,
    REPLICA_LEADING = 5,
};

/* What the controller needs to choose the survivor of a forced recovery. */
struct replica_state {
    enum replica_condition condition;
    uint64_t id;
    uint32_t term;
    struct raft_bound last;
    int64_t end_offset;
    /* The replica could lead if the controller granted a takeover (raft_view.essential or
     * .wins_tie_break). */
    bool is_essential;
    bool is_corrupt; /* the replica has unreadable records, although its log may be complete */
    /* The two voter sets of the replica's newest configuration. The second is the outgoing set during a joint configuration. */
    uint8_t voter_count[2];
    uint64_t voters[2][PARTITION_REPLICA_COUNT_MAX];
};

void replica_state_get(const struct replica *r, struct replica_state *out);

enum { REPLICA_STATE_BYTES_MAX = 37 + 2 * PARTITION_REPLICA_COUNT_MAX * sizeof(uint64_t) };

/* Returns the number of bytes written. */
size_t replica_state_write(const struct replica_state *s, uint8_t out[REPLICA_STATE_BYTES_MAX]);
/* Decodes a state that another node has sent. On ERR_MALFORMED, *out describes an unreachable replica. */
enum err replica_state_read(struct bytes in, struct replica_state *out);

/* Makes a replica of a replicated log adopt this term, unless it has reached it, and campaign. */
void replica_raise_term(struct replica *r, uint32_t term);
/* True unless the log proves that it has no other member. Call it when the replica has just been opened. */
bool replica_may_have_copies(const struct replica *r);

/* broker/replica/raft_wire.h: messages of the Raft core as bytes between nodes.
 *
 * What a peer says is not trusted: raft_wire_read() gives a message that the core may be told (raft/raft.h, H3), or
 * ERR_MALFORMED. Entries and a snapshot's state travel behind it, as the message's body.
 */
#pragma once

#include "base/bytes.h"
#include "raft/raft.h"

enum { RAFT_WIRE_BYTES_MAX = 1024, RAFT_WIRE_SLOWDOWN_MAX = 10 };

/* What the host adds to a message. */
struct raft_wire_note {
    int64_t delta; /* of an append: internal entries before its first one */
    int64_t
        append_ms; /* of an append: plog_stamp_at() of its entries; 0: not sent (needs feature level 1) */
    /* Of an append: raft_group_clock.c. 0 and 1 are not sent; more needs feature level 1. */
    uint8_t slowdown;
};

/* Encodes into `at`, RAFT_WIRE_BYTES_MAX bytes; returns how many it took. */
size_t raft_wire_write(const struct raft_message *m, const struct raft_wire_note *note,
                       uint8_t *at);

/* `snapshot` is what out->install.snapshot points to afterwards. */
enum err raft_wire_read(struct bytes from, struct raft_message *out, struct raft_wire_note *note,
                        struct raft_snapshot *snapshot);

/* What replicas tell each other about corruption (raft_group_corruption.c). A number keeps its meaning. */
enum raft_notice_kind {
    RAFT_NOTICE_CORRUPT = 1,
    RAFT_NOTICE_INTACT = 2,
    RAFT_NOTICE_INSIST = 3, /* from the leader: no intact replica can take over */
};
struct raft_wire_notice {
    enum raft_notice_kind kind;
    uint64_t replica_id; /* of the sender */
};
enum { RAFT_WIRE_NOTICE_BYTES = 9 };

void raft_wire_write_notice(const struct raft_wire_notice *n, uint8_t at[RAFT_WIRE_NOTICE_BYTES]);
/* Ignores bytes after the known fields. ERR_MALFORMED also for an unknown kind. */
enum err raft_wire_read_notice(struct bytes from, struct raft_wire_notice *out);

/* A configuration as the log keeps it: payload of an INTERNAL_CONFIGURATION. */
size_t raft_wire_write_configuration(const struct raft_configuration *c, uint8_t *at);
/* ERR_MALFORMED also for one that is not valid (raft_configuration_valid()). */
enum err raft_wire_read_configuration(struct bytes from, struct raft_configuration *out);

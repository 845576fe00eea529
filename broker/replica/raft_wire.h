/* broker/replica/raft_wire.h: encodes and decodes the Raft messages between nodes.
 *
 * A peer's bytes are not trusted: raft_wire_read() returns a message that is well-formed enough for the Raft core, or
 * ERR_MALFORMED. Entries and a snapshot's producer state are not encoded here; they follow as the body of the peer message.
 */
#pragma once

#include "base/bytes.h"
#include "raft/raft.h"

enum { RAFT_WIRE_BYTES_MAX = 1024, RAFT_WIRE_SLOWDOWN_MAX = 10 };

/* The last truncation of a group's committed entries (replica_truncation.h). All fields are 0 if
 * there was none. Needs feature level 5. */
struct raft_truncation {
    uint32_t term;          /* term of the first configuration entry after the truncation */
    uint32_t previous_term; /* term of the previous truncation */
    int64_t offset;         /* the records below this offset were kept */
};

/* Fields that the broker adds to a message. The Raft core does not see them. All but the first are only for appends. */
struct raft_wire_note {
    struct raft_truncation truncation;
    int64_t delta; /* number of internal entries in the log before the first entry of the append */
    /* plog_stamp_at() of the entries; 0 means not sent (needs feature level 1). */
    int64_t append_ms;
    /* The leader's clock slowdown (raft_group_clock.c). 0 and 1 are not sent; higher values need feature level 1. */
    uint8_t slowdown;
};

/* Encodes into `at`, which has room for RAFT_WIRE_BYTES_MAX bytes. Returns the length. */
size_t raft_wire_write(const struct raft_message *m, const struct raft_wire_note *note,
                       uint8_t *at);

/* A snapshot message is decoded into *snapshot, and out->install.snapshot points to it. */
enum err raft_wire_read(struct bytes from, struct raft_message *out, struct raft_wire_note *note,
                        struct raft_snapshot *snapshot);

/* Notices about corruption between replicas (raft_group_corruption.c). The values are on the wire and must not change. */
enum raft_notice_kind {
    RAFT_NOTICE_CORRUPT = 1,
    RAFT_NOTICE_INTACT = 2,
    RAFT_NOTICE_INSIST = 3, /* from the leader: no intact replica can take over */
};
struct raft_wire_notice {
    enum raft_notice_kind kind;
    uint64_t replica_id; /* the sender's replica id */
};
enum { RAFT_WIRE_NOTICE_BYTES = 9 };

void raft_wire_write_notice(const struct raft_wire_notice *n, uint8_t at[RAFT_WIRE_NOTICE_BYTES]);
/* Decodes a notice, ignoring bytes after the known fields. Returns ERR_MALFORMED for invalid input, including an unknown kind. */
enum err raft_wire_read_notice(struct bytes from, struct raft_wire_notice *out);

/* Encodes a configuration as the payload of an INTERNAL_CONFIGURATION entry. Returns the length. */
size_t raft_wire_write_configuration(const struct raft_configuration *c, uint8_t *at);
/* Decodes a configuration. Returns ERR_MALFORMED if the bytes are invalid or raft_configuration_valid() rejects the result. */
enum err raft_wire_read_configuration(struct bytes from, struct raft_configuration *out);

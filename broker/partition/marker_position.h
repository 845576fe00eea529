/* broker/partition/marker_position.h: where a transaction marker was written.
 *
 * A forced recovery reuses offsets, but raises the leader epoch. So positions are ordered by leader epoch first, which is the order in
 * which they were written, even if they are in different copies of the log.
 */
#pragma once

#include "protocol/wire.h"

struct marker_position {
    int32_t leader_epoch;
    int64_t offset;
};

enum { MARKER_POSITION_BYTES = 12 };

/* There is no such marker. Before every record. */
#define MARKER_POSITION_NONE ((struct marker_position){-1, -1})
/* The marker may be anywhere. After every record. */
#define MARKER_POSITION_UNKNOWN ((struct marker_position){INT32_MAX, INT64_MAX})

static inline bool marker_position_is_before(struct marker_position a, struct marker_position b)
{
    return a.leader_epoch != b.leader_epoch ? a.leader_epoch < b.leader_epoch : a.offset < b.offset;
}

static inline void marker_position_write(struct wire_writer *w, struct marker_position at)
{
    wire_put_i32(w, at.leader_epoch);
    wire_put_u64(w, (uint64_t)at.offset);
}

/* Returns MARKER_POSITION_UNKNOWN if the input ends too early. */
static inline struct marker_position marker_position_read(struct wire_reader *r)
{
    struct marker_position at = MARKER_POSITION_UNKNOWN;

    if (r->err == OK && wire_left(r) >= MARKER_POSITION_BYTES) {
        at.leader_epoch = wire_i32(r);
        at.offset = wire_i64(r);
    }
    return at;
}

/* protocol/sqs_forward_id.h: the `weir-id` of a record that is moved, or forwarded to a FIFO queue: a prefix and a decimal number.
 *
 * Move tasks and `weir dlq redrive` give the copy of a message the same id, so that a task recognizes the copies of both. Its prefix has
 * the id of the source topic. Any thread; no state.
 */
#pragma once

#include "base/arena.h"
#include "base/uuid.h"

static inline struct bytes forward_id_prefix(struct arena *arena, struct uuid id, int32_t partition)
{
    char text[UUID_TEXT_BYTES + 1];

    uuid_text(id, text);
    return arena_format(arena, "%s.%d.", text, partition);
}

/* The offset alone does not identify a message across moves. A forced recovery may reuse an offset, which the timestamp detects.
 * After a reset of the group, which changes the state epoch, a message is meant to be moved again. */
static inline int64_t move_id_number(int64_t offset, int64_t timestamp_ms, int32_t state_epoch)
{
    const int64_t parts[] = {offset, timestamp_ms, state_epoch};

    return (int64_t)(bytes_hash((struct bytes){(const uint8_t *)parts, sizeof(parts)}, 0) >> 1);
}

/* broker/sqs/messages/receipt_handle.h: the text of a ReceiptHandle.
 *
 * A handle has all that is needed to find its message, so it works on any node. It is not a secret: any user who may read the queue may
 * also delete its messages. A checksum keeps a damaged handle from naming another message. Any thread; no state.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "broker/sqs/route/queue_ops.h"

struct receipt_handle {
    struct uuid queue_id; /* differs between queues that had the same name or topic */
    struct queue_receipt receipt;
};

/* Returns the queue_id for the handles of a partition. It changes with each forced recovery from feature level 6 on, because the handle of a
 * lost message would otherwise delete the new message at its offset. `topic` may be NULL. */
struct uuid receipt_handle_queue_id(struct uuid queue_id, const struct image_topic *topic,
                                    int32_t partition);

/* Returns null if the arena is exhausted. */
struct bytes receipt_handle_text(struct arena *a, const struct receipt_handle *handle);
/* Returns false if the text is not a handle, or if the arena is exhausted. */
bool receipt_handle_parse(struct arena *a, struct bytes text, struct receipt_handle *out);

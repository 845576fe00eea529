/* tools/admin/redrive_buffer.h: collects the dead letters of a redrive, so that they are written in batches.
 *
 * After an error the buffer is empty, and the position of its dead-letter partition is back at the first one that was not written.
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "protocol/record_batch.h"
#include "tools/admin/redrive_sender.h"

enum { REDRIVE_BUFFER_ITEMS = 1000 };

struct redrive_buffer {
    struct redrive_sender *sender;
    struct arena arena;
    struct redrive_item *items;
    struct batch_header batch; /* batch header of the first dead letter */
    int32_t count;
    size_t bytes;
};

void redrive_buffer_init(struct redrive_buffer *b, struct redrive_sender *sender);
void redrive_buffer_deinit(struct redrive_buffer *b);
/* Copies the item's records into the buffer, or writes them at once. */
int redrive_buffer_add(struct redrive_buffer *b, struct redrive_item item);
/* Writes the buffered dead letters. Call before the position is stored, and before redrive_skip(). */
int redrive_buffer_flush(struct redrive_buffer *b);

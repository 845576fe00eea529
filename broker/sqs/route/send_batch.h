/* broker/sqs/route/send_batch.h: the records of one Produce request, and the sends that wait for them. For queue_send.c, on its core. */
#pragma once

#include "broker/sqs/route/queue_ops.h"

/* The records that are written together. A cancelled entry leaves the list, but its record stays. */
struct send_batch {
    struct list_link link; /* in its stream */
    struct batch_builder records;
    struct list
        entries; /* struct queue_send_entry; an entry's index is its record's offset delta */
    uint64_t created_us;
    bool is_closed;   /* the batch takes no more records */
    bool is_repeated; /* the batch has been sent again with a new producer id */
};

/* `bytes_max` limits the whole batch. Returns NULL if out of memory. */
struct send_batch *send_batch_new(size_t bytes_max, uint64_t now_us);
/* The batch must have no entries. It may be NULL. */
void send_batch_free(struct send_batch *b);
/* Makes the entry wait for the record with this offset delta. */
void send_batch_attach(struct send_batch *b, struct queue_send_entry *entry, int32_t index);
/* Moves the records and entries into two new closed batches. After ERR_NOMEM nothing has changed. */
enum err send_batch_split(struct send_batch *b, struct send_batch *halves[2]);
/* Gives each entry its result, calls done() for the sends that are then complete, and frees the batch. done() may start and end any sends. */
void send_batch_complete(struct send_batch *b, enum kafka_error error, int64_t base_offset);

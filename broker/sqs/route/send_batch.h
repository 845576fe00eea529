/* broker/sqs/route/send_batch.h: the records that are written together, and the entries of sends that wait for them.
 *
 * An entry that is cancelled leaves the list, but its record stays. Everything runs on the router's core.
 */
#pragma once

#include "broker/sqs/route/queue_ops.h"

struct send_batch {
    struct list_link link; /* in its stream */
    struct batch_builder records;
    struct list entries; /* struct queue_send_entry, by index */
    uint64_t created_us;
    bool is_closed;   /* it takes no more records */
    bool is_repeated; /* it has been sent again with a new producer id */
};

/* `bytes_max` limits the whole batch. Returns NULL if out of memory. */
struct send_batch *send_batch_new(size_t bytes_max, uint64_t now_us);
/* The batch must have no entries. */
void send_batch_free(struct send_batch *b);
/* Adds the entry and its record. Returns ERR_LIMIT if the record does not fit, or ERR_NOMEM. */
enum err send_batch_add(struct send_batch *b, struct queue_send_entry *entry);
/* Moves the records and entries, of which there are at least two, into two new closed batches. After ERR_NOMEM nothing has changed. */
enum err send_batch_split(struct send_batch *b, struct send_batch *halves[2]);
/* Gives each entry its result, and calls done() for the sends that are then complete. Those may start and end any sends. */
void send_batch_complete(struct send_batch *b, enum kafka_error error, int64_t base_offset);

/* tests/sim/script_transactions.h: a script runs the transactions of a producer, and reads what they have committed.
 *
 * Functions with "try" in their name make one attempt, and return false after any error. The others retry, and fail the seed if
 * that does not help. They ask the first three brokers for the coordinator.
 */
#pragma once

#include "tests/sim/script_records.h"

/* Asks this broker. Returns -1 if there is no response or no coordinator. */
int script_try_transaction_coordinator(struct script_client *c, int broker,
                                       const struct script_producer *as);
/* Gets the producer's id and next epoch. Its transactions time out after ten minutes. */
void script_init_producer(struct script_client *c, struct script_producer *as);

/* These add `count` partitions of as->topic, starting at as->partition. They need script_client_use_old_transactions(). */
bool script_try_add_partitions(struct script_client *c, int coordinator,
                               const struct script_producer *as, int32_t count);
void script_add_partitions(struct script_client *c, const struct script_producer *as,
                           int32_t count);
/* Adds the partition, writes one record to it, and advances as->sequence. */
void script_add_and_write(struct script_client *c, struct script_producer *as, struct bytes value);

/* With transaction version 2, these also store the new epoch in `as`, and reset its sequence number. */
bool script_try_end_transaction(struct script_client *c, int coordinator,
                                struct script_producer *as, bool commits);
void script_end_transaction(struct script_client *c, struct script_producer *as, bool commits);

/* Reads from the leader with read_committed up to the high watermark, so it waits for the markers of open transactions. */
void script_read_committed(struct script_client *c, struct script_reader *r);

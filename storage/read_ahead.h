/* storage/read_ahead.h: loads the next part of a log from the disk while a sequential reader is still busy with the current part.
 * Internal to storage; everything belongs to the log's core.
 */
#pragma once

#include "storage/plog.h"

/* Call it when a read has collected its ranges. It may submit a job, and never makes a callback. */
void read_ahead_note(const struct plog_read *r);
/* Call once per event loop iteration. Frees the read-ahead buffers that no reader has used for some seconds. */
void read_ahead_run(struct store *s);
/* Returns when read_ahead_run() next has work, or UINT64_MAX for never. */
uint64_t read_ahead_deadline_us(const struct store *s);

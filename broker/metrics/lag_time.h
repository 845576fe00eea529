/* broker/metrics/lag_time.h: consumer lag in time: the age of the first record that a group has not committed.
 *
 * It never waits for the disk. The log's index bounds the record's timestamp. If that is too vague, the record is read from memory
 * or the page cache. Otherwise the result is the lowest age that the index allows, so a healthy group raises no alarm.
 * Transaction markers and aborted records do not count, because consumers never receive them.
 *
 * OWNER  The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* A read may load 256 KB into the cache, so one scrape has only so many. */
enum { LAG_TIME_READS_MAX = 256, LAG_TIME_UNKNOWN = -1 };

/* In milliseconds, or LAG_TIME_UNKNOWN. Each read is subtracted from *reads_left; at 0 there is none. */
int64_t lag_time_ms(const struct partition *p, int64_t committed, int *reads_left);

/* broker/metrics/lag_time.h: consumer lag in time: the age of the first record that a group has not committed.
 *
 * It never waits for the disk. The log's index bounds the record's timestamp. If those bounds are too wide, the record is read from
 * memory or the page cache. If that fails, the result is the lowest age that the index allows, so a healthy group raises no alarm.
 * Transaction markers and aborted records are ignored, because consumers never receive them.
 *
 * OWNER  The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"

/* A read may load 256 KB into the cache, so the reads per scrape are limited. */
enum { LAG_TIME_READS_MAX = 256, LAG_TIME_UNKNOWN = -1 };

/* Returns the lag in milliseconds, or LAG_TIME_UNKNOWN. Each log read decrements *reads_left. Once *reads_left is 0, only the index
 * is used. */
int64_t lag_time_ms(const struct partition *p, int64_t committed, int *reads_left);

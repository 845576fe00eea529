/* broker/queues/share_key_scan.h: searches the log for the next records of starved keys. A key is starved if records wait for it, but
 * their offsets are not cached (broker/queues/share_keys.h). */
#pragma once

#include "broker/queues/share_partition.h"

/* Searches until no key is starved or sp->reader.work has reached `work_max`. Returns the errors of share_reader_batch(). Results that
 * were found before an error are kept. */
enum err share_key_scan(struct share_partition *sp, int64_t work_max);

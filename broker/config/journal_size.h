/* broker/config/journal_size.h: the size of a node's journals when weir.journal.bytes is not set. */
#pragma once

#include "base/base.h"

/* Returns the size of each journal: `usual_bytes`, more if several cores share it, or less if memory is small. The other sizes are
 * those of the process's memory limit and of the file system. */
uint64_t journal_size_of(uint64_t usual_bytes, int cores, uint64_t memory_bytes,
                         uint64_t disk_bytes);

/* tests/sim/mirror_source.h: a random partition of a source cluster, and the check that a replica is a copy of it.
 *
 * The partition has several leader epochs, interleaved transactions, gaps between and inside batches, batches that compaction emptied,
 * and compressed and large batches. It may begin at a very high offset.
 */
#pragma once

#include "broker/partition/partition.h"
#include "tests/sim/scenario.h"

/* The source's producer ids start at 0, so they collide with the local cluster's. */
enum { MIRROR_SOURCE_PRODUCERS = 3 };

struct mirror_source {
    struct batch *batches; /* in the scenario's arena */
    int count;
    bool
        /* the mirror compacts its log; all keys differ, so the check only leaves out
         * transactions */
        is_compacted;
};

struct mirror_source mirror_source_make(struct scenario_run *run, int count);
/* The index of the first batch that ends after `offset`, or s->count. */
int mirror_source_find(const struct mirror_source *s, int64_t offset);
/* The offset after the first `count` batches. */
int64_t mirror_source_end(const struct mirror_source *s, int count);
/* The batches from `first` up to `end`, as a fetch response has them. */
struct bytes mirror_source_bytes(const struct mirror_source *s, int first, int end);
/* Reads the replica from its start up to `end`, and fails the seed unless it has exactly the source's records. Runs the simulation. */
void mirror_source_check(const struct mirror_source *s, struct scenario_run *run,
                         const struct partition *p, int64_t end);

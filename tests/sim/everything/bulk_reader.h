/* tests/sim/everything/bulk_reader.h: a consumer that asks for large responses, and can be told to stop reading them.
 *
 * CHECKED  Offsets follow each other without a gap, checksums are right, and every offset has the same record for all readers and
 *          for the producer.
 */
#pragma once

#include "tests/sim/everything/world.h"

#define BULK_TOPIC "bulk"

enum { BULK_PARTITIONS = 2, BULK_OFFSETS_MAX = 256 };

/* What the producer and the readers know about the topic; initially zero. */
struct bulk_model {
    int64_t serials[BULK_PARTITIONS][BULK_OFFSETS_MAX]; /* the keys of the records; 0: unknown */
    int64_t ends[BULK_PARTITIONS];                      /* offset after the last known record */
};

/* Fails the seed if another record is known at this offset. */
void bulk_model_add(struct bulk_model *m, int32_t partition, int64_t offset, int64_t serial);

struct bulk_reader;

/* Creates a reader that fetches whenever the model has records that it has not read. The model must
 * outlive it. */
struct bulk_reader *bulk_reader_new(struct world *w, struct sim_node *machine,
                                    struct bulk_model *model);
/* Frees the reader. The simulation runs during this call. */
void bulk_reader_free(struct bulk_reader *r);
/* The reader starts again at the first offset and sends `fetches` requests at once. Then it reads
 * nothing for `stall_us`. */
void bulk_reader_replay(struct bulk_reader *r, int fetches, uint64_t stall_us);
/* The reader skips to the end of partition 0, and waits there once, with a fetch that takes about 1 MiB of the broker's memory. */
void bulk_reader_wait(struct bulk_reader *r);
/* The reader closes its connection, and sends nothing until the next replay. */
void bulk_reader_leave(struct bulk_reader *r);
/* Returns a partition that the reader has not read to the end, or -1. */
int32_t bulk_reader_behind(const struct bulk_reader *r);

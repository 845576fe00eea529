/* broker/metadata/metadata_snapshot_file.h: all metadata at one offset of its log, in one file.
 *
 * WHERE    <data>/metadata/<end offset, 20 digits>-<epoch, 10 digits>.checkpoint, as Kafka names them and with
 *          Kafka's content: kafka-dump-log --cluster-metadata-decoder reads it. Bytes: metadata_snapshot_file.c.
 * WHOLE    A file of that name is complete and durable. What is being written has another name.
 * BLOCKS   Every function here (B): start-up and helper jobs.
 */
#pragma once

#include "base/env.h"
#include "broker/image/image.h"

/* The place in the log that a snapshot stands for: all before `end_offset`. Epoch as the log's last batch there. */
struct metadata_snapshot_id {
    int64_t end_offset;
    int32_t epoch;
};

struct metadata_snapshot {
    struct metadata_snapshot_id id;
    const struct image *image; /* brokers without a registration are not kept */
    int32_t broker_id;         /* has the producer ids below next_producer_id */
    int64_t next_producer_id;
    int64_t now_ms;
};

/* Gives the size of the file. On an error there is no snapshot of this id, or a whole one. */
enum err metadata_snapshot_write(struct env *env, const char *data_dir,
                                 const struct metadata_snapshot *s, uint64_t *bytes);

/* Calls fn for each batch of records, checked; stops at its first error. ERR_CORRUPT: not a whole snapshot;
 * fn has seen a part of it by then. */
enum err metadata_snapshot_read(struct env *env, const char *data_dir,
                                struct metadata_snapshot_id id,
                                enum err (*fn)(void *context, struct bytes batch), void *context,
                                uint64_t *bytes);

/* ---- from node to node ---- */

enum { SNAPSHOT_PIECE_BYTES = 128 << 10 };

/* Appends to `out` what stands at `at` in the file, up to SNAPSHOT_PIECE_BYTES; `size` is the file's. ERR_NOT_FOUND. */
enum err metadata_snapshot_give(struct env *env, const char *data_dir,
                                struct metadata_snapshot_id id, uint64_t at, struct buf *out,
                                uint64_t *size);
/* Such a piece of another node's snapshot, from the first on in order. Has no name until metadata_snapshot_taken(). */
enum err metadata_snapshot_take(struct env *env, const char *data_dir, uint64_t at,
                                struct bytes piece);
/* All pieces are there: a snapshot of this node from now on, if it is whole; else ERR_CORRUPT. Calls fn as
 * metadata_snapshot_read(). */
enum err metadata_snapshot_taken(struct env *env, const char *data_dir,
                                 struct metadata_snapshot_id id,
                                 enum err (*fn)(void *context, struct bytes batch), void *context);

/* The newest snapshot whose end offset is below `below`; end_offset 0: there is none. */
enum err metadata_snapshot_find(struct env *env, const char *data_dir, int64_t below,
                                struct metadata_snapshot_id *out);

/* The newest snapshot of `epoch` or later; end_offset 0: there is none. If there is one, those of earlier epochs are removed durably. */
enum err metadata_snapshot_supersede(struct env *env, const char *data_dir, int32_t epoch,
                                     struct metadata_snapshot_id *out);

/* Removes every snapshot but these two. */
enum err metadata_snapshot_keep(struct env *env, const char *data_dir, int64_t end_offset,
                                int64_t other_end_offset);

/* broker/metadata/metadata_snapshot_file.h: snapshot files, each with all metadata at one offset of
 * the log.
 *
 * PATH     <data>/metadata/<end offset, 20 digits>-<epoch, 10 digits>.checkpoint. Name and format
 *          are Kafka's, so kafka-dump-log --cluster-metadata-decoder can read it. See
 *          metadata_snapshot_file.c for the format.
 * ATOMIC   A file with such a name is complete and durable. It is written under a temporary name.
 * BLOCKING Every function here blocks; call them only at startup or on a helper thread.
 */
#pragma once

#include "base/env.h"
#include "broker/image/image.h"

/* A snapshot covers all records before `end_offset`. `epoch` is the log's leader epoch at that point. */
struct metadata_snapshot_id {
    int64_t end_offset;
    int32_t epoch;
};

struct metadata_snapshot {
    struct metadata_snapshot_id id;
    const struct image *image; /* unregistered brokers are not written */
    int32_t broker_id;         /* written as the owner of the producer ids below next_producer_id */
    int64_t next_producer_id;
    int64_t now_ms;
};

/* Writes a snapshot file, and sets *bytes to its size. After an error, the snapshot is either absent or complete. */
enum err metadata_snapshot_write(struct env *env, const char *data_dir,
                                 const struct metadata_snapshot *s, uint64_t *bytes);

/* Verifies each batch and passes it to fn, stopping at fn's first error. Returns ERR_CORRUPT if the
 * snapshot is damaged or incomplete; fn may already have received part of it. */
enum err metadata_snapshot_read(struct env *env, const char *data_dir,
                                struct metadata_snapshot_id id,
                                enum err (*fn)(void *context, struct bytes batch), void *context,
                                uint64_t *bytes);

/* ---- transfer between nodes ---- */

enum { SNAPSHOT_PIECE_BYTES = 128 << 10 };

/* Appends up to SNAPSHOT_PIECE_BYTES from file position `at` to `out`, and sets *size to the file size. Returns ERR_NOT_FOUND if the
 * snapshot does not exist. */
enum err metadata_snapshot_read_chunk(struct env *env, const char *data_dir,
                                      struct metadata_snapshot_id id, uint64_t at, struct buf *out,
                                      uint64_t *size);
/* Writes a received chunk to a temporary file. Chunks must be in order from 0; then call metadata_snapshot_install(). */
enum err metadata_snapshot_write_chunk(struct env *env, const char *data_dir, uint64_t at,
                                       struct bytes piece);
/* Verifies the received file and renames it into place. Calls fn as metadata_snapshot_read() does.
 * Returns ERR_CORRUPT if the file is damaged or incomplete. */
enum err metadata_snapshot_install(struct env *env, const char *data_dir,
                                   struct metadata_snapshot_id id,
                                   enum err (*fn)(void *context, struct bytes batch),
                                   void *context);

/* Finds the newest snapshot whose end offset is less than `below`. out->end_offset is 0 if there is none. */
enum err metadata_snapshot_find(struct env *env, const char *data_dir, int64_t below,
                                struct metadata_snapshot_id *out);

/* Finds the newest snapshot of `epoch` or later. If there is one, durably deletes all snapshots of earlier epochs. If there is none,
 * sets out->end_offset to 0. */
enum err metadata_snapshot_supersede(struct env *env, const char *data_dir, int32_t epoch,
                                     struct metadata_snapshot_id *out);

/* Deletes all snapshots except those with these two end offsets. */
enum err metadata_snapshot_keep(struct env *env, const char *data_dir, int64_t end_offset,
                                int64_t other_end_offset);

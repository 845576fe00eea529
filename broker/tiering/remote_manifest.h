/* broker/tiering/remote_manifest.h: the object that describes a partition to a cluster that has only the bucket.
 *
 * It names only the last object, and each object's key names the one before it. So its size does not grow with their number.
 * It also describes the topic; if the partitions' manifests differ in that, the one with the highest revision is right, because
 * revisions follow the wall clock. Partition 0 always gets a manifest, and the others once they have had a record. No I/O; any thread.
 */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "broker/tiering/remote_layout.h"
#include "storage/producers/forgotten.h"
#include "storage/producers/producers.h"

enum { REMOTE_MANIFEST_BYTES_MAX = 2 << 20, REMOTE_MANIFEST_BATCHES_MAX = 50000 };

/* What the bucket holds of a partition. */
struct remote_range {
    int64_t start, end;      /* the log start, and the first offset that is not uploaded */
    int64_t enabled_end;     /* the high watermark when tiering began */
    int64_t producer_id_max; /* the highest in any object so far, or BATCH_NO_PRODUCER_ID */
    uint32_t last_id;        /* the id of the last uploaded object */
    uint32_t history;
    /* Every transaction that began before this offset has its marker before `end`. 0: unknown, as always below feature level 5. */
    int64_t closed_end;
};

struct remote_manifest {
    struct uuid topic_id;
    int32_t partition;
    int64_t revision;
    struct remote_range range;
    struct bytes cluster_id, topic_name;
    int32_t folder_id, partition_count, replica_count;
    const struct image_config *configs; /* set on the topic, without the replication throttles */
    int32_t config_count;
    /* The producers' last batches before range.end, from remote_manifest_encode_producers(). Null below feature level 5. */
    struct bytes producers;
};

/* Appends the manifest to `out`. ERR_NOMEM or ERR_LIMIT. */
enum err remote_manifest_write(const struct remote_manifest *m, struct buf *out);
/* `in` is untrusted, and *out points into it and into the arena. ERR_CORRUPT, ERR_NOMEM, or ERR_UNSUPPORTED for a newer format. */
enum err remote_manifest_parse(struct bytes in, struct arena *arena, struct remote_manifest *out);
/* Replaces the content of `out` with the value for remote_manifest.producers. ERR_NOMEM or ERR_LIMIT. */
enum err remote_manifest_encode_producers(const struct producers *p, int64_t end, struct buf *out);
/* Takes the first batch off remote_manifest.producers. The batch is untrusted. Returns false if
 * there is none. */
bool remote_manifest_next_batch(struct bytes *rest, struct producer_batch *out);
/* Returns the bounds of the producers that the manifest leaves out, without append_ms. */
struct forgotten remote_manifest_omitted(const struct remote_manifest *m);
/* A checksum of what a manifest would say about the topic. It is never 0. */
uint32_t remote_manifest_topic_crc(const struct image_topic *topic);

enum { REMOTE_RANGE_BYTES = 40 };

struct wire_reader;
struct wire_writer;
/* Both functions leave out closed_end. */
void remote_range_put(struct wire_writer *w, const struct remote_range *range);
/* Returns false if the range is impossible. */
bool remote_range_read(struct wire_reader *r, struct remote_range *out);

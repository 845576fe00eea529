/* broker/metadata/metadata_snapshot.h: keeps the metadata log short: now and then a snapshot takes the place of its
 * beginning.
 *
 * DUE      When the log has grown by as much as the last snapshot has, at least SNAPSHOT_GROWTH_BYTES and at most
 *          metadata.log.max.record.bytes.between.snapshots. So what a start reads is in proportion to what there
 *          is, and a change costs no more than its own bytes once again.
 * KEPT     The two newest snapshots, and the log since the older one: if the newest is damaged, nothing is lost.
 * OWNER    Core 0; a part of broker/metadata/metadata.c. The writing is done by a helper, from the immutable image.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot_file.h"

struct metadata_snapshots;
struct plog;

struct metadata_log {
    struct plog *log;
    int64_t end; /* all before it is committed */
    bool alone;  /* else there may be a snapshot of another node, which is further than this log */
};

/* B. Start-up. Begins the writer and replays the newest good snapshot and the log after it. ERR_CORRUPT: what
 * there is does not make a whole, and cannot be mended. */
enum err metadata_snapshots_open(struct core *core_0, const struct metadata_log *from,
                                 struct metadata_writer *w, struct metadata_snapshots **out);

/* The start met damage that other nodes can mend, and the writer has only what stands before it. No snapshot is made then. */
bool metadata_snapshots_lack(const struct metadata_snapshots *s);

/* Where the newest snapshot ends; 0: there is none. */
int64_t metadata_snapshots_last(const struct metadata_snapshots *s);
/* While another node's is fetched no own one is made. False: one is being written. */
bool metadata_snapshots_hold(struct metadata_snapshots *s, bool on);
/* It is this node's newest from now on. */
void metadata_snapshots_fetched(struct metadata_snapshots *s, struct metadata_snapshot_id id,
                                uint64_t bytes);
/* A job on the helper that works with the files. False: the node stops. */
bool metadata_snapshots_submit(struct metadata_snapshots *s, struct core_job *job);

/* The log is durable up to image_version(durable), so many bytes more than the last time. */
void metadata_snapshots_grown(struct metadata_snapshots *s, uint64_t bytes,
                              const struct image *durable, int64_t next_producer_id);

/* No core runs any more. Waits for a snapshot that is being written; there will be no other. */
void metadata_snapshots_stop(struct metadata_snapshots *s);
/* NULL is allowed. The log may be gone. */
void metadata_snapshots_close(struct metadata_snapshots *s);

/* Largest segment of the metadata log: only whole segments can go. */
int64_t metadata_snapshots_segment_bytes(const struct config *config);

/* broker/metadata/metadata_snapshot.h: keeps the metadata log short by periodically replacing its start with a snapshot.
 *
 * WHEN     A snapshot is taken when the log has grown by the size of the last one, but by at least SNAPSHOT_GROWTH_BYTES and at most
 *          metadata.log.max.record.bytes.between.snapshots. So startup time is proportional to the size of the metadata, and
 *          snapshots at most double the bytes written.
 * KEPT     The two newest snapshots and the log since the older one are kept, so a damaged newest snapshot loses nothing.
 * OWNER    Core 0; part of broker/metadata/metadata.c. A helper thread writes the file from the immutable image.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot_file.h"

struct metadata_snapshots;
struct plog;

struct metadata_log {
    struct plog *log;
    int64_t end; /* all records before this offset are committed */
    /* The log is unreplicated; only a replicated log can have a fetched snapshot that is ahead of it. */
    bool alone;
};

/* At startup, initializes `w` and replays the newest valid snapshot and the log after it into `w`. Blocks. Returns ERR_CORRUPT if the
 * metadata is incomplete and cannot be repaired. */
enum err metadata_snapshots_open(struct core *core_0, const struct metadata_log *from,
                                 struct metadata_writer *w, struct metadata_snapshots **out);

/* True if startup found damage that other nodes can repair. In that case only the records before the damage were replayed, and no
 * snapshots are taken. */
bool metadata_snapshots_need_repair(const struct metadata_snapshots *s);

/* Returns the end offset of the newest snapshot, or 0 if there is none. */
int64_t metadata_snapshots_last(const struct metadata_snapshots *s);
/* Returns the size of the newest snapshot and of the log after it. */
uint64_t metadata_snapshots_stored_bytes(const struct metadata_snapshots *s);
/* Suspends or resumes local snapshots around a fetch from another node. Returns false if a local one is being written. */
bool metadata_snapshots_hold(struct metadata_snapshots *s, bool on);
/* Call when another node has got a chunk of a snapshot. The log after that snapshot is then kept for a while. */
void metadata_snapshots_served(struct metadata_snapshots *s);
/* Records a fetched snapshot as this node's newest. */
void metadata_snapshots_fetched(struct metadata_snapshots *s, struct metadata_snapshot_id id,
                                uint64_t bytes);
/* Runs a job on the helper thread that owns the snapshot files. Returns false during shutdown. */
bool metadata_snapshots_submit(struct metadata_snapshots *s, struct core_job *job);

/* Call when the durable log has grown by `bytes` and now ends at image_version(durable). Starts a snapshot if one is due. */
void metadata_snapshots_grown(struct metadata_snapshots *s, uint64_t bytes,
                              const struct image *durable, int64_t next_producer_id);

/* Call after all cores have stopped. Waits for a snapshot in progress, and prevents new ones. */
void metadata_snapshots_stop(struct metadata_snapshots *s);
/* Frees `s`, which may be NULL. The metadata log may already be closed. */
void metadata_snapshots_close(struct metadata_snapshots *s);

/* Returns the metadata log's segment size, which is kept small because only whole segments can be deleted. */
int64_t metadata_snapshots_segment_bytes(const struct config *config);

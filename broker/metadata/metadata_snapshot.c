/* broker/metadata/metadata_snapshot.c: schedules snapshots, and deletes the data that they make obsolete.
 *
 * FLOW     A helper thread writes the image to a temporary file, fsyncs and renames it, and deletes snapshots older than the
 *          previous one. Then the log start advances to the end of the previous snapshot. A crash between any two steps leaves
 *          extra data, never too little.
 * CATCH-UP The log start waits while another node fetches a snapshot. Under a high rate of changes, that snapshot would otherwise be
 *          obsolete each time that it is loaded. The wait is limited, so that a node that never catches up cannot fill the disk.
 * STARTUP  Loads the newest snapshot, or the previous one if it is damaged, and then the log after it. A log that starts after
 *          offset 0 without a covering snapshot is rejected: topics would be missing, and their files would be deleted as orphans.
 * FAILURE  A failed snapshot is logged, and retried after the log has grown again. Nothing is deleted until then.
 */
#include "broker/metadata/metadata_snapshot.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "storage/plog_raft.h"

#include <stdio.h>

enum {
    SNAPSHOT_GROWTH_BYTES = 1 << 20,
    WHY_BYTES = 256,
    CATCH_UP_US = 5 * 1000 * 1000, /* for a node to load a snapshot, and get the log after it */
    START_DELAY_US_MAX = 60 * 1000 * 1000,
};

struct metadata_snapshots {
    struct core *core;
    struct plog *log;
    struct env_lane *lane;
    int64_t last;         /* end offset of the newest good snapshot, or 0 if there is none */
    uint64_t last_bytes;  /* size of that snapshot */
    uint64_t grown_bytes; /* log growth since that snapshot or the last attempt */
    uint64_t served_us;   /* when another node last got a chunk; 0: never */
    uint64_t advanced_us; /* when the log start last advanced; 0: never */
    bool held;
    bool needs_repair; /* returned by metadata_snapshots_need_repair() */
    /* The snapshot being written. now.image is NULL if there is none. */
    struct core_job job;
    struct metadata_snapshot now;
    uint64_t now_bytes;
    enum err err;
    char why[WHY_BYTES];
};

static uint64_t growth_max(const struct config *config)
{
    return (uint64_t)config_i64(config, CONFIG_METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS);
}

int64_t metadata_snapshots_segment_bytes(const struct config *config)
{
    uint64_t bytes = (uint64_t)config_i64(config, CONFIG_METADATA_LOG_SEGMENT_BYTES);

    return (int64_t)MIN(MIN(bytes, growth_max(config)), (uint64_t)SNAPSHOT_GROWTH_BYTES);
}

/* ---- writing ---- */

static void write_one(struct env_job *job)
{
    struct metadata_snapshots *s =
        CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct metadata_snapshots, job);
    const char *data_dir = s->core->node->data_dir;

    s->err = metadata_snapshot_write(s->core->env, data_dir, &s->now, &s->now_bytes);
    if (s->err == OK) {
        s->err = metadata_snapshot_keep(s->core->env, data_dir, s->now.id.end_offset, s->last);
    }
    if (s->err != OK) {
        (void)snprintf(s->why, sizeof(s->why), "%s", err_cause(s->err));
    }
}

/* See CATCH-UP above. */
static bool start_must_wait(const struct metadata_snapshots *s)
{
    return s->served_us != 0 && s->core->now_us - s->served_us < CATCH_UP_US &&
           s->advanced_us != 0 && s->core->now_us - s->advanced_us < START_DELAY_US_MAX;
}

/* Runs when the snapshot is written. The log start advances only to the previous snapshot, which is kept as a fallback. */
static void written(struct core *c, struct core_job *job)
{
    struct metadata_snapshots *s = CONTAINER_OF(job, struct metadata_snapshots, job);
    uint64_t ticket;

    ASSERT_ON_CORE(c);
    image_unref(s->now.image);
    s->now.image = NULL;
    if (s->err != OK) {
        log_warn("cannot write a metadata snapshot", "error=%s reason=\"%s\"", err_name(s->err),
                 s->why);
        return;
    }
    if (s->last > plog_start(s->log) && !start_must_wait(s)) {
        s->advanced_us = c->now_us;
        (void)plog_start_set(s->log, s->last, &ticket); /* on failure, the next snapshot retries */
    }
    s->last = s->now.id.end_offset;
    s->last_bytes = s->now_bytes;
}

void metadata_snapshots_grown(struct metadata_snapshots *s, uint64_t bytes,
                              const struct image *durable, int64_t next_producer_id)
{
    uint64_t due =
        MIN(MAX(s->last_bytes, (uint64_t)SNAPSHOT_GROWTH_BYTES), growth_max(s->core->config));

    s->grown_bytes += bytes;
    if (s->grown_bytes < due || s->now.image != NULL || s->lane == NULL || s->held ||
        s->needs_repair || image_version(durable) == s->last) {
        return;
    }
    s->grown_bytes = 0;
    s->now = (struct metadata_snapshot){
        .id = {.end_offset = image_version(durable), .epoch = plog_epoch(s->log)},
        .image = image_ref(durable),
        .broker_id = s->core->node->broker_id,
        .next_producer_id = next_producer_id,
        .now_ms = s->core->wall_ms,
    };
    s->job = (struct core_job){.job = {.run = write_one, .home = s->core->poller}, .done = written};
    env_job_submit(s->core->env, s->lane, &s->job.job);
}

/* ---- fetched snapshots ---- */

int64_t metadata_snapshots_last(const struct metadata_snapshots *s)
{
    return s->last;
}

uint64_t metadata_snapshots_stored_bytes(const struct metadata_snapshots *s)
{
    return s->last_bytes + s->grown_bytes;
}

bool metadata_snapshots_hold(struct metadata_snapshots *s, bool on)
{
    if (on && s->now.image != NULL) {
        return false;
    }
    s->held = on;
    return true;
}

void metadata_snapshots_served(struct metadata_snapshots *s)
{
    s->served_us = s->core->now_us;
}

void metadata_snapshots_fetched(struct metadata_snapshots *s, struct metadata_snapshot_id id,
                                uint64_t bytes)
{
    s->last = id.end_offset;
    s->last_bytes = bytes;
    s->grown_bytes = 0;
}

bool metadata_snapshots_submit(struct metadata_snapshots *s, struct core_job *job)
{
    if (s->lane == NULL) {
        return false;
    }
    env_job_submit(s->core->env, s->lane, &job->job);
    return true;
}

/* ---- startup ---- */

struct replay {
    struct metadata_snapshots *snapshots;
    struct metadata_writer *writer;
    int64_t end;
};

static enum err replay_snapshot(void *context, struct bytes batch)
{
    return metadata_writer_replay(context, batch);
}

static enum err replay_log(void *context, struct bytes batch)
{
    const struct replay *r = context;
    struct batch_header header;

    if (batch_header_read(batch, &header) == OK && batch_next_offset(&header) > r->end) {
        return OK; /* skip a batch that is not known to be committed */
    }
    r->snapshots->grown_bytes += batch.len;
    return metadata_writer_replay(r->writer, batch);
}

/* Replays the newest valid snapshot that reaches the log start. Leaves the writer empty if no snapshot is needed. */
static enum err load_snapshot(struct metadata_snapshots *s, struct metadata_writer *w, bool alone)
{
    struct env *env = s->core->env;
    const char *data_dir = s->core->node->data_dir;
    struct metadata_snapshot_id id = {.end_offset = INT64_MAX};

    for (;;) {
        metadata_writer_drop(w);
        TRY(metadata_writer_begin(w, s->core->config, NULL));
        TRY(metadata_snapshot_find(env, data_dir, id.end_offset, &id));
        if (id.end_offset > plog_end(s->log) && alone) {
            return fail(ERR_CORRUPT,
                        "the metadata log ends at offset %" PRId64
                        ", before its snapshot at %" PRId64,
                        plog_end(s->log), id.end_offset);
        }
        if (id.end_offset < plog_start(s->log)) {
            s->needs_repair = !alone;
            return fail(ERR_CORRUPT,
                        "the metadata log begins at offset %" PRId64
                        ", and no valid snapshot covers the earlier offsets",
                        plog_start(s->log));
        }
        if (id.end_offset == 0) {
            return OK;
        }
        enum err e = metadata_snapshot_read(env, data_dir, id, replay_snapshot, w, &s->last_bytes);
        if (e == OK) {
            s->last = id.end_offset;
            return OK;
        }
        if (e != ERR_CORRUPT && e != ERR_IO) {
            return e;
        }
        log_error("metadata snapshot is damaged, trying the previous one",
                  "end_offset=%" PRId64 " reason=\"%s\"", id.end_offset, err_cause(e));
    }
}

enum err metadata_snapshots_open(struct core *core_0, const struct metadata_log *from,
                                 struct metadata_writer *w, struct metadata_snapshots **out)
{
    struct metadata_snapshots *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    s->core = core_0;
    s->log = from->log;
    enum err e = env_lane_new(core_0->env, "metadata", 1, &s->lane);
    e = e == OK ? load_snapshot(s, w, from->alone) : e;
    e = e == OK ? plog_scan(s->log, s->last, replay_log, &(struct replay){s, w, from->end}) : e;
    s->needs_repair = s->needs_repair || (!from->alone && plog_scan_met_damage(s->log));
    if (s->needs_repair) {
        log_error("the metadata of this node is damaged, fetching it from other nodes",
                  "cause=\"%s\"", err_reason());
    } else if (e != OK) {
        metadata_snapshots_close(s);
        return e;
    }
    *out = s;
    return OK;
}

bool metadata_snapshots_need_repair(const struct metadata_snapshots *s)
{
    return s->needs_repair;
}

void metadata_snapshots_stop(struct metadata_snapshots *s)
{
    if (s->lane != NULL) {
        env_lane_free(s->core->env, s->lane);
        s->lane = NULL;
    }
}

void metadata_snapshots_close(struct metadata_snapshots *s)
{
    if (s == NULL) {
        return;
    }
    metadata_snapshots_stop(s);
    image_unref(s->now.image);
    mem_free(s);
}

/* broker/restore/snapshot_cycle.c: for each series, the writer encodes a snapshot. If that has changed, it is stored, and the old
 * generations are deleted.
 *
 * A series is one kind of snapshot: metadata or group offsets. A generation is one snapshot of a series.
 * When the last tiered topic is gone, a run empties the cluster's folder. A deposed writer needs no fencing: it can only add a slightly
 * older snapshot, and never deletes one of the newest. A cluster that has lost the store to a copy is fenced (store_fence.h).
 */
#include "broker/restore/cluster_cycles.h"

#include "broker/backup/backup.h"
#include "broker/restore/backup_records.h"
#include "broker/tiering/store_fence.h"

enum {
    GENERATIONS = 3,
    METADATA_MS = 5000,
    METADATA_BYTES_PER_MS = 1000, /* a large registry is encoded and written less often */
};

/* Returns a metadata snapshot in the task's arena. On failure the arena is marked as exhausted. */
static struct bytes encode_metadata(struct task *t, const struct image *image)
{
    struct bytes file = BYTES_NULL;
    struct buf records;

    buf_init(&records, t->arena->bytes_max);
    if (backup_records_write(image, &records) == OK) {
        struct metadata_backup m = {.records = records.len == 0 ? BYTES("") : buf_view(&records)};

        file = cluster_file_write(t->arena, &metadata_backup_message, &m);
    }
    t->core->cluster_backup->metadata_bytes = records.len;
    buf_deinit(&records);
    t->arena->exhausted = t->arena->exhausted || file.at == NULL;
    return file;
}

void snapshot_write_first(struct task *t, task_step *next)
{
    struct core *c = t->core;
    struct cluster_backup *b = cycle_owner(t);

    b->written_ms = MAX(b->written_ms + 1, c->wall_ms);
    b->is_folder_empty = false;
    struct bytes key = cluster_backup_key(t->arena, cluster_own_name(c->image, t->arena),
                                          BACKUP_METADATA, b->written_ms);

    store_task_put(t, key, encode_metadata(t, c->image), next);
}

void snapshot_cycle_hurry(struct cluster_backup *b)
{
    if (!b->is_metadata_current && b->snapshot.state == CYCLE_IDLE &&
        cycles_have_folders(b->core->image)) {
        cycle_schedule(b, &b->snapshot,
                       MAX(METADATA_MS, (int64_t)(b->metadata_bytes / METADATA_BYTES_PER_MS)));
    }
}

static task_step offsets_collected, backup_written, delete_old, series_done, end_snapshot;
static void write_if_changed(struct cluster_backup *b, enum backup_series series,
                             struct bytes file);

void snapshot_cycle_run(struct timer *timer)
{
    struct cluster_backup *b = CONTAINER_OF(timer, struct cluster_backup, snapshot.timer);
    struct task *t = &b->collector.store.task;
    struct core *c = b->core;
    bool may_write = cycles_is_writer(c) && store_access(c) == STORE_GRANTED &&
                     !remote_folders_summarize(c->image).is_copy;

    b->purge = may_write ? backup_snapshot_purge(c) : 0;
    if (!may_write || !cycles_have_folders(c->image) ||
        b->purge != 0) { /* the stored snapshots may change */
        memset(b->written_hashes, 0, sizeof(b->written_hashes));
        covered_snapshots_clear(&b->covered);
        b->is_metadata_current = false;
    }
    if (!may_write || (!cycles_have_folders(c->image) && b->purge == 0 &&
                       (b->is_folder_empty || cycles_use_store(c->image)))) {
        end_snapshot(t);
        return;
    }
    b->snapshot.state = CYCLE_RUNNING;
    b->image = image_ref(c->image);
    b->name = cluster_own_name(b->image, t->arena);
    b->is_folder_empty = !cycles_use_store(b->image) && b->heartbeat.state == CYCLE_IDLE;
    if (!cycles_have_folders(b->image)) {
        b->series = BACKUP_OFFSETS; /* so that series_done() ends the run */
        b->snapshot.state = b->heartbeat.state == CYCLE_IDLE ? CYCLE_RUNNING : CYCLE_OUTDATED;
        store_task_list(t, cluster_folder(t->arena, b->name), delete_old);
    } else if (b->is_metadata_current) {
        offsets_collect(&b->collector, b->image, offsets_collected);
    } else {
        b->is_metadata_current = true;
        write_if_changed(b, BACKUP_METADATA, encode_metadata(t, b->image));
    }
}

static void offsets_collected(struct task *t)
{
    struct cluster_backup *b = cycle_owner(t);

    if (t->err == OK) {
        write_if_changed(
            b, BACKUP_OFFSETS,
            cluster_file_write(t->arena, &offsets_backup_message, &b->collector.backup));
    } else {
        end_snapshot(t);
    }
}

static void write_if_changed(struct cluster_backup *b, enum backup_series series, struct bytes file)
{
    struct task *t = &b->collector.store.task;

    b->series = series;
    b->hash = file.at == NULL ? 0 : bytes_hash(file, 0);
    if (b->hash != 0 && b->hash == b->written_hashes[series]) {
        series_done(t);
        return;
    }
    b->written_ms = MAX(b->written_ms + 1, b->core->wall_ms);
    store_fence_put(t, cluster_backup_key(t->arena, b->name, series, b->written_ms), file,
                    backup_written);
}

static void backup_written(struct task *t)
{
    struct cluster_backup *b = cycle_owner(t);

    b->written_hashes[b->series] = t->err == OK ? b->hash : 0;
    if (t->err == OK && b->series == BACKUP_OFFSETS) {
        covered_snapshots_add(&b->covered, &b->collector.backup, b->written_ms);
    }
    if (t->err == OK) {
        store_task_list(t, cluster_folder(t->arena, b->name), delete_old);
    } else {
        end_snapshot(t);
    }
}

/* Deletes the listed objects, except the newest generations and the heartbeat while there are tiered topics. */
static void delete_old(struct task *t)
{
    struct cluster_backup *b = cycle_owner(t);
    struct bytes *keys = ARENA_ARRAY(t->arena, struct bytes, OBJECT_DELETE_KEYS_MAX);
    bool keeps = cycles_have_folders(b->image) || image_owns_backup(t->core->image);
    uint32_t count = 0, seen = 0;

    for (uint32_t i = b->collector.store.entry_count;
         t->err == OK && keys != NULL && i > 0 && count < OBJECT_DELETE_KEYS_MAX; i--) {
        struct bytes key = b->collector.store.entries[i - 1].key;
        int64_t ms = cluster_backup_time(key, b->series);

        if (ms > b->written_ms) { /* a clock was ahead; the next key must sort after this one */
            b->written_ms = ms;
            b->written_hashes[b->series] = 0;
            b->is_metadata_current = false;
            b->purge = cycles_have_folders(b->image) ? 0 : b->purge;
        }
        const bool is_purged =
            b->purge != 0 && (cycles_have_folders(b->image)
                                  ? ms >= 0 && ms < b->written_ms
                                  : ms >= 0 || cluster_backup_time(key, BACKUP_METADATA) >= 0);
        const bool is_needed =
            b->series == BACKUP_OFFSETS && covered_snapshots_keep(&b->covered, ms);

        if (object_key_is_valid(key) &&
            (!keeps || is_purged || (ms >= 0 && ++seen > GENERATIONS && !is_needed))) {
            keys[count++] = key;
        }
    }
    b->purge =
        keys == NULL || count == OBJECT_DELETE_KEYS_MAX ? 0 : b->purge; /* the next run continues */
    if (count > 0) {
        store_fence_delete(t, keys, count, series_done);
    } else {
        series_done(t);
    }
}

static void series_done(struct task *t)
{
    struct cluster_backup *b = cycle_owner(t);

    if (t->err == ERR_NOT_LEADER && !cycles_use_store(b->image)) {
        t->err =
            OK; /* the folder is a copy's now, and no further check would withdraw the access */
    }
    if (t->err == OK && b->series == BACKUP_METADATA) {
        arena_reset(t->arena); /* each series may use the whole arena */
        b->name = cluster_own_name(b->image, t->arena);
        offsets_collect(&b->collector, b->image, offsets_collected);
    } else {
        end_snapshot(t);
    }
}

static void end_snapshot(struct task *t)
{
    struct cluster_backup *b = t->core->cluster_backup;

    if (b->image != NULL) {
        image_unref(b->image);
        b->image = NULL;
    }
    if (t->err != OK) {
        b->is_metadata_current = b->is_folder_empty = false;
    }
    if (b->purge != 0) {
        backup_snapshots_purged(b->core, b->purge, t->err);
    }
    cycle_end(b, &b->snapshot, t,
              config_i64(b->core->config, CONFIG_WEIR_REMOTE_SNAPSHOT_INTERVAL_MS));
    snapshot_cycle_hurry(b);
}

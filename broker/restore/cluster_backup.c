/* broker/restore/cluster_backup.c: two independent cycles, so that a slow snapshot never delays a heartbeat.
 *
 *     heartbeat    every node reads and checks it (store_claim.h); the writer then replaces it, and reports its deletions (deletion_report.h)
 *     snapshot     for each series, the writer encodes a snapshot; if that has changed, it is put and the old generations are deleted
 *
 * A series is one kind of snapshot: metadata or group offsets. A generation is one snapshot of a series.
 * When the last tiered topic is gone, the snapshot cycle empties the cluster's folder. No step needs fencing: a deposed writer can only
 * add a slightly older snapshot, and never deletes one of the newest.
 */
#include "broker/restore/cluster_backup.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/backup/backup.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "broker/image/remote_folders.h"
#include "broker/image/schema_store.h"
#include "broker/metadata/producer_id_floor.h"
#include "broker/restore/backup_records.h"
#include "broker/restore/claim_marks.h"
#include "broker/restore/deletion_report.h"
#include "broker/restore/folder_release.h"
#include "broker/restore/offsets_collector.h"
#include "broker/restore/store_claim.h"
#include "broker/tiering/cluster_files.h"
#include "broker/tiering/tiering.h"

#include <stdio.h>

enum {
    GENERATIONS = 3,
    SOON_MS = 500,
    METADATA_MS = 5000,
    METADATA_BYTES_PER_MS = 1000, /* a large registry is encoded and written less often */
    WRITER_CHECK_MS = 2000,
    /* For this long, a node without access to the store reads the heartbeat more often. */
    EAGER_US = 10 * 1000 * 1000,
    RETRY_MS = 5000
};

struct cycle {
    struct timer timer;
    uint64_t due_us;
    enum {
        CYCLE_IDLE,
        CYCLE_RUNNING,
        CYCLE_OUTDATED, /* running, but the metadata has changed, so the next run follows soon */
    } state;
    char failure[OBJECT_WHY_BYTES]; /* empty if the last run succeeded */
};

struct cluster_backup {
    struct core *core;
    struct cycle heartbeat, snapshot;
    struct store_claim claim; /* the claim's task also runs the heartbeat cycle */
    /* When the heartbeat was last read and written; 0 makes the read or write due at once. */
    uint64_t read_us, written_us;
    struct deletion_report deletions;
    struct folder_release release;
    /* The collector's task also runs the whole snapshot cycle. */
    struct offsets_collector collector;
    struct covered_snapshots covered;

    const struct image *image; /* the image of the snapshot in progress */
    struct bytes name;
    enum backup_series series;
    /* The hash of the snapshot being written, and of the last snapshot of each series; 0 if
     * unknown. */
    uint64_t hash, written_hashes[BACKUP_SERIES_COUNT];
    size_t metadata_bytes;
    bool is_metadata_current;
    bool is_folder_empty;
    bool had_access; /* the node had access to the store at the end of the last heartbeat cycle */
    int64_t written_ms;
    int64_t purge; /* from backup_snapshot_purge(); if not 0, this run keeps no older generation */
};

static bool has_folders(const struct image *image)
{
    return remote_folders_summarize(image).owned_count > 0;
}

/* A continuous backup needs the heartbeat too, but no snapshots. */
static bool uses_store(const struct image *image)
{
    return has_folders(image) || image_owns_backup(image);
}

static bool is_writer(const struct core *c)
{
    const struct image_topic *state = image_topic_by_name(c->image, REMOTE_STATE_TOPIC);

    return state != NULL && leader_of(state, 0).broker == c->node->broker_id;
}

/* Returns the owner of a task whose cycle must be running. */
static struct cluster_backup *running_backup(struct task *t)
{
    struct cluster_backup *b = t->core->cluster_backup;

    ASSERT((t == &b->claim.store.task ? b->heartbeat.state : b->snapshot.state) != CYCLE_IDLE);
    return b;
}

static void schedule(struct cluster_backup *b, struct cycle *cycle, int64_t ms)
{
    struct core *c = b->core;
    uint64_t us = (uint64_t)ms * US_PER_MS;

    if (cycle->state != CYCLE_IDLE) {
        cycle->state = CYCLE_OUTDATED;
    } else if (!timer_pending(&cycle->timer) || c->now_us + us < cycle->due_us) {
        timer_wheel_cancel(&c->timers, &cycle->timer);
        cycle->due_us = c->now_us + us;
        core_timer(c, &cycle->timer, us);
    }
}

static void end_run(struct cluster_backup *b, struct cycle *cycle, struct task *t, int64_t ms)
{
    bool has_failed = t->err != OK, is_outdated = cycle->state == CYCLE_OUTDATED;

    if (has_failed && cycle->failure[0] == '\0') {
        log_warn("cannot back up the cluster's state to the object store, retrying", "cause=\"%s\"",
                 t->failure);
    }
    (void)snprintf(cycle->failure, sizeof(cycle->failure), "%.*s", (int)sizeof(cycle->failure) - 1,
                   has_failed ? t->failure : "");
    store_task_clear(t);
    cycle->state = CYCLE_IDLE;
    if (has_failed || !is_writer(b->core) ||
        store_access(b->core) != STORE_GRANTED) { /* poll: leader changes are not in the image */
        ms = MIN(ms, has_failed ? RETRY_MS : WRITER_CHECK_MS);
    }
    if (has_failed || is_outdated || uses_store(b->core->image)) {
        schedule(b, cycle, is_outdated ? MIN(ms, SOON_MS) : ms);
    }
}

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

/* ---- the heartbeat ---- */

static int64_t until_due_ms(const struct cluster_backup *b, uint64_t last_us)
{
    int64_t ms = config_i64(b->core->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS);

    return last_us == 0 ? 0 : MAX(ms - (int64_t)((b->core->now_us - last_us) / US_PER_MS), 0);
}

static task_step claim_checked, first_snapshot_written, write_heartbeat, heartbeat_written,
    deletions_reported, end_heartbeat;

static bool must_write_deletions(const struct core *c)
{
    return is_writer(c) && remote_folders_summarize(c->image).pending_count > 0;
}

static void check_heartbeat(struct timer *timer)
{
    struct cluster_backup *b = CONTAINER_OF(timer, struct cluster_backup, heartbeat.timer);
    struct core *c = b->core;
    bool is_granted = store_access(c) == STORE_GRANTED;

    if (is_granted) {
        folder_release_poll(&b->release);
    }
    b->written_us = must_write_deletions(c) ? 0 : b->written_us;
    if (!uses_store(c->image) || registration_is_awaited(c) ||
        (is_granted && until_due_ms(b, is_writer(c) ? b->written_us : b->read_us) > 0)) {
        end_heartbeat(&b->claim.store.task);
        return;
    }
    b->heartbeat.state = CYCLE_RUNNING;
    if (store_is_of_original(c) && must_write_deletions(c)) {
        deletion_report_waive(&b->deletions, deletions_reported);
        return;
    }
    b->read_us = c->now_us;
    store_claim_check(&b->claim, is_writer(c), claim_checked);
}

/* Uploads wait for the first heartbeat. A snapshot precedes it, so that the store never has records without their ACLs and schemas. */
static void claim_checked(struct task *t)
{
    struct core *c = t->core;
    struct cluster_backup *b = running_backup(t);

    if (b->claim.exists || !b->claim.may_write || !b->claim.is_writer || !has_folders(c->image)) {
        write_heartbeat(t);
        return;
    }
    b->written_ms = MAX(b->written_ms + 1, c->wall_ms);
    b->is_folder_empty = false;
    struct bytes key = cluster_backup_key(t->arena, cluster_own_name(c->image, t->arena),
                                          BACKUP_METADATA, b->written_ms);

    store_task_put(t, key, encode_metadata(t, c->image), first_snapshot_written);
}

static void first_snapshot_written(struct task *t)
{
    if (t->err == OK ||
        t->err == ERR_NOMEM) { /* a snapshot that is too large must not stop uploads */
        store_task_clear(t);
        write_heartbeat(t);
    } else {
        end_heartbeat(t);
    }
}

static void write_heartbeat(struct task *t)
{
    struct core *c = t->core;
    struct cluster_backup *b = running_backup(t);
    struct retention_limits defaults = retention_defaults(c, c->image);

    if (!b->claim.may_write || !b->claim.is_writer || !uses_store(c->image) ||
        (b->claim.is_current && until_due_ms(b, b->written_us) > 0)) {
        end_heartbeat(t);
        return;
    }
    struct cluster_heartbeat h = {
        .written_ms = c->wall_ms,
        .interval_ms = (int32_t)config_i64(c->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS),
        .cluster_id = image_cluster_id(c->image),
        .next_producer_id = metadata_producer_id_end(c->metadata),
        .retention_ms = defaults.ms,
        .retention_bytes = defaults.bytes,
        .folders = cluster_heartbeat_folders_new(t->arena,
                                                 remote_folders_summarize(c->image).owned_count)};

    for (int32_t i = 0, count = 0; count < h.folders.len; i++) {
        const struct remote_folder_record *r = image_record_at(c->image, RECORDS_REMOTE_FOLDER, i);

        if (remote_folder_is_owned(c->image, r)) {
            h.folders.at[count++] =
                (struct cluster_heartbeat_folder){.topic_id = r->topic_id,
                                                  .folder_id = r->folder_id,
                                                  .deleted = r->deleted,
                                                  .reclaim_term = r->reclaim_term};
        }
    }
    store_claim_sign(&b->claim, &h);
    b->written_us = c->now_us;
    b->is_folder_empty = false;
    const struct bytes file = cluster_file_write(t->arena, &cluster_heartbeat_message, &h);

    deletion_report_prepare(&b->deletions, file);
    store_task_put(t, cluster_heartbeat_key(t->arena, cluster_own_name(c->image, t->arena)), file,
                   heartbeat_written);
}

/* Access is granted only when the heartbeat has been read back. */
static void heartbeat_written(struct task *t)
{
    struct cluster_backup *b = running_backup(t);
    const bool is_granted = store_access(t->core) == STORE_GRANTED;

    if (t->err == OK && !is_granted && !registration_is_awaited(t->core)) {
        store_claim_check(&b->claim, true, end_heartbeat);
    } else if (t->err == OK && is_granted) {
        deletion_report_send(&b->deletions, deletions_reported);
    } else {
        end_heartbeat(t);
    }
}

static void deletions_reported(struct task *report)
{
    struct task *t = &report->core->cluster_backup->claim.store.task;

    if (report->err != OK) {
        store_task_fail(t, report->err, "%s", report->failure);
    }
    store_task_clear(report);
    end_heartbeat(t);
}

static void end_heartbeat(struct task *t)
{
    struct cluster_backup *b = t->core->cluster_backup;
    int64_t ms = until_due_ms(b, b->core->now_us), due_ms = until_due_ms(b, b->written_us);

    if (t->err != OK) {
        b->read_us = b->written_us = 0;
    }
    if (store_access(b->core) != STORE_GRANTED &&
        (b->claim.waiting_us == 0 || b->core->now_us - b->claim.waiting_us < EAGER_US)) {
        ms = MIN(ms, SOON_MS);
    }
    if (t->err == OK && store_access(b->core) == STORE_GRANTED && must_write_deletions(b->core)) {
        ms = MIN(ms, SOON_MS);
    }
    if (store_access(b->core) == STORE_GRANTED && !b->had_access) {
        schedule(b, &b->snapshot, 0);
    }
    b->had_access = store_access(b->core) == STORE_GRANTED;
    end_run(b, &b->heartbeat, t, MIN(due_ms > 0 ? MIN(ms, due_ms) : ms, WRITER_CHECK_MS));
}

static bool has_other_processes(const struct image *old, const struct image *now)
{
    bool differs = image_broker_count(old) != image_broker_count(now);

    for (int32_t i = 0; !differs && i < image_broker_count(now); i++) {
        differs =
            !uuid_equal(image_broker_at(old, i)->incarnation, image_broker_at(now, i)->incarnation);
    }
    return differs;
}

/* ---- snapshots ---- */

/* Schedules an early snapshot after a metadata change, because uploaded records may need a new schema or ACL. */
static void hurry_if_changed(struct cluster_backup *b)
{
    if (!b->is_metadata_current && b->snapshot.state == CYCLE_IDLE && has_folders(b->core->image)) {
        schedule(b, &b->snapshot,
                 MAX(METADATA_MS, (int64_t)(b->metadata_bytes / METADATA_BYTES_PER_MS)));
    }
}

static task_step offsets_collected, backup_written, delete_old, series_done, end_snapshot;
static void write_if_changed(struct cluster_backup *b, enum backup_series series,
                             struct bytes file);

static void take_snapshot(struct timer *timer)
{
    struct cluster_backup *b = CONTAINER_OF(timer, struct cluster_backup, snapshot.timer);
    struct task *t = &b->collector.store.task;
    struct core *c = b->core;
    bool may_write = is_writer(c) && store_access(c) == STORE_GRANTED &&
                     !remote_folders_summarize(c->image).is_copy;

    b->purge = may_write ? backup_snapshot_purge(c) : 0;
    if (!may_write || !has_folders(c->image) ||
        b->purge != 0) { /* the stored snapshots may change */
        memset(b->written_hashes, 0, sizeof(b->written_hashes));
        covered_snapshots_clear(&b->covered);
        b->is_metadata_current = false;
    }
    if (!may_write ||
        (!has_folders(c->image) && b->purge == 0 && (b->is_folder_empty || uses_store(c->image)))) {
        end_snapshot(t);
        return;
    }
    b->snapshot.state = CYCLE_RUNNING;
    b->image = image_ref(c->image);
    b->name = cluster_own_name(b->image, t->arena);
    b->is_folder_empty = !uses_store(b->image) && b->heartbeat.state == CYCLE_IDLE;
    if (!has_folders(b->image)) {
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
    struct cluster_backup *b = running_backup(t);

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
    store_task_put(t, cluster_backup_key(t->arena, b->name, series, b->written_ms), file,
                   backup_written);
}

static void backup_written(struct task *t)
{
    struct cluster_backup *b = running_backup(t);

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
    struct cluster_backup *b = running_backup(t);
    struct bytes *keys = ARENA_ARRAY(t->arena, struct bytes, OBJECT_DELETE_KEYS_MAX);
    bool keeps = has_folders(b->image) || image_owns_backup(t->core->image);
    uint32_t count = 0, seen = 0;

    for (uint32_t i = b->collector.store.entry_count;
         t->err == OK && keys != NULL && i > 0 && count < OBJECT_DELETE_KEYS_MAX; i--) {
        struct bytes key = b->collector.store.entries[i - 1].key;
        int64_t ms = cluster_backup_time(key, b->series);

        if (ms > b->written_ms) { /* a clock was ahead; the next key must sort after this one */
            b->written_ms = ms;
            b->written_hashes[b->series] = 0;
            b->is_metadata_current = false;
            b->purge = has_folders(b->image) ? 0 : b->purge;
        }
        const bool is_purged =
            b->purge != 0 &&
            (has_folders(b->image) ? ms >= 0 && ms < b->written_ms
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
        store_task_delete(t, keys, count, series_done);
    } else {
        series_done(t);
    }
}

static void series_done(struct task *t)
{
    struct cluster_backup *b = running_backup(t);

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
    end_run(b, &b->snapshot, t,
            config_i64(b->core->config, CONFIG_WEIR_REMOTE_SNAPSHOT_INTERVAL_MS));
    hurry_if_changed(b);
}

/* ---- hooks ---- */

const char *cluster_backup_failure(const struct core *c)
{
    const struct cluster_backup *b = c->cluster_backup;

    if (b == NULL) {
        return NULL;
    }
    if (b->heartbeat.failure[0] == '\0' && b->snapshot.failure[0] == '\0') {
        return has_folders(c->image) ? store_access_failure(store_access(c)) : NULL;
    }
    return b->heartbeat.failure[0] != '\0' ? b->heartbeat.failure : b->snapshot.failure;
}

int8_t cluster_backup_evidence(const struct core *c)
{
    return (int8_t)(c->cluster_backup == NULL ? EVIDENCE_PENDING
                                              : c->cluster_backup->claim.evidence);
}

void cluster_backup_image_changed(struct core *c, const struct image *old)
{
    struct cluster_backup *b = c->cluster_backup;

    if (b == NULL || c->image == NULL ||
        image_topic_by_name(c->image, REMOTE_STATE_TOPIC) == NULL) {
        return;
    }
    /* A reclaim makes this cluster the owner at once, even if the store is down before the next check. */
    if (old != NULL && store_is_of_original(c) &&
        remote_folders_summarize(c->image).reclaim_term >
            remote_folders_summarize(old).reclaim_term) {
        store_access_set(c, STORE_CHECKING);
    }
    claim_marks_note_confirmation(&b->claim, old);
    claim_marks_image_changed(&b->claim);
    bool has_other_folders = old == NULL || image_owns_backup(old) != image_owns_backup(c->image) ||
                             image_topic_by_name(old, REMOTE_STATE_TOPIC) == NULL ||
                             image_records_of(old, RECORDS_REMOTE_FOLDER) !=
                                 image_records_of(c->image, RECORDS_REMOTE_FOLDER);

    b->is_metadata_current =
        b->is_metadata_current && old != NULL && !backup_records_differ(old, c->image);
    if (has_other_folders || has_other_processes(old, c->image) ||
        (is_writer(c) && image_schemas(old) != image_schemas(c->image))) {
        b->read_us = b->written_us = 0;
        const int64_t ms =
            must_write_deletions(c) ? deletion_report_delay_ms(&b->deletions) : SOON_MS;

        schedule(b, &b->heartbeat, old == NULL ? 0 : ms);
    }
    if (old != NULL && (retention_defaults_differ(c, old, c->image) ||
                        image_backup(old).state != image_backup(c->image).state ||
                        image_backup(old).keep_ms != image_backup(c->image).keep_ms)) {
        b->written_us = 0;
        schedule(b, &b->heartbeat, 0);
    }
    if (has_other_folders || backup_snapshot_purge(c) != 0) {
        schedule(b, &b->snapshot, SOON_MS);
    }
    hurry_if_changed(b);
}

enum err cluster_backup_open(struct core *c)
{
    if (c->index != 0 || !object_store_exists(c->node) ||
        config_i64(c->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS) == 0) {
        return OK;
    }
    struct cluster_backup *b = mem_zalloc(1, sizeof(*b));

    if (b == NULL) {
        return fail(ERR_NOMEM, "out of memory for the cluster's backup");
    }
    b->core = c;
    b->heartbeat.timer.fire = check_heartbeat;
    b->snapshot.timer.fire = take_snapshot;
    store_task_init(&b->claim.store, c);
    store_task_init(&b->deletions.store, c);
    store_task_init(&b->release.clusters.store, c);
    store_task_init(&b->collector.store, c);
    c->cluster_backup = b;
    cluster_backup_image_changed(c, NULL);
    return OK;
}

void cluster_backup_release(struct core *c)
{
    struct cluster_backup *b = c->cluster_backup;

    if (b != NULL) {
        timer_wheel_cancel(&c->timers, &b->heartbeat.timer);
        timer_wheel_cancel(&c->timers, &b->snapshot.timer);
        store_task_clear(&b->deletions.store.task);
        store_task_clear(&b->claim.store.task);
        folder_release_deinit(&b->release);
        offsets_collector_deinit(&b->collector);
        covered_snapshots_clear(&b->covered);
        if (b->image != NULL) {
            image_unref(b->image);
        }
        mem_free(b);
        c->cluster_backup = NULL;
    }
}

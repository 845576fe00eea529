/* broker/restore/cluster_backup.c: starts the heartbeat and snapshot cycles (cluster_cycles.h), and hurries them when the image changes.
 *
 * A node without an object store, or with heartbeats off, has no cycles.
 */
#include "broker/restore/cluster_backup.h"

#include "base/mem.h"
#include "broker/backup/backup.h"
#include "broker/image/internal_topics.h"
#include "broker/image/schema_store.h"
#include "broker/restore/backup_records.h"
#include "broker/restore/claim_marks.h"
#include "broker/restore/cluster_cycles.h"
#include "broker/tiering/tiering.h"

static bool has_other_processes(const struct image *old, const struct image *now)
{
    bool differs = image_broker_count(old) != image_broker_count(now);

    for (int32_t i = 0; !differs && i < image_broker_count(now); i++) {
        differs =
            !uuid_equal(image_broker_at(old, i)->incarnation, image_broker_at(now, i)->incarnation);
    }
    return differs;
}

const char *cluster_backup_failure(const struct core *c)
{
    const struct cluster_backup *b = c->cluster_backup;

    if (b == NULL) {
        return NULL;
    }
    if (b->heartbeat.failure[0] == '\0' && b->snapshot.failure[0] == '\0') {
        return cycles_have_folders(c->image) ? store_access_failure(store_access(c)) : NULL;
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
        (cycles_is_writer(c) && image_schemas(old) != image_schemas(c->image))) {
        b->read_us = b->written_us = 0;
        const int64_t ms = heartbeat_must_report_deletions(c)
                               ? deletion_report_delay_ms(&b->deletions)
                               : CYCLE_SOON_MS;

        cycle_schedule(b, &b->heartbeat, old == NULL ? 0 : ms);
    }
    if (old != NULL && (retention_defaults_differ(c, old, c->image) ||
                        image_backup(old).state != image_backup(c->image).state ||
                        image_backup(old).keep_ms != image_backup(c->image).keep_ms)) {
        b->written_us = 0;
        cycle_schedule(b, &b->heartbeat, 0);
    }
    if (has_other_folders || backup_snapshot_purge(c) != 0) {
        cycle_schedule(b, &b->snapshot, CYCLE_SOON_MS);
    }
    snapshot_cycle_hurry(b);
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
    b->heartbeat.timer.fire = heartbeat_cycle_run;
    b->snapshot.timer.fire = snapshot_cycle_run;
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

/* broker/restore/heartbeat_cycle.c: every node checks the heartbeat (store_claim.h). The writer then replaces it, and reports the
 * deletions in it (deletion_report.h).
 */
#include "broker/restore/cluster_cycles.h"

#include "broker/controller/registration.h"
#include "broker/metadata/producer_id_floor.h"
#include "broker/tiering/tiering.h"

/* For this long, a node without access to the store reads the heartbeat more often. */
enum { EAGER_US = 10 * 1000 * 1000 };

static int64_t until_due_ms(const struct cluster_backup *b, uint64_t last_us)
{
    int64_t ms = config_i64(b->core->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS);

    return last_us == 0 ? 0 : MAX(ms - (int64_t)((b->core->now_us - last_us) / US_PER_MS), 0);
}

static task_step claim_checked, first_snapshot_written, write_heartbeat, heartbeat_written,
    deletions_reported, end_heartbeat;

bool heartbeat_must_report_deletions(const struct core *c)
{
    return cycles_is_writer(c) && remote_folders_summarize(c->image).pending_count > 0;
}

void heartbeat_cycle_run(struct timer *timer)
{
    struct cluster_backup *b = CONTAINER_OF(timer, struct cluster_backup, heartbeat.timer);
    struct core *c = b->core;
    bool is_granted = store_access(c) == STORE_GRANTED;

    if (is_granted) {
        folder_release_poll(&b->release);
    }
    b->written_us = heartbeat_must_report_deletions(c) ? 0 : b->written_us;
    if (!cycles_use_store(c->image) || registration_is_awaited(c) ||
        (is_granted && until_due_ms(b, cycles_is_writer(c) ? b->written_us : b->read_us) > 0)) {
        end_heartbeat(&b->claim.store.task);
        return;
    }
    b->heartbeat.state = CYCLE_RUNNING;
    if (store_is_of_original(c) && heartbeat_must_report_deletions(c)) {
        deletion_report_waive(&b->deletions, deletions_reported);
        return;
    }
    b->read_us = c->now_us;
    store_claim_check(&b->claim, cycles_is_writer(c), claim_checked);
}

/* Uploads wait for the first heartbeat. A snapshot precedes it, so that the store never has records without their ACLs and schemas. */
static void claim_checked(struct task *t)
{
    struct core *c = t->core;
    struct cluster_backup *b = cycle_owner(t);

    if (b->claim.exists || !b->claim.may_write || !b->claim.is_writer ||
        !cycles_have_folders(c->image)) {
        write_heartbeat(t);
    } else {
        snapshot_write_first(t, first_snapshot_written);
    }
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
    struct cluster_backup *b = cycle_owner(t);
    struct retention_limits defaults = retention_defaults(c, c->image);

    if (!b->claim.may_write || !b->claim.is_writer || !cycles_use_store(c->image) ||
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
    struct cluster_backup *b = cycle_owner(t);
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
        ms = MIN(ms, CYCLE_SOON_MS);
    }
    if (t->err == OK && store_access(b->core) == STORE_GRANTED &&
        heartbeat_must_report_deletions(b->core)) {
        ms = MIN(ms, CYCLE_SOON_MS);
    }
    if (store_access(b->core) == STORE_GRANTED && !b->had_access) {
        cycle_schedule(b, &b->snapshot, 0);
    }
    b->had_access = store_access(b->core) == STORE_GRANTED;
    cycle_end(b, &b->heartbeat, t, MIN(due_ms > 0 ? MIN(ms, due_ms) : ms, CYCLE_POLL_MS));
}

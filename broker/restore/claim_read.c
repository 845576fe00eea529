/* broker/restore/claim_read.c: reads the heartbeat, and looks at the rest of the store if the heartbeat leaves a doubt.
 *
 *     read the heartbeat -> if the store looks wrong, list its topics and backups -> if no backup is known, read the newest head
 */
#include "broker/restore/claim_read.h"

#include "broker/image/backup_state.h"
#include "broker/image/remote_folders.h"
#include "broker/restore/claim_report.h"
#include "broker/restore/claim_watch.h"
#include "broker/tiering/remote_layout.h"
#include "schema/backup_files.h"

static void visit_folder(struct task *t, const struct object_entry *entry)
{
    struct store_claim *claim = claim_at(t, CLAIM_LISTING);
    const struct image *image = t->core->image;

    for (int32_t i = 0;
         !claim->has_found_folder && i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(image, RECORDS_REMOTE_FOLDER, i);
        struct remote_key key;

        remote_topic_folder(r, &key);
        claim->has_found_folder = bytes_equal(entry->key, remote_key_view(&key));
    }
}

static void fail_to_read(struct store_claim *claim)
{
    if (store_access(claim->store.task.core) == STORE_CHECKING) {
        claim_set_access(claim, STORE_UNREACHABLE);
    }
    claim_finish(claim);
}

static task_step heartbeat_read, topics_listed, folders_listed;
static void find_backup(struct store_claim *claim);

void claim_read(struct store_claim *claim, void (*decide)(struct store_claim *claim))
{
    struct task *t = &claim->store.task;

    claim->decide = decide;
    claim->step = CLAIM_READING;
    store_task_get(t, cluster_heartbeat_key(t->arena, cluster_own_name(t->core->image, t->arena)),
                   heartbeat_read);
}

static void heartbeat_read(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_READING);
    int64_t store_id = remote_folders_summarize(t->core->image).store_id;

    if (t->err != OK && t->err != ERR_NOT_FOUND) {
        fail_to_read(claim);
        return;
    }
    if (store_access(t->core) == STORE_UNREACHABLE) {
        claim->waiting_us = t->core->now_us;
        claim->watch.since_us = 0; /* the outage may have stopped the other writer too */
        claim->watch.written_ms = 0;
        claim->watch.hash = 0;
    }
    claim->exists = t->err == OK;
    claim->is_store_copied = claim->exists && claim->store.is_copy;
    claim->is_readable =
        claim->exists && cluster_file_read(claim->store.content, t->arena,
                                           &cluster_heartbeat_message, &claim->read) == OK;
    t->err = OK;
    if (!claim->is_readable) {
        claim->read = (struct cluster_heartbeat){0};
    }
    if (store_id != 0 &&
        (!claim->exists || (claim->read.store_id != 0 && claim->read.store_id != store_id))) {
        claim->has_found_folder = false;
        claim->step = CLAIM_LISTING;
        store_task_scan(t, BYTES(REMOTE_TOPICS_FOLDER), BYTES(""), visit_folder, topics_listed);
    } else {
        find_backup(claim);
    }
}

static void visit_backup(struct task *t, const struct object_entry *entry)
{
    (void)entry;
    claim_at(t, CLAIM_LISTING)->has_found_folder = true;
}

static void topics_listed(struct task *t)
{
    struct bytes name = cluster_own_name(t->core->image, t->arena);

    if (t->err == OK && image_owns_backup(t->core->image)) {
        store_task_scan(t, arena_format(t->arena, BACKUPS_FOLDER "%.*s/", BYTES_ARG(name)),
                        BYTES(""), visit_backup, folders_listed);
    } else {
        folders_listed(t);
    }
}

static void folders_listed(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_LISTING);

    if (t->err != OK) {
        fail_to_read(claim);
    } else if (claim->has_found_folder) {
        find_backup(claim);
    } else {
        claim_set_access(claim, STORE_WRONG);
        claim_finish(claim);
    }
}

static void visit_head(struct task *t, const struct object_entry *entry)
{
    struct backup_object head;

    if (backup_key_parse(entry->key, &head) == BACKUP_KEY_OBJECT) {
        claim_at(t, CLAIM_FINDING_BACKUP)->head = head;
    }
}

/* If the head is damaged, nothing expires until the operator sets a retention. */
static void head_read(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_FINDING_BACKUP);
    struct backup_head h;

    if (t->err != OK) {
        fail_to_read(claim);
        return;
    }
    if (cluster_file_read(claim->store.content, t->arena, &backup_head_message, &h) != OK ||
        h.keep_ms <= 0) {
        h = (struct backup_head){.keep_ms = BACKUP_KEEP_MS_MAX};
    }
    claim_keep_waiting(claim, CLAIM_REPORT_US);
    claim_tell_controller(claim, (struct alter_remote_folders_request){
                                     .backup_term = (int32_t)(claim->head.id >> BACKUP_TERM_SHIFT),
                                     .backup_keep_ms = MIN(h.keep_ms, BACKUP_KEEP_MS_MAX),
                                     .is_backup_enabled = h.is_enabled});
}

static void heads_listed(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_FINDING_BACKUP);

    if (t->err != OK) {
        fail_to_read(claim);
    } else if (claim->head.id >> BACKUP_TERM_SHIFT > image_backup(t->core->image).term) {
        store_task_get(t,
                       backup_key(t->arena, cluster_own_name(t->core->image, t->arena),
                                  BACKUP_HEADS, claim->head),
                       head_read);
    } else {
        claim->knows_backup = claim->is_readable;
        claim->decide(claim);
    }
}

static void find_backup(struct store_claim *claim)
{
    struct task *t = &claim->store.task;

    if (store_access(t->core) == STORE_GRANTED || claim->read.backup_term != 0 ||
        claim_is_own(claim) || (claim->is_readable && claim->knows_backup)) {
        claim->decide(claim);
        return;
    }
    claim->step = CLAIM_FINDING_BACKUP;
    claim->head.id = 0;
    store_task_scan(
        t, backup_folder(t->arena, cluster_own_name(t->core->image, t->arena), BACKUP_HEADS),
        BYTES(""), visit_head, heads_listed);
}

/* broker/restore/store_claim.c: one check of the heartbeat.
 *
 *     read the heartbeat -> if the store looks wrong, list its topics -> decide whose heartbeat it is
 *         own:      grant access, and record the store id
 *         missing:  let the writer write one if a broker is in its place, or else after a watch; likewise after a reclaim
 *         foreign:  watch it; record that this cluster is a copy, or that its metadata is old; pause a copy that has moved,
 *                   or a cluster whose folders were reclaimed later
 *
 * A write of a process that has died may arrive late. So one change only prolongs the watch, and it takes several to prove a copy.
 */
#include "broker/restore/store_claim.h"

#include "base/log.h"
#include "broker/controller/registration.h"
#include "broker/image/backup_state.h"
#include "broker/image/remote_folders.h"
#include "broker/image/schema_ids.h"
#include "broker/restore/claim_marks.h"
#include "broker/restore/claim_watch.h"
#include "broker/restore/directory_location.h"
#include "broker/security/authorizer.h"
#include "broker/tiering/remote_layout.h"
#include "broker/tiering/tiering.h"
#include "schema/apis.h"
#include "schema/backup_files.h"

enum { REPORT_US = 10 * 1000 * 1000 };

/* Returns the claim of a task that must be at this step. */
static struct store_claim *claim_at(struct task *t, enum claim_step step)
{
    struct store_claim *claim = CONTAINER_OF(t, struct store_claim, store.task);

    ASSERT(claim->step == step);
    return claim;
}

static bool has_other_broker(const struct core *c)
{
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        if (b->id != c->node->broker_id && image_broker_is_live(b)) {
            return true;
        }
    }
    return false;
}

/* Sets STORE_CHECKING, or STORE_UNCONFIRMED after `patience_us`. Does not withdraw access that was granted. */
static void keep_waiting(struct store_claim *claim, uint64_t patience_us)
{
    const struct core *c = claim->store.task.core;

    if (store_access(c) != STORE_GRANTED) {
        claim_set_access(claim,
                         claim->waiting_us != 0 && c->now_us - claim->waiting_us > patience_us
                             ? STORE_UNCONFIRMED
                             : STORE_CHECKING);
    }
}

static void finish(struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    claim_marks_image_changed(claim); /* it may have changed during the check */
    if (store_access(c) != STORE_GRANTED) {
        const char *why = store_access_failure(store_access(c));

        log_debug(
            "no write access to the object store yet",
            "is_writer=%d has_heartbeat=%d heartbeat_changes=%d is_metadata_old=%d cause=\"%s\"",
            claim->is_writer, claim->exists, claim->watch.changes, claim->watch.is_old,
            why == NULL ? "the heartbeat is being watched" : why);
    }
    directory_location_update(claim->store.task.core, store_access(c) == STORE_GRANTED
                                                          ? LOCATION_IS_DECIDED
                                                          : LOCATION_UNDECIDED);
    claim->step = CLAIM_IDLE;
    claim->done(&claim->store.task);
}

static bool is_own(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    if (claim->read.processes.len > 0) {
        return heartbeat_admits(&claim->read, (int64_t)c->node->incarnation);
    }
    return claim->is_readable && claim->holds;
}

/* True if the metadata lets a broker that is in its place write the heartbeat at once. */
static bool may_claim_in_place(const struct store_claim *claim,
                               const struct remote_folders_summary *folders)
{
    return !claim->exists ||
           (claim->is_readable && folders->reclaim_term > claim->read.reclaim_term);
}

static bool outranks(const struct store_claim *claim, const struct remote_folders_summary *folders)
{
    const struct cluster_heartbeat *h = &claim->read;

    return claim->holds &&
           (!claim->is_readable || folders->reclaim_term > h->reclaim_term ||
            (claim->reclaim_term != h->reclaim_term ? claim->reclaim_term > h->reclaim_term
                                                    : claim->takeovers < h->takeovers));
}

static bool has_newer_backup(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    return store_access(c) != STORE_GRANTED &&
           claim->read.backup_term > image_backup(c->image).term;
}

/* Returns true if the takeover must wait, because the heartbeat has a longer default retention. */
static bool pause_for_retention(struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;
    const struct cluster_heartbeat *h = &claim->read;

    if (!claim->is_readable) {
        return store_access(c) == STORE_KEEPS_MORE;
    }
    if (!claim_keeps_more(claim)) {
        return false;
    }
    if (store_access(c) != STORE_KEEPS_MORE) {
        log_warn("the store has a longer default retention; uploads and retention are paused",
                 "log.retention.ms=%" PRId64 " log.retention.bytes=%" PRId64, h->retention_ms,
                 h->retention_bytes);
    }
    claim_set_access(claim, STORE_KEEPS_MORE);
    return true;
}

/* Returns true if the takeover must wait, because the heartbeat's cluster has reclaimed this one's topics. */
static bool pause_for_later_reclaim(struct store_claim *claim)
{
    if (!claim_lacks_reclaim(claim)) {
        return false;
    }
    if (store_access(claim->store.task.core) != STORE_USED_BY_OTHER) {
        log_error("the store was reclaimed without this cluster; uploads and retention are paused",
                  "advice=\"%s\"", store_access_failure(STORE_USED_BY_OTHER));
    }
    claim_set_access(claim, STORE_USED_BY_OTHER);
    return true;
}

/* Returns true if the takeover must wait, because this cluster is a copy in another location. */
static bool pause_as_moved_copy(struct store_claim *claim)
{
    if (!claim_is_moved_copy(claim)) {
        return false;
    }
    if (store_access(claim->store.task.core) != STORE_MOVED_COPY) {
        log_error("this cluster may be a copy; uploads and retention are paused", "advice=\"%s\"",
                  store_access_failure(STORE_MOVED_COPY));
    }
    claim_set_access(claim, STORE_MOVED_COPY);
    return true;
}

/* A reclaim needs feature level 5 and a folder. Without those, the pause is recorded like any other copy, whose overrides then apply.
 * The record outlasts the pause, so it waits for all brokers: one that is down may still be in its place. */
static bool must_record_copy(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    return claim->is_writer && store_access(c) == STORE_MOVED_COPY && claim_has_heard_all(claim) &&
           (!image_allows(c->image, FEATURE_LEVEL_5) ||
            (remote_folders_summarize(c->image).owned_count == 0 &&
             (claim->has_reported_old || !claim->watch.is_old)));
}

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
    finish(claim);
}

/* ---- the steps ---- */

static task_step heartbeat_read, topics_listed, folders_listed, broker_answered, recorded, marked,
    schemas_added;
static void find_backup(struct store_claim *claim);
static void decide(struct store_claim *claim);
static void ask_broker(struct store_claim *claim);
static void accept_own(struct store_claim *claim, const struct remote_folders_summary *folders);
static void watch_foreign(struct store_claim *claim);
static void tell_controller(struct store_claim *claim, struct alter_remote_folders_request request);
static void add_newer_schemas(struct store_claim *claim);

void store_claim_check(struct store_claim *claim, bool is_writer, task_step *done)
{
    struct task *t = &claim->store.task;

    ASSERT(claim->step == CLAIM_IDLE && !registration_is_awaited(t->core));
    claim->done = done;
    claim->is_writer = is_writer;
    claim->may_write = claim->is_current = false;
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
        finish(claim);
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
    keep_waiting(claim, REPORT_US);
    tell_controller(claim, (struct alter_remote_folders_request){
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
        decide(claim);
    }
}

static void find_backup(struct store_claim *claim)
{
    struct task *t = &claim->store.task;

    if (store_access(t->core) == STORE_GRANTED || claim->read.backup_term != 0 || is_own(claim) ||
        (claim->is_readable && claim->knows_backup)) {
        decide(claim);
        return;
    }
    claim->step = CLAIM_FINDING_BACKUP;
    claim->head.id = 0;
    store_task_scan(
        t, backup_folder(t->arena, cluster_own_name(t->core->image, t->arena), BACKUP_HEADS),
        BYTES(""), visit_head, heads_listed);
}

static void allow_heartbeat(struct store_claim *claim)
{
    claim->may_write = true;
    keep_waiting(claim, REPORT_US);
    finish(claim);
}

static void decide(struct store_claim *claim)
{
    struct core *c = claim->store.task.core;
    struct remote_folders_summary folders = remote_folders_summarize(c->image);

    claim->store_id = claim->read.store_id != 0 ? claim->read.store_id : claim->store_id;
    if (claim_marks_apply(claim)) {
        finish(claim);
    } else if (has_newer_backup(claim)) {
        keep_waiting(claim, REPORT_US);
        tell_controller(claim, (struct alter_remote_folders_request){
                                   .backup_term = claim->read.backup_term,
                                   .backup_keep_ms = claim->read.backup_keep_ms,
                                   .is_backup_enabled = claim->read.is_backup_enabled});
    } else if (is_own(claim)) {
        accept_own(claim, &folders);
    } else if (directory_location(c) <= LOCATION_UNKNOWN && may_claim_in_place(claim, &folders)) {
        claim->evidence =
            directory_location(c) == LOCATION_SAME ? EVIDENCE_ORIGINAL : EVIDENCE_HAD_ACCESS;
        allow_heartbeat(claim);
    } else if (outranks(claim, &folders)) {
        allow_heartbeat(claim);
    } else if (claim->read.processes.len <= 0 || claim_is_stranger(claim)) {
        ask_broker(claim);
    } else {
        watch_foreign(claim);
    }
}

/* A heartbeat without ids is this cluster's if another of its brokers has access. A stranger needs to know whether the others have access,
 * or are copies. Each check asks the next one. */
static void ask_broker(struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;
    int32_t count = image_broker_count(c->image);
    struct describe_remote_logs_request request = {.topics.len = 0};

    for (int32_t i = 0; i < count; i++) {
        claim->member_at = (claim->member_at + 1) % count;
        const struct image_broker *b = image_broker_at(c->image, claim->member_at);

        if (b->id == c->node->broker_id || b->only_controls) {
            continue;
        }
        if (!peers_is_alive(c, b->id)) {
            claim_note_peer(claim, b->id, EVIDENCE_PENDING);
        } else {
            claim->step = CLAIM_ASKING;
            claim->member_id = b->id;
            task_call(&claim->store.task,
                      (struct task_call){.to = task_node(b->id),
                                         .api = API_DESCRIBE_REMOTE_LOGS,
                                         .in = &request,
                                         .out = &claim->member},
                      broker_answered);
            return;
        }
    }
    watch_foreign(claim);
}

static void broker_answered(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_ASKING);
    struct remote_folders_summary folders = remote_folders_summarize(t->core->image);
    bool has_access =
        t->err == OK && claim->member.has_store && claim->member.backup_failure.at == NULL;

    claim->watch.has_granted_peer |= has_access;
    claim_note_peer(claim, claim->member_id,
                    t->err == OK && claim->member.has_store ? claim->member.claim_evidence
                                                            : (int8_t)EVIDENCE_PENDING);
    t->err = OK;
    if (has_access && claim->is_readable && claim->read.processes.len <= 0) {
        accept_own(claim, &folders);
    } else if (may_claim_in_place(claim, &folders) &&
               (has_access || claim->watch.peer_evidence == EVIDENCE_ORIGINAL)) {
        allow_heartbeat(claim);
    } else {
        watch_foreign(claim);
    }
}

static void accept_own(struct store_claim *claim, const struct remote_folders_summary *folders)
{
    struct core *c = claim->store.task.core;
    const struct cluster_heartbeat *h = &claim->read;
    bool is_witness = h->writer_id != c->node->broker_id || !has_other_broker(c);
    bool has_ids = image_allows(c->image, FEATURE_LEVEL_5);

    claim->holds = claim->may_write = claim->is_current = true;
    claim->reclaim_term = h->reclaim_term;
    claim->takeovers = h->takeovers;
    claim->evidence = EVIDENCE_HAD_ACCESS;
    directory_note_heartbeat(c, h->written_ms);
    claim->watch = (struct claim_watch){0};
    for (int32_t i = 0; has_ids && i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        claim->is_current &= claim_has_seen_process(c, b)
                                 ? heartbeat_admits(h, store_process_of(c, b))
                                 : heartbeat_lists(h, store_process_of(c, b));
    }
    if (!has_ids || folders->store_id != 0 || !has_other_broker(c)) {
        claim_set_access(claim, STORE_GRANTED);
    } else {
        keep_waiting(claim, REPORT_US);
    }
    if (h->store_id != 0 && folders->lacks_store_id &&
        (folders->store_id == 0 ? is_witness : claim->is_writer)) {
        tell_controller(claim, (struct alter_remote_folders_request){.store_id = h->store_id});
    } else {
        finish(claim);
    }
}

/* Ends the check of a recognized copy. `is_recorded` marks the copy in the metadata. Returns false if there is nothing to report. */
static bool report_copy(struct store_claim *claim, bool is_recorded)
{
    struct alter_remote_folders_request request = claim_marks_spare_backup(claim);

    if (!is_recorded && request.backup_term == 0) {
        return false;
    }
    request.is_copy = is_recorded;
    request.reclaim_term = claim->read.reclaim_term;
    tell_controller(claim, request);
    return true;
}

static void watch_foreign(struct store_claim *claim)
{
    struct core *c = claim->store.task.core;
    const struct claim_watch *w = &claim->watch;

    claim_observe(claim);
    directory_location_update(c, w->is_old ? LOCATION_IS_COPY : LOCATION_UNDECIDED);
    claim->evidence = claim_own_evidence(claim);
    claim->holds = false;
    if (w->changes == COPY_CHANGES) {
        if (store_access(c) != STORE_USED_BY_OTHER) {
            log_error(
                "another running cluster has this one's identity; the object store is only read",
                "cluster=%.*s", BYTES_ARG(image_cluster_id(c->image)));
        }
        claim_set_access(claim, STORE_USED_BY_OTHER);
        (void)report_copy(claim, true);
        return;
    }
    const bool is_paused =
        pause_for_later_reclaim(claim) || pause_for_retention(claim) || pause_as_moved_copy(claim);
    const bool may_be_copy =
        w->is_old || w->changes > 0 || (claim_is_stranger(claim) && !w->has_granted_peer);

    if (!is_paused) {
        claim_set_access(claim,
                         store_access(c) == STORE_GRANTED ? STORE_CHECKING : store_access(c));
        keep_waiting(claim, claim_watch_us(claim, 2 * OLD_WATCH_HALF_INTERVALS) + REPORT_US);
    }
    if (!is_paused && (claim->is_readable || !claim->exists || w->written_ms == 0) &&
        claim_has_watched(claim, may_be_copy ? OLD_WATCH_HALF_INTERVALS : WATCH_HALF_INTERVALS)) {
        claim->may_write = true;
        claim->reclaim_term = claim->read.reclaim_term;
        claim->takeovers = MIN(claim->read.takeovers, INT32_MAX - 1) + 1;
    }
    if (store_is_of_original(c) && report_copy(claim, must_record_copy(claim))) {
        return;
    }
    if (w->is_old && claim->is_writer && !claim->has_reported_old && !claim->may_write) {
        tell_controller(claim, (struct alter_remote_folders_request){.is_old = true});
    } else if (claim->has_reported_old && !claim->has_newer_schemas && !claim->may_write) {
        add_newer_schemas(claim);
    } else {
        finish(claim);
    }
}

static void mark_as_copy(struct store_claim *claim)
{
    struct task *t = &claim->store.task;
    struct incremental_alter_configs_request_config setting = {
        .name = BYTES(REMOTE_COPY_SETTING), .value = cluster_own_name(t->core->image, t->arena)};
    struct incremental_alter_configs_request_resource cluster = {
        .resource_type = RESOURCE_BROKER, .resource_name = BYTES(""), .configs = {&setting, 1}};
    const struct incremental_alter_configs_request request = {.resources = {&cluster, 1}};

    claim->step = CLAIM_RECORDING;
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_INCREMENTAL_ALTER_CONFIGS,
                                 .in = &request,
                                 .out = &claim->altered},
              marked);
}

/* The next check repeats a request that has failed. */
static void marked(struct task *t)
{
    t->err = OK;
    finish(claim_at(t, CLAIM_RECORDING));
}

static void tell_controller(struct store_claim *claim, struct alter_remote_folders_request request)
{
    claim->is_reporting_old = request.is_old;
    if (image_allows(claim->store.task.core->image, FEATURE_LEVEL_5)) {
        claim->step = CLAIM_RECORDING;
        task_call(&claim->store.task,
                  (struct task_call){.to = task_controller(),
                                     .api = API_ALTER_REMOTE_FOLDERS,
                                     .in = &request,
                                     .out = &claim->response},
                  recorded);
    } else if (request.is_copy) {
        mark_as_copy(claim);
    } else {
        finish(claim);
    }
}

/* The next check repeats a request that has failed. */
static void recorded(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_RECORDING);

    claim->has_reported_old |=
        claim->is_reporting_old && t->err == OK && claim->response.error_code == KAFKA_NONE;
    t->err = OK;
    finish(claim);
}

/* The uploaded records may need schemas that only the newer snapshots have, and this cluster's snapshots will replace those. */
static void add_newer_schemas(struct store_claim *claim)
{
    struct task *t = &claim->store.task;
    struct restore_remote_snapshot_request request = {
        .cluster = cluster_own_name(t->core->image, t->arena), .skips_acls = true};

    claim->step = CLAIM_RESTORING;
    task_call(t,
              (struct task_call){.to = task_node(t->core->node->broker_id),
                                 .api = API_RESTORE_REMOTE_SNAPSHOT,
                                 .in = &request,
                                 .out = &claim->restored},
              schemas_added);
}

static void schemas_added(struct task *t)
{
    struct store_claim *claim = claim_at(t, CLAIM_RESTORING);

    claim->has_newer_schemas = t->err == OK && claim->restored.error_code == KAFKA_NONE;
    t->err = OK;
    finish(claim);
}

static void list_processes(struct task *t, struct cluster_heartbeat *h)
{
    const struct core *c = t->core;

    h->processes = int64_array_new(t->arena, image_broker_count(c->image));
    h->unseen_processes.at = int64_array_new(t->arena, h->processes.len).at;
    for (int32_t i = 0; !t->arena->exhausted && i < h->processes.len; i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        h->processes.at[i] = store_process_of(c, b);
        if (!claim_has_seen_process(c, b)) {
            h->unseen_processes.at[h->unseen_processes.len++] = h->processes.at[i];
        }
    }
}

void store_claim_sign(struct store_claim *claim, struct cluster_heartbeat *h)
{
    struct core *c = claim->store.task.core;
    struct remote_folders_summary folders = remote_folders_summarize(c->image);

    ASSERT(claim->may_write && claim->is_writer);
    claim->holds = true;
    directory_note_heartbeat(c, h->written_ms);
    directory_location_update(c, LOCATION_UNDECIDED);
    if (!image_allows(c->image, FEATURE_LEVEL_5)) {
        return;
    }
    if (folders.reclaim_term > claim->reclaim_term) {
        claim->reclaim_term = folders.reclaim_term;
        claim->takeovers = 0;
    }
    claim->store_id = claim->store_id != 0 ? claim->store_id : (int64_t)(env_random(c->env) | 1);
    h->store_id = folders.store_id != 0 ? folders.store_id : claim->store_id;
    h->reclaim_term = claim->reclaim_term;
    h->takeovers = claim->takeovers;
    h->writer_id = c->node->broker_id;
    h->has_no_authorizer = !access_is_enabled(c->config);
    h->is_retention_static = !retention_defaults_differ(c, c->image, NULL);
    h->schema_versions = schema_versions_ever(image_schemas(c->image));
    h->metadata_offset = image_version(c->image);
    const struct backup_record backup = image_backup(c->image);

    if (backup.state == BACKUP_ENABLED || backup.state == BACKUP_DISABLED) {
        h->backup_term = backup.term;
        h->backup_keep_ms = backup.keep_ms;
        h->is_backup_enabled = backup.state == BACKUP_ENABLED;
    }
    list_processes(&claim->store.task, h);
}

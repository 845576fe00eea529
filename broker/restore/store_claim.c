/* broker/restore/store_claim.c: decides whose heartbeat a check has read.
 *
 *     read (claim_read.h) -> decide -> report the finding (claim_report.h)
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
#include "broker/restore/claim_marks.h"
#include "broker/restore/claim_read.h"
#include "broker/restore/claim_report.h"
#include "broker/restore/claim_watch.h"
#include "broker/restore/directory_location.h"
#include "schema/apis.h"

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

/* ---- the steps ---- */

static void decide(struct store_claim *claim);
static void ask_broker(struct store_claim *claim);
static void broker_answered(struct task *t);
static void accept_own(struct store_claim *claim, const struct remote_folders_summary *folders);
static void watch_foreign(struct store_claim *claim);

void store_claim_check(struct store_claim *claim, bool is_writer, task_step *done)
{
    ASSERT(claim->step == CLAIM_IDLE && !registration_is_awaited(claim->store.task.core));
    claim->done = done;
    claim->is_writer = is_writer;
    claim->may_write = claim->is_current = false;
    claim_read(claim, decide);
}

static void allow_heartbeat(struct store_claim *claim)
{
    claim->may_write = true;
    claim_keep_waiting(claim, CLAIM_REPORT_US);
    claim_finish(claim);
}

static void decide(struct store_claim *claim)
{
    struct core *c = claim->store.task.core;
    struct remote_folders_summary folders = remote_folders_summarize(c->image);

    claim->store_id = claim->read.store_id != 0 ? claim->read.store_id : claim->store_id;
    if (claim_marks_apply(claim)) {
        claim_finish(claim);
    } else if (has_newer_backup(claim)) {
        claim_keep_waiting(claim, CLAIM_REPORT_US);
        claim_tell_controller(claim, (struct alter_remote_folders_request){
                                         .backup_term = claim->read.backup_term,
                                         .backup_keep_ms = claim->read.backup_keep_ms,
                                         .is_backup_enabled = claim->read.is_backup_enabled});
    } else if (claim_is_own(claim)) {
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
        claim_keep_waiting(claim, CLAIM_REPORT_US);
    }
    if (h->store_id != 0 && folders->lacks_store_id &&
        (folders->store_id == 0 ? is_witness : claim->is_writer)) {
        claim_tell_controller(claim,
                              (struct alter_remote_folders_request){.store_id = h->store_id});
    } else {
        claim_finish(claim);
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
    claim_tell_controller(claim, request);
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
        claim_keep_waiting(claim,
                           claim_watch_us(claim, 2 * OLD_WATCH_HALF_INTERVALS) + CLAIM_REPORT_US);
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
        claim_tell_controller(claim, (struct alter_remote_folders_request){.is_old = true});
    } else if (claim->has_reported_old && !claim->has_newer_schemas && !claim->may_write) {
        claim_add_newer_schemas(claim);
    } else {
        claim_finish(claim);
    }
}

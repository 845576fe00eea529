/* broker/restore/claim_watch.c: compares a heartbeat with the earlier ones, the metadata and the directory's history.
 *
 * Changes are timed with this node's monotonic clock, because the other cluster's clock may differ.
 */
#include "broker/restore/claim_watch.h"

#include "broker/image/remote_folders.h"
#include "broker/image/schema_ids.h"
#include "broker/peers/peer_history.h"
#include "broker/peers/peer_identity.h"
#include "broker/restore/directory_location.h"
#include "broker/tiering/tiering.h"

enum { WATCH_SLACK_US = 1000 * 1000, MISSED_HALF_INTERVALS = 6 };

bool claim_has_seen_process(const struct core *c, const struct image_broker *b)
{
    return b->id == c->node->broker_id || b->epoch > tiering_startup_version(c) ||
           (c->peers != NULL && store_process_of(c, b) == (int64_t)peers_incarnation(c, b->id));
}

bool claim_is_own(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    if (claim->read.processes.len > 0) {
        return heartbeat_admits(&claim->read, (int64_t)c->node->incarnation);
    }
    return claim->is_readable && claim->holds;
}

uint64_t claim_watch_us(const struct store_claim *claim, int half_intervals)
{
    int64_t ms = claim->is_readable ? MAX(claim->read.interval_ms, 0)
                                    : config_i64(claim->store.task.core->config,
                                                 CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS);

    return (uint64_t)(ms * half_intervals / 2) * US_PER_MS + WATCH_SLACK_US;
}

void claim_observe(struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;
    struct claim_watch *w = &claim->watch;
    uint64_t hash = bytes_hash(claim->store.content, 0);

    if (w->since_us == 0 || (claim->is_readable ? claim->read.written_ms != w->written_ms
                                                : w->written_ms == 0 && hash != w->hash)) {
        w->changes += claim->is_writer && w->written_ms != 0 && w->changes < COPY_CHANGES;
        w->written_ms = claim->read.written_ms;
        w->hash = hash;
        w->since_us = c->now_us;
    }
    /* Restarts add metadata records, so a backup's offset soon passes the heartbeat's. Its schemas are still missing then. */
    w->is_old |= claim->read.schema_versions > schema_versions_ever(image_schemas(c->image));
    /* A heartbeat that this cluster wrote after this process had registered would list the process. */
    w->is_old |= claim->read.metadata_offset > tiering_startup_version(c) &&
                 !heartbeat_lists(&claim->read, (int64_t)c->node->incarnation);
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);
        int64_t process = store_process_of(c, b);

        /* Apply the test above to every broker's process, so that all nodes get the same result. */
        w->is_old |= b->epoch >= 0 && b->epoch < claim->read.metadata_offset && process != 0 &&
                     !heartbeat_lists(&claim->read, process);
    }
}

/* Returns true if the heartbeat lists a process that ran on this directory. A backup does not know the processes that started after it. */
static bool lists_earlier_run(const struct cluster_heartbeat *h, const struct peer_history *history)
{
    for (int i = 0; history != NULL && i < history->earlier.count; i++) {
        if (heartbeat_lists(h, (int64_t)history->earlier.at[i].incarnation)) {
            return history->restored_ms < h->written_ms;
        }
    }
    return false;
}

/* Returns true if the cluster went on writing heartbeats after this directory's last one, as it does after a volume snapshot. */
static bool has_missed_heartbeats(const struct store_claim *claim)
{
    const int64_t tolerated_ms =
        (int64_t)(claim_watch_us(claim, MISSED_HALF_INTERVALS) / US_PER_MS);

    return claim->read.written_ms > tolerated_ms &&
           claim->read.written_ms - tolerated_ms > directory_heartbeat_ms(claim->store.task.core);
}

static bool is_outdated_upgrade(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    return directory_location(c) == LOCATION_UNKNOWN && directory_heartbeat_ms(c) != 0 &&
           has_missed_heartbeats(claim);
}

bool claim_is_stranger(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    return directory_location(c) >= LOCATION_MOVED || directory_location(c) == LOCATION_OLD_COPY ||
           is_outdated_upgrade(claim) ||
           (directory_location(c) == LOCATION_NEW && claim->read.processes.len <= 0) ||
           (claim->read.processes.len > 0 && !lists_earlier_run(&claim->read, c->node->history));
}

enum claim_evidence claim_own_evidence(const struct store_claim *claim)
{
    const bool has_ids = claim->read.processes.len > 0;
    const bool is_listed = has_ids && !claim_is_stranger(claim);

    switch (directory_location(claim->store.task.core)) {
    case LOCATION_SAME:
        return is_listed || !has_ids ? EVIDENCE_ORIGINAL : EVIDENCE_HAD_ACCESS;
    case LOCATION_UNKNOWN: /* without ids, an upgraded node cannot show more */
        if (is_outdated_upgrade(claim)) {
            return EVIDENCE_NONE;
        }
        return is_listed ? EVIDENCE_ORIGINAL : has_ids ? EVIDENCE_NONE : EVIDENCE_HAD_ACCESS;
    case LOCATION_OLD_COPY:
        return claim->is_store_copied ? EVIDENCE_HAD_ACCESS : EVIDENCE_NONE;
    case LOCATION_OTHER_VOLUME:
    case LOCATION_NEW: /* being listed proves nothing, because a copy knows the same runs */
        return EVIDENCE_NONE;
    case LOCATION_MOVED:
        return has_missed_heartbeats(claim) ? EVIDENCE_NONE : EVIDENCE_HAD_ACCESS;
    case LOCATION_MOVED_COPY:
    case LOCATION_MARKED_COPY:
        return EVIDENCE_COPY;
    }
    UNREACHABLE();
}

/* The strongest answer stays, also while its broker is down or restarts. Only that broker can lower it, once it has been confirmed. */
void claim_note_peer(struct store_claim *claim, int32_t broker, int8_t sent)
{
    struct claim_watch *w = &claim->watch;
    /* An older release sends none, and its directory is not new if its cluster has used the store. */
    const enum claim_evidence evidence =
        sent < 0 || sent > EVIDENCE_ORIGINAL ? EVIDENCE_HAD_ACCESS : (enum claim_evidence)sent;

    w->answer_count = evidence == EVIDENCE_PENDING ? 0 : MIN(w->answer_count, INT32_MAX - 1) + 1;
    if (evidence > w->peer_evidence || (broker == w->witness && evidence == EVIDENCE_HAD_ACCESS)) {
        w->peer_evidence = evidence;
        w->witness = broker;
    }
}

bool claim_has_heard_all(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;
    int32_t others = 0;

    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        const struct image_broker *b = image_broker_at(c->image, i);

        others += b->id != c->node->broker_id && !b->only_controls;
    }
    return claim->watch.answer_count >= others;
}

/* A node that was moved within a running cluster finds a broker with access during the short watch. The pause begins before any other
 * node could take over. */
bool claim_is_moved_copy(const struct store_claim *claim)
{
    const struct claim_watch *w = &claim->watch;
    const enum claim_evidence evidence = MAX(claim->evidence, w->peer_evidence);

    return !w->has_granted_peer && (evidence == EVIDENCE_COPY || evidence == EVIDENCE_NONE) &&
           (store_access(claim->store.task.core) == STORE_MOVED_COPY ||
            claim_has_watched(claim, evidence == EVIDENCE_COPY ? WATCH_HALF_INTERVALS
                                                               : OLD_WATCH_HALF_INTERVALS));
}

bool claim_lacks_reclaim(const struct store_claim *claim)
{
    const struct image *image = claim->store.task.core->image;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *own = image_record_at(image, RECORDS_REMOTE_FOLDER, i);
        const struct cluster_heartbeat_folder *f = heartbeat_find_folder(&claim->read, own);

        if (f != NULL && remote_folder_is_owned(image, own) &&
            f->reclaim_term > own->reclaim_term) {
            return true;
        }
    }
    return false;
}

bool claim_has_watched(const struct store_claim *claim, int half_intervals)
{
    return claim->store.task.core->now_us - claim->watch.since_us >=
           claim_watch_us(claim, half_intervals);
}

/* Old metadata is not always recognized, so a shorter default is accepted only if the configuration file was changed after the
 * heartbeat's process had run here. */
bool claim_keeps_more(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;
    const struct cluster_heartbeat *h = &claim->read;
    const bool is_intended = !claim->watch.is_old && h->is_retention_static &&
                             lists_earlier_run(h, c->node->history) &&
                             !retention_defaults_differ(c, c->image, NULL);

    return !is_intended &&
           retention_keeps_more((struct retention_limits){h->retention_ms, h->retention_bytes},
                                retention_defaults(c, c->image));
}

void claim_set_access(struct store_claim *claim, enum store_access access)
{
    struct core *c = claim->store.task.core;

    if (access == STORE_GRANTED) {
        claim->waiting_us = 0;
    } else if (claim->waiting_us == 0) {
        claim->waiting_us = MAX(c->now_us, 1u);
    }
    store_access_set(c, access);
}

void claim_keep_waiting(struct store_claim *claim, uint64_t patience_us)
{
    const struct core *c = claim->store.task.core;

    if (store_access(c) != STORE_GRANTED) {
        claim_set_access(claim,
                         claim->waiting_us != 0 && c->now_us - claim->waiting_us > patience_us
                             ? STORE_UNCONFIRMED
                             : STORE_CHECKING);
    }
}

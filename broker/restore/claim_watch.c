/* broker/restore/claim_watch.c: compares a heartbeat with the earlier ones, the metadata and the directory's history.
 *
 * Changes are timed with this node's monotonic clock, because the other cluster's clock may differ.
 */
#include "broker/restore/claim_watch.h"

#include "broker/image/schema_ids.h"
#include "broker/peers/peer_history.h"
#include "broker/restore/directory_location.h"
#include "broker/tiering/tiering.h"

enum { WATCH_SLACK_US = 1000 * 1000 };

bool heartbeat_lists(const struct cluster_heartbeat *h, int64_t process)
{
    for (int32_t i = 0; i < h->processes.len; i++) {
        if (h->processes.at[i] == process) {
            return true;
        }
    }
    return false;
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

    if (claim->is_readable ? claim->read.written_ms != w->written_ms || w->since_us == 0
                           : w->written_ms == 0 && hash != w->hash) {
        w->changes += claim->is_writer && w->written_ms != 0 && w->changes < COPY_CHANGES;
        w->written_ms = claim->read.written_ms;
        w->hash = hash;
        w->since_us = c->now_us;
    }
    /* Restarts add metadata records, so a backup's offset soon passes the heartbeat's. Its schemas are still missing then. */
    w->is_old |= claim->read.schema_versions > schema_versions_ever(image_schemas(c->image));
    /* A heartbeat that this cluster wrote after this process had registered would list the process. */
    w->is_old |= claim->read.metadata_offset > tiering_startup_version(c);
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

bool claim_is_stranger(const struct store_claim *claim)
{
    const struct core *c = claim->store.task.core;

    return directory_location(c) >= LOCATION_MOVED ||
           (claim->read.processes.len > 0 && !lists_earlier_run(&claim->read, c->node->history));
}

enum claim_evidence claim_own_evidence(const struct store_claim *claim)
{
    const enum location_state location = directory_location(claim->store.task.core);

    if (location == LOCATION_MOVED_COPY) {
        return EVIDENCE_COPY;
    }
    if (location == LOCATION_NONE && claim->read.processes.len <= 0) {
        return EVIDENCE_NONE;
    }
    if (!claim_is_stranger(claim)) {
        return EVIDENCE_ORIGINAL;
    }
    return location == LOCATION_NONE ? EVIDENCE_NONE : EVIDENCE_HAD_ACCESS;
}

/* A node that was moved within a running cluster finds a broker with access during the short watch. The pause begins before the long
 * watch of any other node ends. A heartbeat without ids cannot tell a new directory from one of an older release. */
bool claim_is_moved_copy(const struct store_claim *claim)
{
    const struct claim_watch *w = &claim->watch;
    const bool is_paused = store_access(claim->store.task.core) == STORE_MOVED_COPY;
    const enum claim_evidence evidence = MAX(claim->evidence, w->peer_evidence);

    if (w->has_granted_peer) {
        return false;
    }
    if (evidence == EVIDENCE_COPY) {
        return is_paused || claim_has_watched(claim, WATCH_HALF_INTERVALS);
    }
    return evidence == EVIDENCE_NONE && claim->read.processes.len > 0 &&
           (is_paused || claim_has_watched(claim, OLD_WATCH_HALF_INTERVALS));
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

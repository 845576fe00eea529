/* broker/tiering/write_gate.c: keeps a leader whose log may be old from assigning offsets that the bucket already has.
 *
 * WHEN   The gate closes after startup, because a backup that was put back looks like any restart. It also closes after a forced
 *        recovery, and after the folder was reclaimed.
 * READS  Consumers wait too, because their position may be beyond the end of an old log, or before a gap that is being filled.
 * PROBE  A job that compares only the ends of the log and the bucket, so that producers do not depend on __remote_log_state. They then
 *        wait briefly for the full comparison, which can find an interrupted catch-up.
 * TRUST  A follower that has received new records relies on its leader's check. A follower also trusts a leader whose process is older
 *        than its own, or which has led for a long time. That leader may not have caught up, so the follower probes briefly when elected.
 * OUTAGE If the store does not respond, writes proceed, and remote_import.c later keeps both histories. A core waits for the store only
 *        once, but the first leader after an unclean election waits for a whole request timeout. 
 * KNOWN  After `weir cluster restore`, a quorum rebuild or a recovery that an operator has forced, clients wait until the store responds
 *        or the topic's uploads are paused. Every leader waits, until the map records a comparison that came after the event.
 */
#include "broker/tiering/tiered_log.h"

#include "base/log.h"
#include "broker/image/restored_topics.h"
#include "broker/partition/tail_watch.h"
#include "broker/peers/peer_identity.h"
#include "broker/peers/peers.h"

enum {
    PROBE_TIMEOUT_US = 3 * 1000 * 1000,
    TRUSTING_PROBE_TIMEOUT_US = 500 * 1000,
    FOLLOWED_MS = 10 * 1000, /* allows for a difference between the clocks */
    LONG_LEAD_MS = 2 * 60 * 1000,
    RECOVERED_LEAD_MS = 15 * 60 * 1000, /* __remote_log_state may need a recovery first */
    CONNECT_US = 200 * 1000,
    TURN_US = 20 * 1000,
    PROBES_MAX = 16,
};

static const char *const gate_names[] = {[GATE_PROBING] = "probing",
                                         [GATE_COMPARING] = "comparing",
                                         [GATE_BEHIND] = "behind",
                                         [GATE_UNCHECKED] = "unchecked",
                                         [GATE_OPEN] = "open"};

struct probe {
    struct remote_job job;
    struct listed_manifest newest;
};

/* ---- the gate ---- */

/* A restored log must first get the markers of the transactions whose own markers were not uploaded. */
static bool awaits_markers(const struct tiered_log *t)
{
    const struct partition *p = t->partition;
    int64_t end = image_restored_end(p->core->image, p->key.topic_id, p->key.partition);

    return end > 0 && plog_end(p->log) <= end &&
           (t->session == NULL || t->session->phase < TIERED_STORING);
}

static struct remote_recoveries latest_recoveries(const struct tiered_log *t)
{
    const struct core *c = t->partition->core;

    return (struct remote_recoveries){
        .restored_ms = c->node->history == NULL ? 0 : c->node->history->restored_ms,
        .forced_term = t->partition->settings.unclean_election ? 0 : t->forced_term,
        .quorum_term = image_allows(c->image, FEATURE_LEVEL_5) ? c->node->quorum_term : 0};
}

/* A later upload also proves a comparison. Below feature level 5 the map cannot record one, so the time of a manifest must do too. */
static bool is_known_old(const struct tiered_log *t)
{
    const struct tiered_session *s = t->session;
    struct remote_recoveries latest = latest_recoveries(t), checked = {0};

    if (s != NULL && s->phase != TIERED_LOADING) {
        int32_t epoch = s->list.count == 0 ? 0 : s->list.at[s->list.count - 1].summary.leader_epoch;

        checked = s->next.checked;
        if (!image_allows(t->partition->core->image, FEATURE_LEVEL_5)) {
            checked.restored_ms = MAX(checked.restored_ms, s->next.revision);
        }
        checked.forced_term = MAX(checked.forced_term, epoch);
    }
    return checked.restored_ms < latest.restored_ms || checked.forced_term < latest.forced_term ||
           checked.quorum_term < latest.quorum_term;
}

bool tiered_gate_awaits_store(const struct tiered_log *t)
{
    return t->gate == GATE_PROBING && is_known_old(t) && !t->partition->settings.remote.is_paused;
}

bool tiered_gate_note_checked(struct tiered_log *t)
{
    const struct core *c = t->partition->core;

    if (!is_known_old(t) || !tiered_log_is_owned(t) || !object_store_exists(c->node)) {
        return false;
    }
    t->session->next.checked = latest_recoveries(t);
    return true;
}

void tiered_gate_set(struct tiered_log *t, enum tiered_gate gate)
{
    struct partition *p = t->partition;
    bool is_resuming = t->session != NULL && t->session->phase == TIERED_RESUMING;

    if (gate != t->gate) {
        log_debug("write gate changed", "topic=%.*s partition=%d gate=%s", BYTES_ARG(p->topic),
                  p->key.partition, gate_names[gate]);
    }
    t->gate = gate;
    t->trusts_leader = t->trusts_leader && (gate == GATE_UNCHECKED || gate == GATE_PROBING);
    t->may_be_old = t->may_be_old || (gate == GATE_BEHIND && tiered_log_is_owned(t));
    partition_hold(p, HOLD_FOR_STORE,
                   t->generation != 0 && ((gate != GATE_OPEN && gate != GATE_UNCHECKED) ||
                                          is_resuming || awaits_markers(t)));
    if (p->holds_writes) {
        tail_watches_publish(p);
    }
}

void tiered_gate_configure(struct tiered_log *t, const struct remote_folder_record *folder,
                           bool is_first)
{
    const struct partition *p = t->partition;
    const struct image_topic *topic = image_topic_by_id(p->core->image, p->key.topic_id);
    int32_t forced_term = topic->partitions[p->key.partition].takeover.forced_term;

    if (!tiered_log_is_owned(t) || !object_store_exists(p->core->node) ||
        (is_first && forced_term == 0 && t->generation > tiering_startup_version(p->core))) {
        t->may_be_old = false;
        tiered_gate_set(t, GATE_OPEN);
    } else if (is_first || forced_term != t->forced_term ||
               folder->reclaim_term != t->reclaim_term) {
        t->may_be_old = true;
        t->followed_ms = 0;
        t->trusts_leader = false;
        /* A recovery may have removed the cause of the failures. */
        if (forced_term != t->forced_term) {
            tiered_log_clear_retries(t);
        }
        tiered_gate_set(t, GATE_PROBING);
        if (t->session != NULL) {
            t->session->must_close = true;
        }
    }
    t->forced_term = forced_term;
    t->reclaim_term = folder->reclaim_term;
}

/* Returns true if this node knew the other node's process before its own restart. A backup knows no running process. */
static bool ran_before_startup(const struct core *c, int32_t node)
{
    const struct image_broker *b = image_broker_find(c->image, node);

    return b != NULL && c->peers != NULL && b->epoch < c->tiering->opened_version &&
           !c->node->is_restoring && store_process_of(c, b) != 0 &&
           store_process_of(c, b) == (int64_t)peers_incarnation(c, node);
}

static bool follows(const struct tiered_log *t)
{
    const struct partition *p = t->partition;

    return p->replica.role.leader >= 0 && p->replica.role.leader != p->core->node->broker_id;
}

void tiered_gate_role_changed(struct tiered_log *t)
{
    const struct partition *p = t->partition;
    const struct plog *log = p->log;

    if (t->may_be_old && t->followed_ms != 0 && plog_end(log) > plog_start(log) &&
        plog_stamp_at(log, plog_end(log) - 1).append_ms > t->followed_ms + FOLLOWED_MS) {
        t->may_be_old = false;
        t->gate = GATE_OPEN;
    } else if (follows(t) && t->may_be_old && !t->trusts_leader) {
        t->gate = GATE_PROBING;
    } else if (t->trusts_leader && p->replica.role.serving && t->session == NULL) {
        t->gate = GATE_PROBING;
        t->probed_us = p->core->now_us;
    }
    t->followed_ms = !follows(t) ? 0 : t->followed_ms != 0 ? t->followed_ms : p->core->wall_ms;
    tiered_gate_set(t, t->gate);
}

/* Decides whether a follower trusts its leader. After a forced recovery or a reclaim, even an old process may have to catch up. */
static void check_leader(struct tiered_log *t)
{
    const struct partition *p = t->partition;
    bool is_ordinary = t->forced_term == 0 && t->reclaim_term == 0;

    t->followed_ms = t->followed_ms != 0 ? t->followed_ms : p->core->wall_ms;
    int64_t left_ms =
        (is_ordinary ? LONG_LEAD_MS : RECOVERED_LEAD_MS) - tiered_age_ms(t, t->followed_ms);

    if (left_ms <= 0 || (is_ordinary && ran_before_startup(p->core, p->replica.role.leader))) {
        t->trusts_leader = true;
        tiered_gate_set(t, GATE_UNCHECKED);
    } else {
        tiered_log_wake(t, peers_is_alive(p->core, p->replica.role.leader)
                               ? (uint64_t)left_ms * US_PER_MS
                               : CONNECT_US);
    }
}

void tiered_gate_check_time(struct tiered_log *t)
{
    uint64_t left_us = tiered_until_us(t, t->probed_us + PROBE_TIMEOUT_US);

    if (t->gate == GATE_PROBING && t->trusts_leader) {
        if (tiered_until_us(t, t->probed_us + TRUSTING_PROBE_TIMEOUT_US) == 0 &&
            !(t->partition->replica.role.serving && tiered_gate_awaits_store(t))) {
            tiered_gate_set(t, GATE_UNCHECKED);
        }
        tiered_log_wake(t, TURN_US);
    } else if (t->gate == GATE_PROBING && follows(t)) {
        check_leader(t);
    }
    if (t->gate == GATE_COMPARING && left_us > 0) {
        tiered_log_wake(t, left_us);
    } else if (t->gate == GATE_COMPARING) {
        tiered_gate_set(t, GATE_OPEN);
    }
}

bool tiered_gate_needs_probe(struct tiered_log *t)
{
    const struct partition *p = t->partition;
    struct tiering *all = p->core->tiering;
    const struct remote_job *job = t->session->job;
    bool is_forced = t->forced_term != 0 &&
                     (replica_is_replicated(&p->replica) ? t->forced_term == p->replica.role.epoch
                                                         : plog_epoch(p->log) < t->forced_term);

    if ((job != NULL && tiered_until_us(t, t->probed_us + PROBE_TIMEOUT_US) == 0) ||
        (all->failing_us != 0 && tiered_until_us(t, all->failing_us + PROBE_TIMEOUT_US) == 0)) {
        all->is_store_silent = true;
    }
    uint64_t backoff_us = tiered_until_us(t, t->retries[WORK_LOAD].due_us);

    if (tiered_gate_awaits_store(t) && backoff_us > 0) {
        tiered_log_wake(t, backoff_us);
        return false;
    }
    if (all->is_store_silent && !is_forced && !t->trusts_leader && !tiered_gate_awaits_store(t)) {
        tiered_gate_set(t, GATE_UNCHECKED);
    }
    tiered_log_wake(t, TURN_US);
    return t->gate == GATE_PROBING && job == NULL && all->probe_count < PROBES_MAX;
}

void tiered_gate_probe_failed(struct tiered_log *t)
{
    struct tiering *all = t->partition->core->tiering;

    all->failing_us = all->failing_us != 0 ? all->failing_us : t->probed_us;
    if (!tiered_gate_awaits_store(t)) {
        tiered_gate_set(t, GATE_UNCHECKED);
    }
}

/* ---- the probe ---- */

static remote_step listed, manifest_read;
static void conclude(struct remote_job *j, bool is_behind);

static void start(struct remote_job *j)
{
    struct tiered_log *t = j->log;

    j->core->tiering->probe_count++;
    t->probed_us = j->core->now_us;
    j->key = j->after = t->session->folder;
    remote_key_add_offset(&j->after, plog_end(t->partition->log));
    remote_job_list(j, 0, listed);
}

static void listed(struct remote_job *j)
{
    struct probe *probe = (struct probe *)j;

    j->log->probed_us = j->core->now_us;
    for (uint32_t i = 0; i < j->request.list.entry_count; i++) {
        struct remote_name name = remote_job_listed(j, i);

        if (name.kind == REMOTE_NAME_ENTRY) {
            conclude(j, true);
            return;
        }
        if (name.kind == REMOTE_NAME_MANIFEST) {
            probe->newest.name = name.manifest;
            probe->newest.bytes = j->request.list.entries[i].bytes;
        }
    }
    if (j->after.len > 0) {
        remote_job_list(j, 0, listed);
    } else if (probe->newest.name.revision != 0) {
        remote_job_get_manifest(j, j->log->partition->key.partition, probe->newest, manifest_read);
    } else {
        conclude(j, false);
    }
}

/* If the manifest cannot be used, the comparison with the map decides. */
static void manifest_read(struct remote_job *j)
{
    const struct tiered_log *t = j->log;
    struct remote_manifest m;

    conclude(j,
             remote_job_parse_manifest(j, &m) != OK || m.range.end > plog_end(t->partition->log));
}

static void conclude(struct remote_job *j, bool is_behind)
{
    struct tiered_log *t = j->log;

    if (t->gate == GATE_PROBING) {
        tiered_gate_set(t, is_behind          ? GATE_BEHIND
                           : t->trusts_leader ? GATE_UNCHECKED
                                              : GATE_COMPARING);
    }
    remote_job_succeed(j);
}

static void deinit(struct remote_job *j)
{
    j->core->tiering->probe_count--;
}

const struct remote_job_kind remote_probe_job = {"use the object store", sizeof(struct probe),
                                                 start, deinit};

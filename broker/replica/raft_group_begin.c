/* broker/replica/raft_group_begin.c: starts the Raft core of a replica from the contents of its log.
 *
 * WHY        The Raft core must be initialized from durable state only. So the replica saves its term and vote, waits until all
 *            writes of its log are durable, and then starts. It restarts the same way after every failure.
 * DAMAGE     Other replicas rely on the entries that this one has acknowledged. If its disk has lost an unknown number of them, it
 *            still starts, but neither votes nor leads until a leader has brought it up to date. The data after the corruption
 *            may be the only copy, so it stays on disk until there is a leader (raft_group_take.c). If the others are no majority
 *            without this replica, it stays offline. If a majority restarts with corrupt log ends, no leader is elected, because
 *            none of them knows what was acknowledged.
 * LOST VOTE  A replica that has lost its term and vote never takes part again. Once it receives a leader's append, it requests a
 *            replacement with a new replica id (broker/partition/reassignment_apply.h); until then its files may be the only copy.
 *            The same applies to a replica with a missing segment: as a leader it would make the others delete theirs.
 * ADOPTED    After the loss of its metadata disk, a node cannot tell whether its other disks are older copies, and counts its
 *            startups from 1 again. So their replicas start as damaged, and request a replacement when they hear a leader.
 *            Without a leader they keep their records for a forced recovery, which the controller orders for a sole replica.
 * NEW GROUP  All initial members write the same first entry, which lists them. From then on the log defines the membership,
 *            whatever the metadata says. The first member campaigns at once. The others may not know the partition yet and drop
 *            its vote requests, so it retries until one responds.
 */
#include "broker/replica/raft_group_internal.h"
#include "broker/replica/replica_id.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/peers/peer_history.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"
#include "storage/reserve.h"
#include "storage/several_disks.h"

enum {
    ELECTION_MS =
        450, /* a partitioned leader steps down within twice this time: less than a second */
    BEAT_MS = 100,
    /* Enough for 100 MB/s if the round trip and the follower's fsync take 40 ms. */
    WINDOW_BYTES = 4 << 20,
    FIRST_TERM = 1,
    CAMPAIGN_RETRY_MS = 5, /* doubles with each retry */
    LIVES_BITS =
        12, /* low bits of the boot number count Raft restarts; the high bits count node startups */
    LOG_EVERY_US = 60 * 1000 * 1000,
};

#define OPTIONS(at_once)                                                                      \
    {                                                                                         \
        .election_ms = ELECTION_MS, .beat_ms = BEAT_MS,                                       \
        .append_bytes_max = RAFT_GROUP_APPEND_BYTES, .window_bytes = WINDOW_BYTES,            \
        .window_messages = RAFT_GROUP_WINDOW_MESSAGES,                                        \
        .window_bytes_per_message = RAFT_GROUP_BYTES_PER_MESSAGE, .commit_at_once = (at_once) \
    }

/* Returns the Raft options for this group. Sending each new commit index at once would double the messages of a lightly loaded
 * partition, so the index normally waits for the next append or heartbeat. It is sent at once if followers act on it: for the metadata
 * log, which they apply, and with a replica selector, where they serve consumers. */
static const struct raft_options *options_of(const struct raft_group *g)
{
    static const struct raft_options prompt = OPTIONS(true), lazy = OPTIONS(false);
    bool followers_serve = config_text(g->core->config, CONFIG_REPLICA_SELECTOR_CLASS).len > 0;

    return g->config.persists_commit || followers_serve ? &prompt : &lazy;
}

static uint32_t configurations_of(const struct raft_group *g, struct raft_configuration out[2],
                                  uint64_t index[2])
{
    struct plog_entry_note notes[2];
    int count = plog_configurations(g->log, notes);

    for (int i = 0; i < count; i++) {
        if (raft_wire_read_configuration(notes[i].payload, &out[i]) != OK) {
            return (uint32_t)i;
        }
        index[i] = notes[i].index;
    }
    return (uint32_t)count;
}

/* True if all entries, the term and the vote are durable, and the log can take further writes. */
static bool is_settled(const struct raft_group *g)
{
    return (plog_takes_internal_entries(g->log) || (g->damaged && plog_end_is_hidden(g->log))) &&
           plog_durable_index(g->log) == plog_bound_last(g->log).index &&
           plog_is_durable(g->log, g->note_ticket);
}

/* Returns how many members the Raft core initially has room for. That is always enough for a partition. For the metadata log,
 * make_room() in raft_group.c adds room when needed. */
static uint32_t room_of(const struct raft_configuration known[2])
{
    return MIN(MAX(known[0].count + known[1].count, PARTITION_REPLICA_COUNT_MAX), RAFT_MEMBER_MAX);
}

void raft_group_campaign(struct raft_group *g)
{
    g->campaign_at_ms = raft_group_now_ms(g) + g->campaign_pause_ms;
    g->campaign_pause_ms *= 2;
    if (g->campaign_pause_ms > ELECTION_MS) { /* from now on the election timeout retries */
        g->campaign_at_ms = g->campaign_pause_ms = 0;
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_CAMPAIGN});
}

static bool is_only_voter(const struct raft_group *g, const struct raft_configuration *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        bool votes = (c->members[i].roles & (RAFT_VOTER | RAFT_OUTGOING)) != 0;

        if (votes != (c->members[i].replica_id == g->config.replica_id)) {
            return false;
        }
    }
    return c->count > 0;
}

static void start_raft(struct raft_group *g)
{
    struct plog_bound first = plog_bound_first(g->log), last = plog_bound_last(g->log);
    struct raft_configuration known[2] = {0};
    uint64_t index[2] = {0};
    uint32_t count = configurations_of(g, known, index);
    void *memory = mem_alloc(raft_size(room_of(known)));

    if (memory == NULL) {
        raft_group_begin_later(g);
        return;
    }
    mem_free(g->first);
    g->first = NULL;
    g->first_given = false;
    g->lives++;
    raft_group_clock_advance(g);
    g->start_index = first.index;
    /* The known commit index may be past the end of the local log. */
    g->commit = MIN(MAX(MAX(g->commit, g->noted_commit), first.index), last.index);
    plog_committed_set(g->log, g->commit);
    g->raft = raft_init(
        memory,
        &(struct raft_start){.options = options_of(g),
                             .log = &raft_group_log_functions,
                             .context = g,
                             .replica_id = g->config.replica_id,
                             .first_term = g->truncation.term,
                             .seed = env_random(g->core->env),
                             .now_ms = raft_group_now_ms(g),
                             .boot = (uint32_t)g->core->node->starts << LIVES_BITS | g->lives,
                             .term = g->term,
                             .vote = g->vote,
                             .start = {first.index, (uint32_t)first.term},
                             .last = {last.index, (uint32_t)last.term},
                             .commit = g->commit,
                             .damaged = g->damaged,
                             .configuration = &known[0],
                             .previous = count > 1 ? &known[1] : &known[0],
                             .configuration_index = index[0],
                             .previous_index = count > 1 ? index[1] : index[0],
                             .member_max = room_of(known)});
    if (g->config.persists_commit) {
        raft_group_commit_moved(
            g); /* saving the commit index may have failed, and Raft reports each index only once */
    }
    g->campaign_at_ms = 0;
    if (g->campaign_pause_ms > 0) {
        raft_group_campaign(g);
    } else if (is_only_voter(g, &known[0])) {
        raft_group_step(
            g, &(struct raft_in){.kind = RAFT_IN_CAMPAIGN}); /* no need to wait for a timeout */
    } else {
        raft_group_follow_deadline(g);
    }
    (void)raft_group_orders_apply(g);
    raft_group_stall_look(g);
}

/* The read has loaded the truncation point into memory, so plog_truncate_index() can now find it. */
static void cut_read(struct plog_read *read)
{
    struct raft_group_read *r = CONTAINER_OF(read, struct raft_group_read, read);
    struct raft_group *g = r->group;

    raft_group_read_end(r);
    g->cut_at = 0;
    raft_group_begin(g);
}

static void read_for_cut(struct raft_group *g)
{
    if (g->hot.open) {
        return; /* the read is already in flight */
    }
    g->hot.read.done = cut_read;
    raft_group_read_begin(g, &g->hot, g->cut_at, 1);
    if (plog_read_start(&g->hot.read)) {
        cut_read(&g->hot.read);
    }
}

/* Appends the first entry of a new group, which lists its members. Skipped if an interrupted earlier attempt wrote it. */
static enum err name_members(struct raft_group *g, int32_t term)
{
    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    struct plog_entry_note known[2];
    struct plog_appended at;

    if (g->first == NULL) {
        return OK;
    }
    g->campaign_pause_ms =
        g->first->members[0].replica_id == g->config.replica_id ? CAMPAIGN_RETRY_MS : 0;
    if (plog_configurations(g->log, known) > 0) {
        return OK;
    }
    /* The entry has no timestamp, so that its bytes are the same on all replicas. */
    const struct plog_internal entry = {
        .kind = INTERNAL_CONFIGURATION,
        .payload = {memory, raft_wire_write_configuration(g->first, memory)},
        .term = term};

    return plog_append_internal(g->log, &entry, &at);
}

/* Initializes a log for Raft. A log without a saved term was never replicated. A log that has a saved term but no members may already
 * have voted. Raft terms continue after the leader epochs that clients have seen. */
static enum err become_replica(struct raft_group *g)
{
    int32_t newest = MAX(plog_bound_last(g->log).term, g->config.epoch);

    TRY(name_members(g, newest == 0 ? FIRST_TERM : newest + 1));
    /* After a crash, a saved term without that entry would leave a former sole replica waiting for a leader for ever. */
    if (g->config.was_alone && plog_durable_index(g->log) != plog_bound_last(g->log).index) {
        return OK;
    }
    g->term = MAX(g->term, (uint32_t)MAX(plog_bound_last(g->log).term, newest));
    TRY(raft_group_save_hard_state(g, &g->note_ticket));
    g->first_given = g->first != NULL;
    g->note_due = false;
    return OK;
}

static bool lacks_first(const struct raft_group *g)
{
    struct plog_entry_note known[2];

    return g->first != NULL && (!g->first_given || plog_configurations(g->log, known) == 0);
}

/* ---- lost data ---- */

/* True if the other replicas can get a leader without this replica, by a majority or by a takeover. This replica may then discard its
 * data and copy the log from that leader. */
static bool others_suffice(const struct raft_group *g)
{
    struct raft_configuration known[2] = {0};
    uint64_t index[2];
    int voters = 0, others_min = g->orders.enabled ? 1 : 2;

    if (configurations_of(g, known, index) == 0) {
        return !g->config.persists_commit && g->config.node_count > others_min;
    }
    for (uint32_t i = 0; i < known[0].count; i++) {
        voters += (known[0].members[i].roles & RAFT_VOTER) != 0;
    }
    return !g->config.persists_commit && voters > others_min;
}

/* True if this replica has taken over, and the replica that was left out still has a log. */
static bool leads_for_another(const struct raft_group *g)
{
    struct raft_configuration known[2] = {0};
    uint64_t index[2];

    return g->orders.term != 0 && configurations_of(g, known, index) > 0 && known[0].count > 1;
}

/* True if a log that names no other voter must wait for a leader or a forced recovery. Its lost end may have added voters, and
 * only a forced recovery gives up a corrupt end. Feature level 0 has no such recovery, so nothing would end that wait. */
static bool cannot_lead_alone(const struct raft_group *g)
{
    struct raft_configuration known[2] = {0};
    uint64_t index[2];

    return !g->config.persists_commit &&
           (g->config.node_count > 1 || (g->orders.enabled && plog_end_is_hidden(g->log))) &&
           (configurations_of(g, known, index) == 0 || is_only_voter(g, &known[0]));
}

static bool lacks_note(const struct raft_group *g)
{
    return plog_note_lost(g->log) ||
           (plog_note_is_missing(g->log) && !g->config.was_alone && others_suffice(g));
}

static bool lacks_entries(const struct raft_group *g)
{
    return plog_end_is_hidden(g->log) || (g->lives == 0 && plog_end_was_lost(g->log));
}

/* Saves the `damaged` flag. The flag must be durable before the log accepts entries again, because new entries would hide that the
 * end of the log was lost. */
static enum err note_damage(struct raft_group *g)
{
    bool before = g->damaged;

    g->damaged = true;
    enum err e = raft_group_save_hard_state(g, &g->note_ticket);
    g->damaged = before || e == OK;
    return e;
}

/* True if the log's last entry has a higher term than the saved one, and the other replicas can get a leader without this one. A term
 * is saved before any of its entries is appended, so a higher term means corruption. The batch checksum cannot detect that, because
 * it does not cover the leader epoch. */
static bool ends_in_unknown_term(const struct raft_group *g)
{
    return plog_bound_last(g->log).term > (int32_t)g->term && others_suffice(g);
}

static enum err give_up_unknown_term(struct raft_group *g)
{
    uint64_t from = plog_run_end(g->log, (int32_t)g->term).index;

    TRY(note_damage(g));
    enum err e = plog_truncate_index(g->log, from, &g->note_ticket);
    if (e == ERR_AGAIN) {
        g->cut_at = from;
        read_for_cut(g);
        e = OK;
    }
    return e;
}

/* The term before the first one that shows a loss (protocol/reused_offsets.h, partition_may_have_lost_marker()). It is below the term of
 * a forced recovery, whose order would otherwise expire. */
static uint32_t term_after_loss(const struct raft_group *g)
{
    const int64_t last = MAX(plog_bound_last(g->log).term, plog_lost_epoch(g->log));
    const bool may_lack_marker = !g->damaged && g->lives == 0 && plog_end_was_lost(g->log) &&
                                 last <= g->term && last < INT32_MAX - FORCED_TERM_GAP;

    return (uint32_t)MAX(may_lack_marker ? last + FORCED_TERM_GAP / 2 : 0, RESTORE_EPOCH_GAP - 1);
}

/* True if offsets may be assigned again, and the next leader's term would not show it. */
static bool must_skip_terms(const struct raft_group *g)
{
    const struct peer_history *history = g->core->node->history;

    return !g->config.persists_commit && g->term < term_after_loss(g) &&
           ((history != NULL && history->restored_ms != 0) || (!g->damaged && lacks_entries(g)));
}

static enum err skip_terms(struct raft_group *g)
{
    g->term = term_after_loss(g);
    g->vote = 0;
    return raft_group_save_hard_state(g, &g->note_ticket);
}

/* ---- starting ---- */

/* Logs why the replica could not start. A retried failure can last until the broker restarts, so its message is rate-limited. A fatal
 * failure is not retried, so it is always logged. */
static void log_failure(struct raft_group *g, enum err e)
{
    if (g->fatal || g->core->now_us >= g->log_failure_us) {
        g->log_failure_us = g->core->now_us + LOG_EVERY_US;
        log_error("a replica cannot start", "topic=%s partition=%d error=%s: %s",
                  plog_topic(g->log), g->config.key.partition, err_name(e), err_cause(e));
    }
}

void raft_group_begin(struct raft_group *g)
{
    enum err e = OK;

    if (plog_is_deferred(g->log)) {
        g->fatal =
            true; /* term, vote and entries are unknown; a new group is created once the log is open */
    }
    if (plog_is_offline(g->log)) {
        g->fatal = g->forgot = true;
        g->left_leader =
            g->config.replica_id; /* it may have led, so it wakes every node that connects */
    }
    if (g->fatal) {
        return;
    }
    if (plog_is_stalled(g->log)) {
        raft_group_begin_later(g);
        return;
    }
    if (lacks_note(g)) {
        g->fatal = true; /* without its saved vote, the replica could vote twice in one term */
        g->forgot = plog_is_known(g->log) && others_suffice(g);
        e = fail(ERR_CORRUPT, "the replica's term and vote are missing from the disk");
    } else if (g->lives == 0 && plog_file_was_lost(g->log) && others_suffice(g)) {
        g->fatal = g->forgot = true;
        e = fail(ERR_CORRUPT,
                 "a segment is missing, and the other replicas will replace this one. If they lack "
                 "it too, restart the node to continue without it");
    } else if (g->lives == 0 && plog_file_was_lost(g->log) && leads_for_another(g)) {
        g->fatal = true;
        e = fail(ERR_CORRUPT,
                 "a segment is missing on the only in-sync replica. Restart the node to continue "
                 "without it, or run `weir partition recover` to use the other replica");
    } else if (plog_note(g->log).len == 0 || lacks_first(g)) {
        e = become_replica(g);
    } else if (!g->damaged && lacks_entries(g) && (others_suffice(g) || cannot_lead_alone(g))) {
        e = note_damage(g);
    } else if (g->note_due) {
        e = raft_group_save_hard_state(g, &g->note_ticket);
        g->note_due = e != OK;
    } else if (is_settled(g)) {
        e = raft_group_load_hard_state(g);
        if (e == OK && g->truncation_duty != TRUNCATION_DONE) {
            e = raft_group_truncation_continue(g);
        } else if (e == OK && g->cut_at != 0) {
            read_for_cut(g);
        } else if (e == OK && ends_in_unknown_term(g)) {
            e = give_up_unknown_term(g);
        } else if (e == OK && must_skip_terms(g)) {
            e = skip_terms(g);
        } else if (e == OK) {
            timer_wheel_cancel(&g->core->timers, &g->timer);
            start_raft(g);
        }
    }
    if (e != OK) {
        log_failure(g, e);
    }
    if (g->raft == NULL) {
        raft_group_begin_later(g);
    }
}

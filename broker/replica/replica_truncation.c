/* broker/replica/replica_truncation.c: the steps of a truncation on one replica.
 *
 * Every step may be repeated, because a crash or a failed write can undo the most recent steps.
 */
#include "broker/replica/replica_truncation.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/replica/raft_group_internal.h"
#include "raft/configuration.h"
#include "storage/plog_discard.h"
#include "storage/plog_mirror.h"

enum {
    TERM_GAP = 1000
}; /* the other replicas may hold elections before they learn of the truncation */

struct replica_truncation {
    struct plog_discard discard;
    /* The state of a truncation in progress. Only the replica that begins the truncation has it. */
    int64_t generation;
    struct raft_configuration members;
};

static enum err state_get(struct replica *r)
{
    if (r->truncation == NULL && (r->truncation = mem_zalloc(1, sizeof(*r->truncation))) == NULL) {
        return fail(ERR_NOMEM, "out of memory for a truncation");
    }
    return OK;
}

void replica_truncation_free(struct replica *r)
{
    if (r->truncation != NULL) {
        plog_discard_release(&r->truncation->discard);
        mem_free(r->truncation);
        r->truncation = NULL;
    }
}

static void finish(struct replica *r)
{
    log_info("finished the truncation of a replica",
             "topic=%s partition=%d start=%" PRId64 " end=%" PRId64, plog_topic(r->log),
             r->key.partition, plog_start(r->log), plog_end(r->log));
    replica_truncation_free(r);
    r->truncation_hooks->done(r->context);
}

bool replica_may_reopen_transactions(const struct replica *r, int64_t safe_generation)
{
    const struct mirror_entry entry = plog_mirror(r->log, NULL);

    if (r->group != NULL && plog_bound_last(r->log).term < (int32_t)r->group->truncation.term) {
        return true; /* the mirror entry of the truncation may not have arrived yet */
    }
    return entry.mode == MIRROR_LOG_COPYING && entry.offset >= plog_end(r->log) &&
           entry.generation != safe_generation;
}

/* ---- the replica that starts the truncation ---- */

/* The replica that begins the truncation is the only one whose log is certain to be complete. So it keeps all records if it cannot
 * truncate. */
static enum err truncate_first(struct replica *r, int64_t offset, int32_t term)
{
    r->truncation->discard.keeps_entries = r->core->feature_level >= FEATURE_LEVEL_7;
    enum err e = plog_discard_keeps_records(r->log, offset)
                     ? plog_discard_from(r->log, offset, &r->truncation->discard)
                     : plog_discard_all(r->log, offset, term);

    if (e == ERR_USAGE) {
        log_warn("cannot truncate a partition, so it keeps its records",
                 "topic=%s partition=%d offset=%" PRId64 ": %s", plog_topic(r->log),
                 r->key.partition, offset, err_cause(e));
        return OK;
    }
    return e;
}

static enum err append_mirror_entry(struct replica *r, int32_t term)
{
    const int32_t epoch =
        plog_end(r->log) == 0 ? MIRROR_EPOCH_NOTHING_COPIED : MIRROR_EPOCH_UNKNOWN;
    const struct mirror_entry entry = {.mode = MIRROR_LOG_COPYING,
                                       .generation = r->truncation->generation,
                                       .offset = plog_end(r->log),
                                       .source_epoch = epoch,
                                       .previous_epoch = epoch};
    struct plog_appended at;

    return plog_append_mirror(r->log, &entry, term, r->core->wall_ms, &at);
}

static enum err truncate_unreplicated(struct replica *r, int64_t offset)
{
    if (r->awaited != NULL || plog_durable_index(r->log) != plog_bound_last(r->log).index ||
        !r->truncation_hooks->prepare(r->context)) {
        return ERR_AGAIN;
    }
    TRY(truncate_first(r, offset, r->role.epoch));
    enum err e = append_mirror_entry(r, r->role.epoch + 1);

    finish(r);
    return e;
}

/* The mirror entry comes first, so that every log that can win an election is read-only. */
static enum err lead(struct replica *r)
{
    const struct raft_truncation *t = &r->group->truncation;
    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    struct plog_appended at;

    if (plog_bound_last(r->log).term >= (int32_t)t->term) {
        return OK;
    }
    if (r->truncation->generation == 0) {
        return ERR_AGAIN; /* after a restart, wait until replica_truncate() is called again */
    }
    const struct plog_internal members = {
        .kind = INTERNAL_CONFIGURATION,
        .payload = {memory, raft_wire_write_configuration(&r->truncation->members, memory)},
        .term = (int32_t)t->term,
        .wall_ms = r->core->wall_ms};

    TRY(truncate_first(r, t->offset, members.term - 1));
    TRY(append_mirror_entry(r, members.term - 1));
    TRY(plog_append_internal(r->log, &members, &at));
    return ERR_AGAIN; /* wait until the new entries are durable */
}

static void stop_for(struct raft_group *g, struct raft_truncation t, enum truncation_duty duty)
{
    ASSERT(t.term > g->truncation.term && g->truncation_duty == TRUNCATION_DONE);
    g->broken = true; /* the step only stops the Raft core */
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TIME});
    ASSERT(g->raft == NULL && g->note_due);
    g->truncation = t;
    g->truncation_duty = (uint8_t)duty;
    if (g->term < t.term) {
        g->term = t.term;
        g->vote = 0;
    }
    raft_group_begin(g);
}

/* A move that is still copying does not delay the truncation. The next leader continues it. */
static bool is_current_voter(const struct raft_group *g)
{
    const struct plog_bound last = plog_bound_last(g->log);
    struct raft_configuration c;
    bool is_voter = false;

    if (g->raft == NULL) {
        return false;
    }
    raft_configuration_get(g->raft, &c);
    for (uint32_t i = 0; i < c.count; i++) {
        is_voter |=
            c.members[i].replica_id == g->config.replica_id && c.members[i].roles == RAFT_VOTER;
    }
    return !raft_configuration_joint(&c) && is_voter && !g->damaged && g->leader != 0 &&
           g->commit >= last.index && (uint32_t)last.term == g->term &&
           g->term < RAFT_TERM_MAX - TERM_GAP;
}

static void remember_members(struct replica *r, const struct truncation_order *order)
{
    struct raft_configuration *c = &r->truncation->members;
    struct plog_entry_note known[2];

    if (plog_end(r->log) > order->offset && plog_configurations(r->log, known) > 0 &&
        raft_wire_read_configuration(known[0].payload, c) == OK) {
        return;
    }
    *c = (struct raft_configuration){.count = (uint32_t)order->member_count};
    for (int i = 0; i < order->member_count; i++) {
        c->members[i] = (struct raft_member){
            .replica_id = order->members[i], .roles = RAFT_VOTER, .priority = 1};
    }
}

enum err replica_truncate(struct replica *r, const struct truncation_order *order)
{
    struct raft_group *g = r->group;
    const bool has_begun = g != NULL && g->truncation_duty == TRUNCATION_LEAD;

    ASSERT(r->truncation_hooks != NULL && order->offset >= 0 && order->generation > 0);
    if (!has_begun && plog_mirror(r->log, NULL).generation >= order->generation) {
        return OK;
    }
    if (!has_begun && g != NULL && !is_current_voter(g)) {
        return ERR_AGAIN;
    }
    if (!has_begun && plog_end(r->log) <= order->offset) {
        return r->role.serving ? OK : ERR_AGAIN; /* a follower may still receive more entries */
    }
    TRY(state_get(r));
    r->truncation->generation = order->generation;
    if (g == NULL) {
        return truncate_unreplicated(r, order->offset);
    }
    if (r->truncation->members.count == 0) {
        remember_members(r, order);
    }
    if (!has_begun) {
        stop_for(g, (struct raft_truncation){g->term + TERM_GAP, g->truncation.term, order->offset},
                 TRUNCATION_LEAD);
    }
    return ERR_AGAIN;
}

/* ---- the other replicas ---- */

bool replica_may_have_missed_truncation(const struct replica *r, int32_t takeover_term)
{
    return r->group != NULL && takeover_term - r->role.epoch > TERM_GAP / 2;
}

bool raft_group_truncation_matches(struct raft_group *g, uint64_t sender,
                                   const struct raft_truncation *theirs)
{
    if (theirs->term == g->truncation.term) {
        return true;
    }
    if (theirs->term > g->truncation.term && g->orders.watcher != NULL &&
        g->orders.watcher->is_assigned(g->watcher_context, sender)) {
        stop_for(g, *theirs,
                 theirs->previous_term == g->truncation.term ? TRUNCATION_FOLLOW
                                                             : TRUNCATION_EMPTY);
    }
    return false;
}

/* Each replica compacts and deletes on its own schedule. One that cannot truncate at the offset copies the leader's log instead. */
static enum err follow(struct replica *r)
{
    const struct raft_group *g = r->group;
    enum err e = ERR_USAGE;

    /* The first replica has kept the entries at the offset, so this log remains a prefix of its log. */
    r->truncation->discard.keeps_entries = r->core->feature_level >= FEATURE_LEVEL_7 &&
                                           g->truncation.offset == plog_rewritten_end(r->log);
    if (g->truncation_duty == TRUNCATION_FOLLOW &&
        plog_discard_keeps_records(r->log, g->truncation.offset)) {
        e = plog_discard_from(r->log, g->truncation.offset, &r->truncation->discard);
    }
    return e == ERR_USAGE ? plog_discard_all(r->log, 0, 0) : e;
}

enum err raft_group_truncation_continue(struct raft_group *g)
{
    struct replica *r = g->config.context;

    ASSERT(g->raft == NULL && r->group == g);
    TRY(state_get(r));
    if (!r->truncation_hooks->prepare(r->context)) {
        return OK;
    }
    g->commit = g->noted_commit = g->cut_at = 0;
    plog_committed_set(g->log, plog_bound_first(g->log).index);
    enum err e = g->truncation_duty == TRUNCATION_LEAD ? lead(r) : follow(r);

    if (e != OK) {
        return e == ERR_AGAIN || e == ERR_LIMIT ? OK : e;
    }
    g->truncation_duty = TRUNCATION_DONE;
    g->note_due = true;
    finish(r);
    return OK;
}

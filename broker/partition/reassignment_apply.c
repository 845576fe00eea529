/* broker/partition/reassignment_apply.c: carries out a reassignment one membership change at a time, and reports it to the controller.
 *
 * RESUMING The leader compares the current members with the wanted ones, so a new leader continues where the previous one stopped.
 *          A report carries the partition epoch, and has no effect if the target has changed meanwhile.
 * SAFETY   A replica that is removed from the metadata deletes its log, so it must not be a voter, nor become one again. Two rules ensure
 *          this. A leader reports completion only after a majority has confirmed its leadership, because a deposed leader has a stale
 *          membership. And a new leader changes no member until it has fetched the partition epoch from the controller and has an image
 *          with that epoch, because an older image may still contain a cancelled reassignment.
 * REJOIN   Replicas that a takeover has left out (broker/controller/takeover.h) become voters again the same way. Those whose
 *          nodes are not alive stay learners, so that the others do not wait for them.
 * REPAIR   An original replica that stays, but has lost its disk or its vote, becomes a voter first (reassignment_repair.h).
 * RETRY    An unreplicated partition whose disk refuses the change stays unreplicated, and a timer repeats the change.
 * REPORTS  All partitions of a core share one request, with one in flight at a time, because draining a node moves thousands.
 *          A report is repeated until the image reflects it.
 */
#include "broker/partition/reassignment_apply.h"

#include "schema/alter_partition.h"
#include "schema/dispatch.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/reassignment.h"
#include "broker/controller/reassignment_complete.h"
#include "broker/core/node.h"
#include "broker/image/provisional.h"
#include "broker/partition/copy_space.h"
#include "broker/partition/leadership.h"
#include "broker/partition/lost_end.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/partition_observer.h"
#include "broker/partition/reassignment_repair.h"
#include "broker/partition/takeover_watch.h"
#include "broker/replica/replica_assignment.h"

enum {
    ROWS_MAX = 1000, /* partitions per request */
    ARENA_BYTES = 1 << 20,
    SOON_US = 10 * 1000, /* a short delay, to batch partitions that finish together */
    AGAIN_US = 500 * 1000,
    WARN_US = 60 * 1000 * 1000,
};

struct reassigning {
    struct core *core;
    struct arena arena;
    struct timer timer;
    struct timer retry;               /* for unreplicated partitions whose change has failed */
    struct reassignment_complete own; /* submitted directly if this node is the controller */
    struct controller_call call;
    bool under_way;
    bool has_holds;     /* a partition was held for its lost end at the last report */
    bool has_news;      /* there is more to report since the last request */
    uint64_t warned_us; /* when may_warn() last allowed a warning, or 0 if never */
};

/* ---- reporting to the controller ---- */

static void report(struct timer *t);

static void report_later(struct reassigning *r, uint64_t wait_us)
{
    if (!r->under_way && !timer_pending(&r->timer)) {
        r->timer.fire = report;
        core_timer(r->core, &r->timer, wait_us);
    }
}

static void epoch_received(struct reassigning *r, const struct reassignment_complete_row *row)
{
    struct partition *p = partition_find(r->core, &row->topic, row->partition);

    if (p != NULL && p->epoch_state == EPOCH_ASKED && row->epoch == REASSIGNED_QUERY &&
        row->newest_epoch >= 0) {
        p->epoch_state = EPOCH_KNOWN;
        p->image_epoch_min = row->newest_epoch;
        reassignment_apply_continue(p);
    }
}

/* Called when the request to the controller has ended. Only the partition epochs are read from the response. This node learns from a
 * later image that a reassignment is complete. */
static void ended(struct reassigning *r, bool has_answer)
{
    for (int32_t i = 0; has_answer && i < r->own.row_count; i++) {
        epoch_received(r, &r->own.rows[i]);
    }
    r->under_way = false;
    report_later(r, r->has_news ? SOON_US : AGAIN_US);
}

static void decided_here(struct metadata_change *change)
{
    ended(CONTAINER_OF(change, struct reassigning, own.change), change->err == OK);
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct reassigning *r = CONTAINER_OF(call, struct reassigning, call);
    struct alter_partition_response rs;
    bool good = controller_answer(&r->arena, API_ALTER_PARTITION, answer, &rs) &&
                rs.topics.len == r->own.row_count;

    for (int32_t i = 0; good && i < rs.topics.len; i++) {
        const struct alter_partition_response_partitions *one = &rs.topics.at[i].partitions;

        r->own.rows[i].newest_epoch = one->len == 1 ? one->at[0].partition_epoch : -1;
    }
    ended(r, good);
}

static bool is_done(const struct partition *p)
{
    return p->reassigning && p->reassigned && p->replica.role.serving;
}

static enum reassigned_kind kind_of(const struct partition *p)
{
    if (p->replica.wants_new_id) {
        return ROW_LOST;
    }
    return p->is_repaired && !is_done(p) ? ROW_REPAIRED : ROW_COMPLETE;
}

static int32_t collect(struct reassigning *r, struct reassignment_complete_row *rows)
{
    int32_t count = 0;

    map_for_each(&r->core->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);
        bool reports = is_done(p) || p->replica.wants_new_id || p->is_repaired;
        bool needs_epoch = p->epoch_state == EPOCH_WANTED || p->epoch_state == EPOCH_ASKED;
        struct takeover_request recovery;

        r->has_holds |= partition_holds_lost_end(p);
        if (lost_end_request(p, &recovery) && count < ROWS_MAX) {
            rows[count++] = (struct reassignment_complete_row){.topic = p->key.topic_id,
                                                               .partition = p->key.partition,
                                                               .epoch = REASSIGNED_END_LOST,
                                                               .takeover = recovery};
        } else if ((reports || needs_epoch) && count < ROWS_MAX) {
            rows[count++] = (struct reassignment_complete_row){.topic = p->key.topic_id,
                                                               .partition = p->key.partition,
                                                               .epoch = reports ? p->image_epoch
                                                                                : REASSIGNED_QUERY,
                                                               .kind = kind_of(p)};
            p->epoch_state = reports ? p->epoch_state : EPOCH_ASKED;
        }
    }
    return count;
}

static struct bytes request_of(struct reassigning *r)
{
    struct alter_partition_request in;

    alter_partition_request_init(&in);
    in.broker_id = r->core->node->broker_id;
    in.topics = alter_partition_request_topics_new(&r->arena, r->own.row_count);
    for (int32_t i = 0; i < in.topics.len; i++) {
        struct alter_partition_request_topic *topic = &in.topics.at[i];

        topic->topic_id = r->own.rows[i].topic;
        topic->partitions = alter_partition_request_partitions_new(&r->arena, 1);
        if (topic->partitions.len > 0) {
            const struct reassignment_complete_row *row = &r->own.rows[i];

            topic->partitions.at[0].partition_index = row->partition;
            topic->partitions.at[0].partition_epoch =
                row->kind != ROW_COMPLETE ? row->kind : row->epoch;
            topic->partitions.at[0].leader_epoch =
                row->kind != ROW_COMPLETE ? row->epoch : row->takeover.term;
            topic->partitions.at[0].weir_takeover_replica = (int64_t)row->takeover.replica_id;
            topic->partitions.at[0].weir_log_term = row->takeover.log_term;
        }
    }
    return controller_frame(&r->arena, API_ALTER_PARTITION, &in);
}

static void report(struct timer *t)
{
    struct reassigning *r = CONTAINER_OF(t, struct reassigning, timer);

    arena_reset(&r->arena);
    r->has_news = r->has_holds = false;
    r->own = (struct reassignment_complete){.change.done = decided_here,
                                            .node = r->core->node->broker_id};
    r->own.rows = ARENA_ARRAY(&r->arena, struct reassignment_complete_row, ROWS_MAX);
    r->own.row_count = r->own.rows == NULL ? 0 : collect(r, r->own.rows);
    if (r->own.row_count == 0) {
        if (r->has_holds) {
            report_later(r, AGAIN_US);
        }
        return;
    }
    r->under_way = true;
    if (!controller_is_elsewhere(r->core)) {
        reassignment_complete_submit(r->core, &r->own);
        return;
    }
    r->call = (struct controller_call){.frame = request_of(r), .done = answered};
    if (r->call.frame.at == NULL) {
        r->under_way = false;
        report_later(r, AGAIN_US);
    } else {
        controller_call_start(r->core, &r->call);
    }
}

/* Returns the core's reassignment state, and allocates it on first use. Returns NULL if out of memory. */
static struct reassigning *reassigning_of(struct core *c)
{
    if (c->partitions.reassigning == NULL) {
        c->partitions.reassigning = mem_zalloc(1, sizeof(*c->partitions.reassigning));
        if (c->partitions.reassigning == NULL) {
            return NULL;
        }
        c->partitions.reassigning->core = c;
        arena_init(&c->partitions.reassigning->arena, ARENA_BYTES);
    }
    return c->partitions.reassigning;
}

/* Schedules a request to the controller. Returns false if out of memory; the partition's next event then retries. */
static bool report_soon(struct core *c)
{
    if (reassigning_of(c) == NULL) {
        return false;
    }
    if (!c->partitions.reassigning->has_news) {
        c->partitions.reassigning->has_news = true;
        timer_wheel_cancel(&c->timers, &c->partitions.reassigning->timer);
        report_later(c->partitions.reassigning, SOON_US);
    }
    return true;
}

void reassignment_apply_free(struct core *c)
{
    struct reassigning *r = c->partitions.reassigning;

    if (r == NULL) {
        return;
    }
    if (r->call.core != NULL) {
        controller_call_cancel(&r->call);
    }
    timer_wheel_cancel(&c->timers, &r->timer);
    timer_wheel_cancel(&c->timers, &r->retry);
    arena_deinit(&r->arena);
    mem_free(r);
    c->partitions.reassigning = NULL;
}

/* ---- changing the membership ---- */

static bool stays(const struct image_partition *now, int32_t at)
{
    return !image_replica_leaves(now, at) || image_replica_joins(now, at);
}

static bool are_members(const struct replica *r, const struct replica_member *wanted, int count)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int found = 0, now_count = replica_members(r, now, &settled);

    for (int i = 0; i < now_count; i++) {
        for (int j = 0; j < count; j++) {
            found += now[i].id == wanted[j].id && now[i].voter ? 1 : 0;
        }
    }
    return settled && found == count && now_count == count;
}

static bool has_new(const struct image_partition *now)
{
    for (int32_t i = 0; i < now->replica_count; i++) {
        if (image_replica_joins(now, i)) {
            return true;
        }
    }
    return false;
}

/* Fills `out` with the replicas that remain, and returns their number. The first has election priority. */
static int wanted_of(const struct image_partition *now, struct replica_member *out)
{
    int count = 0;

    for (int32_t i = 0; i < now->replica_count && count < REPLICA_COUNT_MAX; i++) {
        if (stays(now, i)) {
            out[count] = (struct replica_member){
                .id = image_replica_id(now, i), .voter = true, .priority = count == 0 ? 2 : 1};
            count++;
        }
    }
    return count;
}

/* True at most once a minute per core. */
static bool may_warn(struct core *c)
{
    struct reassigning *r = reassigning_of(c);

    if (r == NULL || (r->warned_us != 0 && c->now_us - r->warned_us < WARN_US)) {
        return false;
    }
    r->warned_us = c->now_us;
    return true;
}

static void retry_fired(struct timer *t)
{
    struct reassigning *r = CONTAINER_OF(t, struct reassigning, retry);

    map_for_each(&r->core->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        if (p->reassigning && !replica_is_replicated(&p->replica)) {
            reassignment_apply_continue(p);
        }
    }
}

/* An idle, unreplicated partition has no event that would repeat its change. */
static void retry_later(struct core *c)
{
    struct reassigning *r = reassigning_of(c);

    if (r != NULL && !timer_pending(&r->retry)) {
        r->retry.fire = retry_fired;
        core_timer(c, &r->retry, AGAIN_US);
    }
}

/* Starts the membership change. Returns true if the members are already as wanted. */
static bool change(struct partition *p, const struct replica_member *wanted, int count)
{
    enum err e = replica_change(&p->replica, wanted, count);

    if (e != OK && !replica_is_replicated(&p->replica)) {
        retry_later(p->core);
    }
    if (e != OK && e != ERR_NOT_LEADER && may_warn(p->core)) {
        log_warn("cannot change the replicas of a partition",
                 "topic=%.*s partition=%d error=%s: %s", BYTES_ARG(p->topic), p->key.partition,
                 err_name(e), err_cause(e));
    }
    return e == OK && are_members(&p->replica, wanted, count);
}

/* Returns the first wanted replica that may become leader. Returns 0 if all wanted replicas are corrupt while a replica that is being
 * removed is intact. */
static uint64_t first_eligible(const struct partition *p, const struct replica_member *wanted,
                               int count)
{
    for (int i = 0; i < count; i++) {
        if (replica_is_eligible(&p->replica, wanted[i].id, false)) {
            return wanted[i].id;
        }
    }
    return 0;
}

/* If the leader is being removed, transfers leadership to `successor` once the new replicas have caught up; the successor continues the
 * change. That is faster than an election. Returns false if the leader remains a replica, or the transfer was already tried. */
static bool leadership_away(struct partition *p, struct replica_member *wanted, int count,
                            uint64_t successor)
{
    for (int i = 0; i < count; i++) {
        if (wanted[i].id == p->replica.id) {
            return false;
        }
    }
    if (p->lead_offered || count == REPLICA_COUNT_MAX) {
        return replica_is_handing_over(&p->replica);
    }
    wanted[count] = (struct replica_member){.id = p->replica.id, .voter = true, .priority = 1};
    if (change(p, wanted, count + 1) && !observers_hold_removal(p, replica_node(successor)) &&
        !observers_hold_transfer(p, successor)) {
        p->lead_offered = true;
        replica_transfer_leadership(&p->replica, successor);
    }
    return true;
}

/* Marks the wanted replicas that are offline and not yet voters as learners. Returns false if there are none. */
static bool demote_absent(const struct partition *p, struct replica_member *wanted, int count)
{
    bool any = false;

    for (int i = 0; i < count; i++) {
        if (!peers_is_alive(p->core, replica_node(wanted[i].id)) &&
            !replica_has_voter(&p->replica, wanted[i].id)) {
            wanted[i].voter = false;
            any = true;
        }
    }
    return any;
}

/* True if the image is at least as new as the metadata was when this replica became leader. Queries the controller if that is unknown. */
static bool is_up_to_date(struct partition *p)
{
    if (p->epoch_state == EPOCH_UNKNOWN && report_soon(p->core)) {
        p->epoch_state = EPOCH_WANTED;
    }
    return p->epoch_state == EPOCH_KNOWN && p->image_epoch >= p->image_epoch_min;
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct partition *p = CONTAINER_OF(c, struct partition, confirmation);

    p->confirm_state = leads ? CONFIRM_DONE : CONFIRM_NONE;
    if (leads && p->reassigning) {
        reassignment_apply_continue(p);
    }
}

static void forget_confirmation(struct partition *p)
{
    replica_confirm_cancel(&p->replica, &p->confirmation);
    p->confirm_state = CONFIRM_NONE;
    p->reassigned = p->is_repaired = false;
}

static void confirm_and_report(struct partition *p)
{
    if (!replica_is_replicated(&p->replica)) {
        p->confirm_state = CONFIRM_DONE;
    } else if (p->confirm_state == CONFIRM_NONE) {
        p->confirm_state = CONFIRM_ASKED;
        p->confirmation.done = confirmed;
        replica_confirm(&p->replica, &p->confirmation);
    }
    if (!p->reassigned && p->confirm_state == CONFIRM_DONE) {
        p->reassigned = report_soon(p->core);
    }
}

static void warn_about_wait(const struct partition *p)
{
    if (may_warn(p->core)) {
        log_warn("a reassignment waits, because all replicas that would remain are corrupt",
                 "topic=%.*s partition=%d: it continues when one is repaired, which needs the "
                 "other replicas to be up; otherwise reassign the partition again, with an "
                 "intact replica",
                 BYTES_ARG(p->topic), p->key.partition);
    }
}

/* With de-duplication no new replica is promoted: one that has the whole log may still lack the ids of deleted records.
 * A pair only restores the vote of an original replica. That needs level 8 only for a replaced disk, which the ISR could not show. */
static void allow_promotion(struct partition *p, const struct image_partition *now)
{
    const bool has_reports = p->core->feature_level >= FEATURE_LEVEL_8;
    uint64_t originals[PARTITION_REPLICA_COUNT_MAX];
    int count = 0;

    for (int32_t i = 0; i < MIN(now->replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        const uint64_t id = image_replica_id(now, i);

        if (!has_reports && reassignment_replaces(now, i) && !replica_has_voter(&p->replica, id)) {
            return;
        }
        if (!replica_is_provisional(now, i)) {
            originals[count++] = id;
        }
    }
    const int32_t added = now->replica_count - count;
    const bool promotes = has_reports && added > 1 && p->settings.queue.dedup_ms == 0;

    if (count == 2 ? added > 0 : promotes) {
        replica_promotion_allow(&p->replica, originals, count);
    }
}

/* Another voter may have begun a truncation unnoticed. It returns with the current membership, and needs a majority of those voters
 * (broker/replica/replica_truncation.h). So only a change that removes it may proceed. */
static bool awaits_truncation(const struct partition *p, const struct replica_member *wanted,
                              int count)
{
    const uint64_t first = mirror_truncating_replica(p);

    for (int i = 0; first != 0 && first != p->replica.id && i < count; i++) {
        if (wanted[i].id == first) {
            return replica_has_voter(&p->replica, first);
        }
    }
    return false;
}

/* Returns true while the reassignment must wait for replicas to rejoin, or for the repair of its original replicas. */
static bool restore_voters(struct partition *p, const struct image_partition *now,
                           struct replica_member *wanted, int count)
{
    struct reassignment_repair repair;

    repair.step = REPAIR_NONE;
    if (now->memberships != NULL && p->core->feature_level >= FEATURE_LEVEL_8) {
        reassignment_repair_plan(&p->replica, now, &repair);
    }
    p->is_repaired = repair.step == REPAIR_REPORT && (p->is_repaired || report_soon(p->core));
    if (now->takeover.term != 0 && count == now->replica_count && demote_absent(p, wanted, count)) {
        (void)change(p, wanted, count);
        return true;
    }
    if (repair.step == REPAIR_CHANGE) {
        (void)change(p, repair.members, repair.count);
    }
    return repair.step == REPAIR_CHANGE;
}

static void advance_reassignment(struct partition *p, const struct image_partition *now)
{
    struct replica_member wanted[REPLICA_COUNT_MAX] = {0};
    int count = wanted_of(now, wanted);
    uint64_t successor = first_eligible(p, wanted, count);

    if (partition_holds_lost_end(p) || awaits_truncation(p, wanted, count)) {
        return;
    }
    if (successor == 0) {
        warn_about_wait(p);
        return; /* keep the intact replica, because the corrupt replicas are repaired from it */
    }
    if (!are_members(&p->replica, wanted, count) && !is_up_to_date(p)) {
        return;
    }
    if (restore_voters(p, now, wanted, count)) {
        return;
    }
    /* With this node as the successor, an observer can hold back the whole change. */
    if (!are_members(&p->replica, wanted, count) &&
        observers_hold_removal(p, p->core->node->broker_id)) {
        return;
    }
    if (leadership_away(p, wanted, count, successor) || !change(p, wanted, count)) {
        allow_promotion(p, now);
        return;
    }
    if (count < now->replica_count || has_new(now)) {
        confirm_and_report(p);
    } else {
        p->reassigning = false;
    }
}

void reassignment_apply_continue(struct partition *p)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    if (p->replica.role.serving && topic != NULL && p->key.partition < topic->partition_count) {
        advance_reassignment(p, &topic->partitions[p->key.partition]);
    }
}

void reassignment_apply_role_changed(struct partition *p)
{
    takeover_watch_role_changed(p);
    if (p->replica.wants_new_id || partition_holds_lost_end(p)) {
        (void)report_soon(p->core);
    }
    p->epoch_state = EPOCH_UNKNOWN;
    forget_confirmation(p);
    if (!p->replica.role.serving) {
        return;
    }
    p->lead_offered = false;
    p->reassigning = p->reassigning || replica_is_replicated(&p->replica);
    if (p->reassigning) {
        reassignment_apply_continue(p);
    }
}

static struct replica_assignment assignment_of(const struct partition *p,
                                               const struct image_partition *now)
{
    struct replica_assignment a = {.preferred = image_replica_id(now, 0),
                                   .successor =
                                       now->replica_count > 1 ? image_replica_id(now, 1) : 0};

    for (int32_t i = 0; i < now->replica_count; i++) {
        a.is_copy =
            a.is_copy || (image_replica_id(now, i) == p->replica.id && reassignment_adds(now, i));
    }
    return a;
}

void reassignment_apply_follow(struct partition *p, const struct image_partition *now)
{
    replica_assignment_follow(&p->replica, assignment_of(p, now));
    copy_space_watch(p->core);
    takeover_watch_follow(p, now);
    leadership_follow(p, now);
    if (partition_holds_lost_end(p)) {
        (void)report_soon(p->core);
    }
    if (p->image_epoch != now->epoch) {
        forget_confirmation(p);
        p->lead_offered = false;
        p->reassigning = true;
    }
    p->image_epoch = now->epoch;
    p->reassigning = p->reassigning || has_new(now);
    if (p->reassigning && p->replica.role.serving) {
        advance_reassignment(p, now);
    }
}

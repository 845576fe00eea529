/* broker/partition/takeover_watch.c: one timer and one request for all stalled partitions of a core.
 *
 * DELAYS   The delays decide only which replica requests first, never whether a takeover is safe. The last leader goes first, so
 *          that it keeps leadership when only the link between the two is cut. While the other voter's node is alive, the
 *          replicas get several election timeouts to recover by themselves.
 * COST     The timer runs only while a partition of this core is stalled and something can be done about it.
 * FAILURE  Responses are ignored. A request is repeated for as long as the partition is stalled, also if the controller does not
 *          respond within RESPONSE_US.
 */
#include "broker/partition/takeover_watch.h"

#include "schema/alter_partition.h"
#include "schema/dispatch.h"
#include "schema/elect_leaders.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/reassignment_complete.h"
#include "broker/controller/takeover.h"
#include "broker/core/node.h"
#include "broker/partition/returned_disk.h"
#include "broker/replica/replica_takeover.h"
#include "protocol/election_type.h"

enum {
    LOOK_US = 100 * 1000,
    ABSENT_US = 300 * 1000,      /* delay before a takeover if the other voter is offline */
    SILENT_US = 3 * 1000 * 1000, /* delay if the other voter's node is alive */
    FOLLOWER_US = 700 * 1000,    /* extra delay for the replica that was not the leader */
    /* Extra delay for a corrupt replica, so that an intact replica asks first. */
    CORRUPT_US = 1500 * 1000,
    /* Extra delay for a removed replica. It exceeds the two above together, so that a voter always asks first. */
    REMOVED_US = 3 * 1000 * 1000,

    UNCLEAN_US = 5 * 1000 * 1000, /* time without a leader before an unclean election */
    UNCLEAN_PAUSE_US = 1000 * 1000,
    RESPONSE_US = 3 * 1000 * 1000,
    ROWS_MAX = 1000, /* partitions per request */
    ARENA_BYTES = 1 << 20,
};

struct takeover_watch {
    struct core *core;
    struct arena arena;
    struct timer timer;
    struct controller_call call;
    bool under_way;
    uint64_t unclean_at_us; /* the earliest time for the next unclean election request */
};

enum need { NEED_NOTHING, NEED_TIME, NEED_TAKEOVER, NEED_UNCLEAN };

/* The partitions of one request. */
struct batch_of_needs {
    struct {
        const struct partition *partition;
        struct takeover_request request;
    } * rows;
    int32_t count;
};

static const struct image_partition *image_of(const struct partition *p)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    return topic == NULL || p->key.partition >= topic->partition_count
               ? NULL
               : &topic->partitions[p->key.partition];
}

/* True if this is the first leader after a quorum rebuild, and the controller does not know its term yet. */
static bool must_report_term(const struct partition *p)
{
    const struct image_partition *now = p->replica.role.serving ? image_of(p) : NULL;

    return now != NULL && now->takeover.replica_id == TAKEOVER_UNKNOWN;
}

static enum need need_of(struct partition *p, struct takeover_request *request)
{
    if (must_report_term(p)) {
        *request = (struct takeover_request){.replica_id = TAKEOVER_UNKNOWN,
                                             .term = p->replica.role.epoch};
        return NEED_TAKEOVER;
    }
    struct replica_stall s;
    const struct image_partition *now = replica_stall(&p->replica, &s) ? image_of(p) : NULL;

    if (now == NULL) {
        return NEED_NOTHING;
    }
    *request = (struct takeover_request){p->replica.id, (int32_t)s.term, (int32_t)s.log_term};
    if (s.may_take_over && takeover_is_allowed(now, request) &&
        !takeover_awaits_node(p->core->partitions.followed, now)) {
        uint64_t wait_us = (uint64_t)(s.voter_is_absent ? ABSENT_US : SILENT_US) +
                           (s.led_last ? 0 : FOLLOWER_US) + (s.yields ? CORRUPT_US : 0) +
                           (s.is_removed ? REMOVED_US : 0);

        return s.lasted_us >= wait_us ? NEED_TAKEOVER : NEED_TIME;
    }
    if (!s.has_leader && p->settings.unclean_election) {
        return s.lasted_us >= UNCLEAN_US ? NEED_UNCLEAN : NEED_TIME;
    }
    return NEED_NOTHING;
}

/* ---- requests ---- */

static struct bytes takeover_frame(struct takeover_watch *w, const struct batch_of_needs *b)
{
    struct alter_partition_request in;

    alter_partition_request_init(&in);
    in.broker_id = w->core->node->broker_id;
    in.topics = alter_partition_request_topics_new(&w->arena, b->count);
    for (int32_t i = 0; i < in.topics.len; i++) {
        struct alter_partition_request_topic *topic = &in.topics.at[i];

        topic->topic_id = b->rows[i].partition->key.topic_id;
        topic->partitions = alter_partition_request_partitions_new(&w->arena, 1);
        if (topic->partitions.len > 0) {
            struct alter_partition_request_partition *row = &topic->partitions.at[0];

            row->partition_index = b->rows[i].partition->key.partition;
            row->partition_epoch = REASSIGNED_QUERY;
            row->leader_epoch = b->rows[i].request.term;
            row->weir_takeover_replica = (int64_t)b->rows[i].request.replica_id;
            row->weir_log_term = b->rows[i].request.log_term;
        }
    }
    return controller_frame(&w->arena, API_ALTER_PARTITION, &in);
}

static struct bytes unclean_frame(struct takeover_watch *w, const struct batch_of_needs *b)
{
    struct elect_leaders_request in;

    elect_leaders_request_init(&in);
    in.election_type = ELECTION_UNCLEAN_IF_ENABLED;
    in.timeout_ms = 0;
    in.topic_partitions = elect_leaders_request_topic_partitions_new(&w->arena, b->count);
    for (int32_t i = 0; i < in.topic_partitions.len; i++) {
        struct elect_leaders_request_topic_partition *topic = &in.topic_partitions.at[i];

        topic->topic = b->rows[i].partition->topic;
        topic->partitions = int32_array_new(&w->arena, 1);
        if (topic->partitions.len > 0) {
            topic->partitions.at[0] = b->rows[i].partition->key.partition;
        }
    }
    return controller_frame(&w->arena, API_ELECT_LEADERS, &in);
}

static void look(struct timer *t);

static void look_later(struct takeover_watch *w)
{
    if (!timer_pending(&w->timer)) {
        w->timer.fire = look;
        core_timer(w->core, &w->timer, LOOK_US);
    }
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct takeover_watch *w = CONTAINER_OF(call, struct takeover_watch, call);

    (void)answer;
    w->under_way = false;
    timer_wheel_cancel(&w->core->timers, &w->timer);
    look_later(w);
}

/* Collects the partitions that need `wanted`. Returns false if no partition of the core needs anything. */
static bool collect(struct takeover_watch *w, enum need wanted, struct batch_of_needs *b)
{
    bool any = false;

    map_for_each(&w->core->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);
        struct takeover_request request;
        enum need need = need_of(p, &request);

        any = any || need != NEED_NOTHING;
        if (need == wanted && b->rows != NULL && b->count < ROWS_MAX) {
            b->rows[b->count].partition = p;
            b->rows[b->count++].request = request;
        }
    }
    return any;
}

static void look(struct timer *t)
{
    struct takeover_watch *w = CONTAINER_OF(t, struct takeover_watch, timer);
    struct batch_of_needs b = {.count = 0};
    struct bytes frame = BYTES_NULL;

    if (w->under_way) {
        controller_call_cancel(&w->call);
        w->under_way = false;
    }
    arena_reset(&w->arena);
    b.rows = arena_alloc(&w->arena, ROWS_MAX * sizeof(*b.rows));
    if (!collect(w, NEED_TAKEOVER, &b)) {
        return;
    }
    if (b.count > 0) {
        frame = takeover_frame(w, &b);
    } else if (w->core->now_us >= w->unclean_at_us && collect(w, NEED_UNCLEAN, &b) && b.count > 0) {
        w->unclean_at_us = w->core->now_us + UNCLEAN_PAUSE_US;
        frame = unclean_frame(w, &b);
    }
    if (frame.at == NULL) {
        look_later(w);
        return;
    }
    w->under_way = true;
    w->call = (struct controller_call){.frame = frame, .done = answered};
    controller_call_start(w->core, &w->call);
    core_timer(w->core, &w->timer, RESPONSE_US);
}

/* ---- the replicas of this core ---- */

/* Starts the timer for a stalled replica. If memory runs out, its next heartbeat or election timeout calls this again. */
static void stalled(void *context)
{
    struct partition *p = context;
    struct core *c = p->core;
    const struct image_partition *now = image_of(p);
    struct takeover_request request;

    /* An ordinary election must not start the timer, which scans every partition of the core. */
    if (now != NULL && now->replica_count > 2 && need_of(p, &request) == NEED_NOTHING) {
        return;
    }
    if (c->partitions.takeover_watch == NULL) {
        c->partitions.takeover_watch = mem_zalloc(1, sizeof(*c->partitions.takeover_watch));
        if (c->partitions.takeover_watch == NULL) {
            return;
        }
        c->partitions.takeover_watch->core = c;
        arena_init(&c->partitions.takeover_watch->arena, ARENA_BYTES);
    }
    look_later(c->partitions.takeover_watch);
}

static bool is_assigned(void *context, uint64_t replica_id)
{
    const struct image_partition *now = image_of(context);

    return now != NULL && takeover_is_assigned(now, replica_id);
}

static const struct replica_watcher watcher = {.stalled = stalled, .is_assigned = is_assigned};

void takeover_watch_follow(struct partition *p, const struct image_partition *now)
{
    const struct image_takeover takeover = returned_disk_takeover(p->core, now), *t = &takeover;
    const struct replica_orders orders = {
        .watcher = &watcher,
        .enabled = image_allows(p->core->image, FEATURE_LEVEL_1),
        .term = t->replica_id == p->replica.id ? (uint32_t)t->term : 0,
        .forced_term = (uint32_t)t->forced_term,
        .orphaned_term = takeover_is_assigned(now, t->replica_id) ? 0 : (uint32_t)t->term};

    if (replica_orders_follow(&p->replica, &orders) && t->term != t->forced_term) {
        log_warn("the other replica is unavailable; this one continues as the only in-sync replica",
                 "topic=%.*s partition=%d epoch=%d", BYTES_ARG(p->topic), p->key.partition,
                 t->term);
    }
    if (t->replica_id == TAKEOVER_UNKNOWN && p->replica.role.serving) {
        stalled(p);
    }
}

void takeover_watch_role_changed(struct partition *p)
{
    const struct image_partition *now = image_of(p);

    if (now != NULL) {
        takeover_watch_follow(p, now);
    }
}

void takeover_watch_image_changed(struct core *c, const struct image *old)
{
    if (image_allows(old, FEATURE_LEVEL_1) || !image_allows(c->image, FEATURE_LEVEL_1)) {
        return;
    }
    map_for_each(&c->partitions.by_key, link)
    {
        takeover_watch_role_changed(CONTAINER_OF(link, struct partition, link));
    }
}

void takeover_watch_serve_peer(struct core *on, const struct peer_message *m,
                               struct peer_request *q)
{
    const struct partition *p = partition_find(on, &m->group, m->partition);
    uint8_t memory[REPLICA_STATE_BYTES_MAX];
    struct bytes answer = {memory, 0};

    if (p != NULL) {
        struct replica_state state;

        replica_state_get(&p->replica, &state);
        answer.len = replica_state_write(&state, memory);
    }
    peers_respond(on, q, answer);
}

void takeover_watch_free(struct core *c)
{
    struct takeover_watch *w = c->partitions.takeover_watch;

    if (w == NULL) {
        return;
    }
    if (w->call.core != NULL) {
        controller_call_cancel(&w->call);
    }
    timer_wheel_cancel(&c->timers, &w->timer);
    arena_deinit(&w->arena);
    mem_free(w);
    c->partitions.takeover_watch = NULL;
}

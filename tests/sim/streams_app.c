/* tests/sim/streams_app.c: the members of the simulated Kafka Streams application, and the checks of their responses.
 *
 * A member has one request in flight. It gives up a revoked task some heartbeats later, and reports its tasks in its heartbeats.
 * Like Kafka Streams, it omits the report after the one that follows a lost response, which makes the coordinator repeat the assignment.
 * Sets of tasks are bit masks; subtopology 1 is the stateful one.
 */
#include "tests/sim/streams_app.h"

#include "schema/find_coordinator.h"
#include "schema/offset_commit.h"
#include "schema/streams_group_heartbeat.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/sim_mem.h"

#define REPARTITION STREAMS_APP_GROUP "-words-repartition"
#define CHANGELOG   STREAMS_APP_GROUP "-counts-changelog"

enum {
    PORT = 9092,
    THREADS = 2,
    MEMBERS = 3 * THREADS,
    SUBTOPOLOGIES = 2,
    TASKS = SUBTOPOLOGIES * STREAMS_APP_PARTITIONS,
    ALL_TASKS = (1 << TASKS) - 1,
    STATEFUL_TASKS = ALL_TASKS - ((1 << STREAMS_APP_PARTITIONS) - 1),
    HEARTBEAT_VERSION = 1,
    COMMIT_VERSION = 9,
    FIND_VERSION = 3,
    REBALANCE_TIMEOUT_MS = 3600 * 1000, /* never reached, so only a session ends a membership */
    LEAVE = -1,
    LEAVE_STATIC = -2,
    STEP_US = 100 * 1000,
    PAUSE_US_MAX = 600 * 1000,
    ABSENCE_US_MAX = 3 * 1000 * 1000,
    LEAVE_PPM = 20 * 1000,
    CRASH_PPM = 4 * 1000,
    REVOKE_PPM = 600 * 1000,
    COMMIT_PPM = 300 * 1000,
    MEMORY_BYTES = 1 << 20,
};

struct tasks {
    uint32_t active, standby;
};

struct member {
    struct streams_app *app;
    struct kafka_link link;
    struct env_thread *thread;
    struct sim_random random;
    struct arena arena;
    int index, incarnation;
    bool is_static, knows_coordinator, is_leaving, stopping;
    bool lost_response; /* a response was lost since the last successful heartbeat */
    bool has_status, omits_report;
    int32_t epoch;
    /* `assigned` is from the last response; `held` adds the tasks that are not yet revoked */
    struct tasks assigned, held;
    uint64_t next_us, sent_us, heard_us; /* heard_us: when the last successful heartbeat was sent */
};

struct streams_app {
    struct streams_app_options options;
    struct member members[MEMBERS];
    uint64_t changes;
    bool is_calm;
};

static uint64_t now_us(const struct member *m)
{
    return sim_now(m->app->options.sim);
}

/* ---- the model ---- */

static bool has_lease(const struct member *m)
{
    return m->epoch > 0 &&
           now_us(m) < m->heard_us + (uint64_t)m->app->options.session_ms * US_PER_MS / 2;
}

static void check_ownership(const struct member *m)
{
    SCENARIO_CHECK((m->assigned.active & m->assigned.standby) == 0 &&
                       (m->assigned.standby & ~(uint32_t)STATEFUL_TASKS) == 0,
                   "member %d got the standby tasks %#x with the active tasks %#x", m->index,
                   m->assigned.standby, m->assigned.active);
    for (int i = 0; has_lease(m) && i < MEMBERS; i++) {
        const struct member *other = &m->app->members[i];
        uint32_t shared = m->held.active & other->held.active;

        if (i / THREADS == m->index / THREADS) {
            shared =
                (m->held.active | m->held.standby) & (other->held.active | other->held.standby);
        }
        SCENARIO_CHECK(other == m || !has_lease(other) || shared == 0,
                       "members %d (epoch %d) and %d (epoch %d) both hold the tasks %#x", m->index,
                       m->epoch, i, other->epoch, shared);
    }
}

const char *streams_app_pending(const struct streams_app *app)
{
    struct tasks all = {0};
    int standbys = 0;

    for (int i = 0; i < MEMBERS; i++) {
        const struct member *m = &app->members[i];

        if (!has_lease(m) || m->has_status || m->epoch != app->members[0].epoch) {
            return "the streams members are not all in one epoch without a status";
        }
        if (m->held.active != m->assigned.active || m->held.standby != m->assigned.standby) {
            return "a streams member is revoking tasks";
        }
        int active = __builtin_popcount(m->held.active);
        if (active < TASKS / MEMBERS || active > TASKS / MEMBERS + 1) {
            return "the active tasks are not balanced";
        }
        all.active |= m->held.active;
        all.standby |= m->held.standby;
        standbys += __builtin_popcount(m->held.standby);
    }
    return all.active == ALL_TASKS && all.standby == STATEFUL_TASKS &&
                   standbys == STREAMS_APP_PARTITIONS
               ? NULL
               : "a task lacks its owner or its standby";
}

uint64_t streams_app_changes(const struct streams_app *app)
{
    return app->changes;
}

bool streams_app_was_heard_since(const struct streams_app *app, uint64_t since_us)
{
    for (int i = 0; i < MEMBERS; i++) {
        if (app->members[i].heard_us < since_us) {
            return false;
        }
    }
    return true;
}

/* ---- requests ---- */

static struct bytes member_id(struct member *m)
{
    return arena_format(&m->arena, "member-%d-%d", m->index, m->incarnation);
}

static struct bytes instance_id(struct member *m)
{
    return m->is_static ? arena_format(&m->arena, "instance-%d", m->index) : BYTES_NULL;
}

static struct string_array one_name(struct arena *a, struct bytes name)
{
    struct string_array names = string_array_new(a, 1);

    names.at[0] = name;
    return names;
}

static struct streams_group_heartbeat_request_topic_infos one_topic(struct member *m,
                                                                    struct bytes name)
{
    struct streams_group_heartbeat_request_topic_infos topics =
        streams_group_heartbeat_request_topic_infos_new(&m->arena, 1);

    topics.at[0].name = name;
    topics.at[0].replication_factor = m->app->options.replicas;
    return topics;
}

static struct streams_group_heartbeat_request_topology *topology_new(struct member *m)
{
    struct streams_group_heartbeat_request_topology *t =
        ARENA_NEW(&m->arena, struct streams_group_heartbeat_request_topology);

    t->subtopologies = streams_group_heartbeat_request_subtopologies_new(&m->arena, SUBTOPOLOGIES);
    t->subtopologies.at[0].subtopology_id = BYTES("0");
    t->subtopologies.at[0].source_topics = one_name(&m->arena, BYTES(STREAMS_APP_SOURCE));
    t->subtopologies.at[0].repartition_sink_topics = one_name(&m->arena, BYTES(REPARTITION));
    t->subtopologies.at[1].subtopology_id = BYTES("1");
    t->subtopologies.at[1].repartition_source_topics = one_topic(m, BYTES(REPARTITION));
    t->subtopologies.at[1].state_changelog_topics = one_topic(m, BYTES(CHANGELOG));
    return t;
}

static struct streams_group_heartbeat_request_task_ids encode_tasks(struct arena *a, uint32_t mask)
{
    struct streams_group_heartbeat_request_task_ids ids =
        streams_group_heartbeat_request_task_ids_new(a, SUBTOPOLOGIES);

    ids.len = 0;
    for (int s = 0; s < SUBTOPOLOGIES; s++) {
        struct int32_array partitions = {int32_array_new(a, STREAMS_APP_PARTITIONS).at, 0};

        for (int32_t p = 0; p < STREAMS_APP_PARTITIONS; p++) {
            if ((mask >> (s * STREAMS_APP_PARTITIONS + p) & 1) != 0) {
                partitions.at[partitions.len++] = p;
            }
        }
        if (partitions.len > 0) {
            ids.at[ids.len].subtopology_id = arena_format(a, "%d", s);
            ids.at[ids.len++].partitions = partitions;
        }
    }
    return ids;
}

static void send_heartbeat(struct member *m, int32_t epoch)
{
    struct streams_group_heartbeat_request rq;

    streams_group_heartbeat_request_init(&rq);
    rq.group_id = BYTES(STREAMS_APP_GROUP);
    rq.member_id = member_id(m);
    rq.member_epoch = epoch;
    rq.instance_id = instance_id(m);
    if (epoch == 0 || (epoch > 0 && (!m->omits_report || m->lost_response))) {
        rq.active_tasks = encode_tasks(&m->arena, m->held.active);
        rq.standby_tasks = encode_tasks(&m->arena, m->held.standby);
        rq.warmup_tasks = encode_tasks(&m->arena, 0);
    }
    if (epoch == 0) {
        rq.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
        rq.process_id = arena_format(&m->arena, "process-%d", m->index / THREADS);
        rq.topology = topology_new(m);
    }
    m->sent_us = now_us(m);
    kafka_link_send(&m->link, API_STREAMS_GROUP_HEARTBEAT, HEARTBEAT_VERSION, &rq, 0);
}

static void send_commit(struct member *m)
{
    int task = __builtin_ctz(m->held.active);
    struct offset_commit_request rq;

    offset_commit_request_init(&rq);
    rq.group_id = BYTES(STREAMS_APP_GROUP);
    rq.member_id = member_id(m);
    rq.generation_id_or_member_epoch = m->epoch;
    rq.group_instance_id = instance_id(m);
    rq.topics = offset_commit_request_topics_new(&m->arena, 1);
    rq.topics.at[0].name =
        task < STREAMS_APP_PARTITIONS ? BYTES(STREAMS_APP_SOURCE) : BYTES(REPARTITION);
    rq.topics.at[0].partitions = offset_commit_request_partitions_new(&m->arena, 1);
    rq.topics.at[0].partitions.at[0].partition_index = task % STREAMS_APP_PARTITIONS;
    kafka_link_send(&m->link, API_OFFSET_COMMIT, COMMIT_VERSION, &rq, 0);
}

static void send_find(struct member *m)
{
    struct find_coordinator_request rq;

    find_coordinator_request_init(&rq);
    rq.key = BYTES(STREAMS_APP_GROUP);
    kafka_link_send(&m->link, API_FIND_COORDINATOR, FIND_VERSION, &rq, 0);
}

/* ---- responses ---- */

static void lose_membership(struct member *m)
{
    m->epoch = 0;
    m->assigned = m->held = (struct tasks){0};
    m->app->changes++;
}

static void restart(struct member *m)
{
    lose_membership(m);
    m->is_leaving = false;
    m->incarnation++;
    m->next_us = now_us(m) + sim_random_below(&m->random, ABSENCE_US_MAX);
}

/* A null list means that nothing has changed. */
static uint32_t decode_tasks(struct streams_group_heartbeat_response_task_ids ids, uint32_t before)
{
    uint32_t mask = ids.len < 0 ? before : 0;

    for (int32_t i = 0; i < ids.len; i++) {
        int64_t s = -1;

        SCENARIO_CHECK(bytes_to_i64(ids.at[i].subtopology_id, &s) == OK && s >= 0 &&
                           s < SUBTOPOLOGIES,
                       "a task of an unknown subtopology was assigned");
        for (int32_t k = 0; k < ids.at[i].partitions.len; k++) {
            int32_t p = ids.at[i].partitions.at[k];

            SCENARIO_CHECK(p >= 0 && p < STREAMS_APP_PARTITIONS, "task %d does not exist", p);
            mask |= 1U << (s * STREAMS_APP_PARTITIONS + p);
        }
    }
    return mask;
}

static void accept_assignment(struct member *m, const struct streams_group_heartbeat_response *rs)
{
    struct tasks assigned = {decode_tasks(rs->active_tasks, m->assigned.active),
                             decode_tasks(rs->standby_tasks, m->assigned.standby)};

    SCENARIO_CHECK(rs->member_epoch >= MAX(m->epoch, 1), "member %d goes from epoch %d to %d",
                   m->index, m->epoch, rs->member_epoch);
    if (rs->member_epoch != m->epoch || assigned.active != m->assigned.active ||
        assigned.standby != m->assigned.standby) {
        m->app->changes++;
        sim_note(m->app->options.sim, "streams member %d: epoch %d, active %#x, standby %#x",
                 m->index, rs->member_epoch, assigned.active, assigned.standby);
    }
    m->epoch = rs->member_epoch;
    m->assigned = assigned;
    m->held.active |= assigned.active;
    m->held.standby |= assigned.standby;
    m->heard_us = m->sent_us;
    m->omits_report = m->lost_response;
    m->lost_response = false;
    m->has_status = rs->status.len < 0 ? m->has_status : rs->status.len > 0;
    check_ownership(m);
}

static bool is_coordinator_error(enum kafka_error e)
{
    return e == KAFKA_NOT_COORDINATOR || e == KAFKA_COORDINATOR_NOT_AVAILABLE ||
           e == KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
}

static void heartbeat_answered(struct member *m, struct bytes body)
{
    struct streams_group_heartbeat_response rs;

    ASSERT(streams_group_heartbeat_response_read(&m->arena, body, HEARTBEAT_VERSION, &rs) == OK);
    enum kafka_error e = rs.error_code;
    if (is_coordinator_error(e) || e == KAFKA_UNSUPPORTED_VERSION) {
        m->lost_response = true; /* the request may still have taken effect */
        m->knows_coordinator = false;
    } else if (m->is_leaving) {
        restart(m);
    } else if (e == KAFKA_NONE) {
        accept_assignment(m, &rs);
    } else {
        bool is_expected = e == KAFKA_UNKNOWN_MEMBER_ID || e == KAFKA_FENCED_MEMBER_EPOCH ||
                           e == KAFKA_FENCED_INSTANCE_ID;
        /* The coordinator accepts only the previous epoch, so lost responses can leave a member too far behind. */
        bool is_behind = e == KAFKA_FENCED_MEMBER_EPOCH && m->lost_response;

        SCENARIO_CHECK(is_expected && (!has_lease(m) || is_behind),
                       "member %d in epoch %d gets %s: %.*s", m->index, m->epoch,
                       kafka_error_info(e)->name, BYTES_ARG(rs.error_message));
        lose_membership(m);
    }
}

static void commit_answered(struct member *m, struct bytes body)
{
    struct offset_commit_response rs;

    ASSERT(offset_commit_response_read(&m->arena, body, COMMIT_VERSION, &rs) == OK);
    enum kafka_error e = rs.topics.at[0].partitions.at[0].error_code;
    const bool lacks_memory =
        e == KAFKA_INVALID_COMMIT_OFFSET_SIZE && m->app->options.may_lack_memory;

    SCENARIO_CHECK(e == KAFKA_NONE || kafka_error_info(e)->retriable || !has_lease(m) ||
                       lacks_memory,
                   "the commit of member %d in epoch %d gets %s", m->index, m->epoch,
                   kafka_error_info(e)->name);
}

static void find_answered(struct member *m, struct bytes body)
{
    struct find_coordinator_response rs;
    char host[sizeof(m->link.server.host)];

    ASSERT(find_coordinator_response_read(&m->arena, body, FIND_VERSION, &rs) == OK);
    if (rs.error_code != KAFKA_NONE) {
        kafka_link_drop(&m->link);
        return;
    }
    ASSERT(bytes_to_cstr(rs.host, host, sizeof(host)) == OK);
    kafka_link_go(&m->link, host);
    m->knows_coordinator = true;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    if (asked->api == API_STREAMS_GROUP_HEARTBEAT) {
        heartbeat_answered(context, body);
    } else if (asked->api == API_OFFSET_COMMIT) {
        commit_answered(context, body);
    } else {
        find_answered(context, body);
    }
}

static void connected(void *context)
{
    (void)context;
}

static void disconnected(void *context)
{
    struct member *m = context;

    m->lost_response = true;
    m->knows_coordinator = false;
}

/* ---- lifecycle ---- */

static void act(struct member *m)
{
    bool may_stop = !m->app->is_calm && m->epoch > 0;

    arena_reset(&m->arena);
    m->next_us = now_us(m) + sim_random_below(&m->random, PAUSE_US_MAX);
    if (sim_random_chance(&m->random, REVOKE_PPM)) {
        m->held = m->assigned;
    }
    if (!m->knows_coordinator) {
        send_find(m);
    } else if (m->is_leaving || (may_stop && sim_random_chance(&m->random, LEAVE_PPM))) {
        lose_membership(m);
        m->is_leaving = true;
        send_heartbeat(m, m->is_static ? LEAVE_STATIC : LEAVE);
    } else if (may_stop && sim_random_chance(&m->random, CRASH_PPM)) {
        restart(m);
    } else if (!m->app->is_calm && m->held.active != 0 &&
               sim_random_chance(&m->random, COMMIT_PPM)) {
        send_commit(m);
    } else {
        send_heartbeat(m, m->epoch);
    }
}

static bool step(void *context)
{
    struct member *m = context;

    kafka_link_poll(&m->link, STEP_US);
    if (m->link.connected && m->link.waiting_count == 0 && now_us(m) >= m->next_us) {
        act(m);
    }
    return !m->stopping;
}

struct streams_app *streams_app_new(const struct streams_app_options *o)
{
    struct streams_app *app = sim_alloc(sizeof(*app));
    struct sim_node *machine = sim_node_add(o->sim, "10.0.10.1");

    app->options = *o;
    if (o->user != NULL) {
        kafka_link_user_set(machine, o->user);
    }
    for (int i = 0; i < MEMBERS; i++) {
        struct member *m = &app->members[i];

        m->app = app;
        m->index = i;
        m->random = sim_random_of(o->seed, (uint64_t)i);
        m->is_static = sim_random_below(&m->random, 3) == 0;
        arena_init(&m->arena, MEMORY_BYTES);
        kafka_link_init(&m->link, sim_node_env(machine), "10.0.0.1", PORT);
        m->link.server_count = o->server_count;
        m->link.up = connected;
        m->link.down = disconnected;
        m->link.answer = answer;
        m->link.context = m;
        ASSERT(env_thread_start(m->link.env, "streams", step, m, &m->thread) == OK);
    }
    return app;
}

void streams_app_calm(struct streams_app *app)
{
    app->is_calm = true;
}

void streams_app_free(struct streams_app *app)
{
    for (int i = 0; i < MEMBERS; i++) {
        struct member *m = &app->members[i];

        m->stopping = true;
        env_wake(m->link.env, m->link.poller);
        env_thread_join(m->link.env, m->thread);
        kafka_link_deinit(&m->link);
        arena_deinit(&m->arena);
    }
    sim_release(app);
}

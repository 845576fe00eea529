/* tests/bench/streams_load.c: the members of one large streams group, each with a connection to a single broker.
 *
 *     weir_streams_load HOST:PORT GROUP SOURCE CHANGELOG [hurry]
 *
 * Both topics must have PARTITIONS partitions. All subtopologies read the source, and every second one is stateful. Members apply an
 * assignment at once and confirm it in an extra heartbeat. With `hurry` they ignore the broker's heartbeat interval, to warm it up.
 *
 * There are two windows, printed as in load_window.h. In the first all members join. In the second one member leaves, and returns with
 * a new id once the others have its tasks. A window ends when all members have one epoch and every task has one owner.
 */
#include "base/mem.h"
#include "schema/find_coordinator.h"
#include "schema/streams_group_heartbeat.h"
#include "tests/bench/load_link.h"

#include <stdio.h>
#include <time.h>

enum {
    MEMBERS = 1000,
    THREADS = 4, /* members per process */
    SUBTOPOLOGIES = 100,
    PARTITIONS = 100,
    TASKS = SUBTOPOLOGIES * PARTITIONS,
    RESTARTED = 123,
    FIND_VERSION = 3,
    HEARTBEAT_VERSION = 0,
    LEAVE = -1,
    REBALANCE_TIMEOUT_MS = 300000,
    SOON_US = 100 * 1000,
    HURRY_US = 500 * 1000,
    TICK_US = 5000,
    PATIENCE_US = 90 * 1000 * 1000,
};

enum phase { FINDING, ABSENT, RUNNING, LEAVING };

struct member {
    enum phase phase;
    int incarnation;
    int32_t epoch, task_count;
    bool is_settled; /* the member's last response had no status and no new tasks */
};

struct task {
    /* first_owner is the owner at the end of the first window. */
    const struct member *owner, *first_owner;
    bool has_moved;
};

struct run {
    struct load load;
    struct bytes group, source, changelog;
    struct env_endpoint broker;
    bool hurries;
    struct streams_group_heartbeat_request_topology topology;
    struct streams_group_heartbeat_request_subtopology subtopologies[SUBTOPOLOGIES];
    struct streams_group_heartbeat_request_topic_info store;
    char ids[SUBTOPOLOGIES][4];
    struct member members[MEMBERS];
    struct task tasks[TASKS];
};

static struct run *run_of(struct load *l)
{
    return CONTAINER_OF(l, struct run, load);
}

static void topology_init(struct run *r)
{
    r->store.name = r->changelog;
    r->topology.subtopologies.at = r->subtopologies;
    r->topology.subtopologies.len = SUBTOPOLOGIES;
    for (int i = 0; i < SUBTOPOLOGIES; i++) {
        (void)snprintf(r->ids[i], sizeof(r->ids[i]), "%u", (unsigned)i % SUBTOPOLOGIES);
        r->subtopologies[i] = (struct streams_group_heartbeat_request_subtopology){
            .subtopology_id = bytes_of(r->ids[i]),
            .source_topics = {&r->source, 1},
            .state_changelog_topics = {&r->store, i % 2}};
    }
}

/* ---- requests ---- */

static void release_tasks(struct run *r, struct member *m)
{
    for (int i = 0; i < TASKS && m->task_count > 0; i++) {
        if (r->tasks[i].owner == m) {
            r->tasks[i].owner = NULL;
            m->task_count--;
        }
    }
}

/* `owned` is NULL if the member's tasks have not changed. */
static void send_heartbeat(struct load_link *l,
                           const struct streams_group_heartbeat_response_task_ids *owned)
{
    struct run *r = run_of(l->load);
    struct member *m = &r->members[l->index];
    struct arena *a = &r->load.arena;
    struct streams_group_heartbeat_request in;

    streams_group_heartbeat_request_init(&in);
    in.group_id = r->group;
    in.member_id = arena_format(a, "member-%010d-%04d", l->index, m->incarnation);
    in.member_epoch = m->phase == LEAVING ? LEAVE : m->epoch;
    if (in.member_epoch == LEAVE) {
        release_tasks(r, m);
    } else if (in.member_epoch == 0) {
        in.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
        in.process_id = arena_format(a, "process-%d", l->index / THREADS);
        in.topology = &r->topology;
        in.active_tasks.len = in.standby_tasks.len = in.warmup_tasks.len = 0;
    } else if (owned != NULL) {
        in.active_tasks = streams_group_heartbeat_request_task_ids_new(a, owned->len);
        in.standby_tasks.len = in.warmup_tasks.len = 0;
        for (int32_t i = 0; i < in.active_tasks.len; i++) {
            in.active_tasks.at[i].subtopology_id = owned->at[i].subtopology_id;
            in.active_tasks.at[i].partitions = owned->at[i].partitions;
        }
    }
    load_send(l, API_STREAMS_GROUP_HEARTBEAT, HEARTBEAT_VERSION, &in);
}

static void due(struct load_link *l)
{
    const struct run *r = run_of(l->load);
    struct find_coordinator_request in;

    if (r->members[l->index].phase != FINDING) {
        send_heartbeat(l, NULL);
        return;
    }
    find_coordinator_request_init(&in);
    in.key = r->group;
    load_send(l, API_FIND_COORDINATOR, FIND_VERSION, &in);
}

/* ---- responses ---- */

static void take_tasks(struct run *r, struct member *m,
                       const struct streams_group_heartbeat_response_task_id *id)
{
    int64_t subtopology;

    for (int32_t i = 0; i < id->partitions.len; i++) {
        int32_t partition = id->partitions.at[i];

        if (bytes_to_i64(id->subtopology_id, &subtopology) != OK || subtopology < 0 ||
            subtopology >= SUBTOPOLOGIES || partition < 0 || partition >= PARTITIONS) {
            load_fail("an unknown task was assigned");
        }
        struct task *task = &r->tasks[subtopology * PARTITIONS + partition];
        if (task->owner != NULL) {
            load_fail("task %" PRId64 "_%d has two owners", subtopology, partition);
        }
        task->owner = m;
        task->has_moved |= task->first_owner != NULL && task->first_owner != m;
        m->task_count++;
    }
}

static void heartbeat_answered(struct load_link *l,
                               const struct streams_group_heartbeat_response *out)
{
    struct run *r = run_of(l->load);
    struct member *m = &r->members[l->index];

    if (out->member_epoch == LEAVE) {
        *m = (struct member){.phase = ABSENT, .incarnation = m->incarnation + 1};
        return;
    }
    m->epoch = out->member_epoch;
    m->is_settled = out->active_tasks.len < 0 && out->status.len <= 0;
    if (out->active_tasks.len < 0) {
        l->wake_us = r->load.now_us + (r->hurries || m->phase == LEAVING
                                           ? HURRY_US
                                           : (uint64_t)out->heartbeat_interval_ms * US_PER_MS);
        return;
    }
    release_tasks(r, m);
    for (int32_t i = 0; i < out->active_tasks.len; i++) {
        take_tasks(r, m, &out->active_tasks.at[i]);
    }
    send_heartbeat(l, &out->active_tasks);
}

/* Connects one member at a time, because a thousand connections at once overflow Kafka's listen queue. */
static void connect_next(struct run *r)
{
    if (r->load.count < MEMBERS) {
        (void)load_connect(&r->load, &r->broker, NULL);
    }
}

static void answer(struct load_link *l, int16_t api, const void *response)
{
    const struct find_coordinator_response *found = response;
    const struct streams_group_heartbeat_response *beat = response;
    struct member *m = &run_of(l->load)->members[l->index];
    enum kafka_error error = api == API_FIND_COORDINATOR ? found->error_code : beat->error_code;

    l->wake_us = 0;
    if (error != KAFKA_NONE) {
        if (m->epoch != 0 || !kafka_error_info(error)->retriable) {
            load_fail("member %d got %s", l->index, kafka_error_info(error)->name);
        }
        l->wake_us = l->load->now_us + SOON_US;
    } else if (api == API_FIND_COORDINATOR) {
        m->phase = ABSENT;
        connect_next(run_of(l->load));
    } else {
        heartbeat_answered(l, beat);
    }
}

/* ---- phases ---- */

static bool is_stable(const struct run *r)
{
    int32_t tasks = 0;

    for (const struct member *m = r->members; m < r->members + MEMBERS; m++) {
        if (m->phase != ABSENT &&
            (m->phase != RUNNING || !m->is_settled || m->epoch != r->members[0].epoch)) {
            return false;
        }
        tasks += m->task_count;
    }
    return tasks == TASKS || r->members[0].phase == ABSENT;
}

static uint64_t tick(struct load *l)
{
    l->stop = is_stable(run_of(l));
    return l->stop ? 0 : TICK_US;
}

static void settle(struct run *r)
{
    if (!load_run(&r->load, env_now_us(r->load.env) + PATIENCE_US)) {
        load_fail("the group did not become stable");
    }
}

static void change(struct run *r, int first, int count, enum phase phase)
{
    for (int i = first; i < first + count; i++) {
        r->members[i].phase = phase;
        r->load.links[i].wake_us = 1;
    }
    settle(r);
}

/* The caller reads the broker's counters when it sees an edge of a window. That must not overlap with a burst of requests. */
static void flush_and_pause(void)
{
    (void)fflush(stdout);
    (void)nanosleep(&(struct timespec){.tv_nsec = SOON_US * 1000L}, NULL);
}

static uint64_t window_begin(const struct run *r)
{
    printf("begin\n");
    flush_and_pause();
    return env_now_us(r->load.env);
}

static void window_end(struct run *r, uint64_t begin_us)
{
    int others_moved = 0;

    for (struct task *t = r->tasks; t < r->tasks + TASKS; t++) {
        others_moved += t->has_moved && t->first_owner != &r->members[RESTARTED];
        t->first_owner = t->owner;
    }
    printf("end\n{\"seconds\": %.3f, \"others_moved\": %d}\n",
           (double)(r->load.now_us - begin_us) / US_PER_S, others_moved);
    flush_and_pause();
}

int main(int argc, char **argv)
{
    if (argc != 5 && (argc != 6 || strcmp(argv[5], "hurry") != 0)) {
        load_fail("usage: HOST:PORT GROUP SOURCE CHANGELOG [hurry]");
    }
    struct run *r = load_alloc(1, sizeof(*r));

    r->group = bytes_of(argv[2]);
    r->source = bytes_of(argv[3]);
    r->changelog = bytes_of(argv[4]);
    r->hurries = argc == 6;
    r->load = (struct load){.up = due, .due = due, .answer = answer, .tick = tick};
    topology_init(r);
    r->broker = load_endpoint(bytes_of(argv[1]));
    load_init(&r->load, MEMBERS);
    connect_next(r);
    settle(r);

    uint64_t begin_us = window_begin(r);
    change(r, 0, MEMBERS, RUNNING);
    window_end(r, begin_us);

    begin_us = window_begin(r);
    change(r, RESTARTED, 1, LEAVING);
    change(r, RESTARTED, 1, RUNNING);
    window_end(r, begin_us);

    change(r, 0, MEMBERS, LEAVING);
    load_close(&r->load);
    mem_free(r);
    return 0;
}

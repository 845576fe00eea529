/* tests/groups/streams_model_test.c: streams members that join, leave, crash and lose responses at random, while the coordinator restarts
 * and its log is compacted. No task may be active in two members or present twice in one process, and the owner of a task can always
 * commit. When the faults stop, every task must have its owner and its standby copies.
 */
#include "tests/groups/offsets_rig.h"
#include "tests/groups/streams_rig.h"

#include <stdio.h>

enum {
    CLIENTS = 6,
    PROCESSES = 3,
    STEPS = 300,
    RUNS = 12,
    SETTLE_ROUNDS = 12,
    TASKS = 8,
    STATEFUL = 0x0f,
    ALL = 0xff,
};

static const char task_names[] = "0123abcd";
static const char *const process_names[PROCESSES] = {"p", "q", "r"};
static const char *const instance_names[CLIENTS] = {"i0", NULL, NULL, "i3", NULL, NULL};

struct tasks {
    uint32_t active, standby; /* a bit for each of task_names */
};

/* A simulated member. Like Kafka's client, it applies an assignment some time after it arrives, and reports its
 * tasks only after a change or an error. */
struct client {
    char id[16];
    const char *process, *instance;
    int32_t epoch;
    struct tasks runs, assigned;
    bool joined, must_report;
};

struct world {
    struct fake_host *h;
    struct client clients[CLIENTS];
    uint32_t ids_used;
    int standbys;
};

static struct tasks tasks_of(struct bytes text)
{
    struct tasks tasks = {0};
    uint32_t *role = &tasks.active;

    for (size_t i = 0; i < text.len; i++) {
        const char *name = strchr(task_names, text.at[i]);

        if (name == NULL) {
            role = &tasks.standby;
        } else {
            *role |= 1U << (name - task_names);
        }
    }
    return tasks;
}

static const char *text_of(struct world *w, struct tasks tasks)
{
    char *text = arena_alloc(w->h->arena, 2 * TASKS + 2);
    size_t len = 0;

    for (int i = 0; i < 2 * TASKS; i++) {
        if (i == TASKS) {
            text[len++] = '/';
        }
        if (((i < TASKS ? tasks.active : tasks.standby) >> (i % TASKS) & 1U) != 0) {
            text[len++] = task_names[i % TASKS];
        }
    }
    return text;
}

static void check_no_task_is_shared(const struct world *w)
{
    uint32_t active = 0, in_process[PROCESSES] = {0};

    for (int i = 0; i < CLIENTS; i++) {
        struct tasks runs = w->clients[i].runs;

        CHECK_EQ(active & runs.active, 0);
        CHECK_EQ(runs.active & runs.standby, 0);
        CHECK_EQ(in_process[i % PROCESSES] & (runs.active | runs.standby), 0);
        active |= runs.active;
        in_process[i % PROCESSES] |= runs.active | runs.standby;
    }
}

static void take_response(struct world *w, struct client *c,
                          const struct streams_group_heartbeat_response *r)
{
    c->epoch = r->member_epoch;
    if (r->active_tasks.len >= 0) {
        c->assigned = tasks_of(streams_tasks_text(w->h, r));
    }
}

static void stop(struct client *c)
{
    c->runs = c->assigned = (struct tasks){0};
    c->joined = false;
}

static void join(struct world *w, struct client *c)
{
    (void)snprintf(c->id, sizeof(c->id), "m%" PRIu32, w->ids_used++);
    const struct streams_group_heartbeat_response *r = STREAMS_BEAT(
        w->h, .member = c->id, .instance = c->instance, .process = c->process, .two = true);

    CHECK_EQ(r->error_code, KAFKA_NONE);
    c->joined = true;
    c->must_report = false;
    take_response(w, c, r);
}

static void apply_assignment(struct client *c)
{
    c->must_report |=
        c->runs.active != c->assigned.active || c->runs.standby != c->assigned.standby;
    c->runs = c->assigned;
}

static void leave(struct world *w, struct client *c, int32_t epoch)
{
    stop(c);
    CHECK_EQ(
        STREAMS_BEAT(w->h, .member = c->id, .instance = c->instance, .epoch = epoch)->error_code,
        KAFKA_NONE);
}

static void beat(struct world *w, struct client *c, bool loses_response)
{
    apply_assignment(c);
    check_no_task_is_shared(w);
    const struct streams_group_heartbeat_response *r =
        STREAMS_BEAT(w->h, .member = c->id, .instance = c->instance, .epoch = c->epoch,
                     .owned = c->must_report ? text_of(w, c->runs) : NULL);

    c->must_report = loses_response;
    if (loses_response) {
        return;
    }
    if (r->error_code == KAFKA_NONE) {
        take_response(w, c, r);
        return;
    }
    /* Only a client that has missed a response may be fenced. */
    CHECK_EQ(r->error_code, KAFKA_FENCED_MEMBER_EPOCH);
    leave(w, c, -1);
}

static void commit_all(struct world *w, const struct client *c)
{
    for (int i = 0; i < TASKS; i++) {
        if ((c->runs.active >> i & 1U) != 0) {
            CHECK_EQ(rig_commit(w->h, COMMIT(.group = "g", .topic = i < 4 ? "t" : "mid",
                                             .partition = i % 4, .member = c->id,
                                             .generation = c->epoch)),
                     KAFKA_NONE);
        }
    }
}

/* The sessions of crashed clients expire, while the others keep sending heartbeats. */
static void let_sessions_expire(struct world *w)
{
    for (int ms = 0; ms <= STREAMS_SESSION_MS; ms += STREAMS_REBALANCE_MS / 3) {
        for (int i = 0; i < CLIENTS; i++) {
            if (w->clients[i].joined) {
                beat(w, &w->clients[i], false);
            }
        }
        fake_wait(w->h, STREAMS_REBALANCE_MS / 3);
    }
}

static void restart(struct world *w)
{
    struct bytes before = streams_shown(w->h);
    uint64_t how = test_random_below(COMPACTION_COUNT + 1);

    if (how == COMPACTION_COUNT) {
        fake_restart(w->h);
    } else {
        streams_compact(w->h, (enum compaction)how);
    }
    CHECK_BYTES_EQ(streams_shown(w->h), before);
}

static void set_standbys(struct world *w)
{
    static const char *const counts[] = {"0", "1", "2"};

    w->standbys = (int)test_random_below(COUNT_OF(counts));
    fake_group_set(w->h, "g", "streams.num.standby.replicas", counts[w->standbys]);
}

static void step(struct world *w)
{
    struct client *c = &w->clients[test_random_below(CLIENTS)];
    uint64_t what = test_random_below(40);

    if (!c->joined) {
        join(w, c);
    } else if (what < 2) {
        leave(w, c, c->instance != NULL && what == 0 ? -2 : -1);
    } else if (what == 2) {
        stop(c);
    } else if (what == 3) {
        let_sessions_expire(w);
    } else if (what == 4) {
        set_standbys(w);
    } else if (what < 7) {
        restart(w);
    } else if (what < 11) {
        commit_all(w, c);
    } else if (what < 14) {
        apply_assignment(c);
    } else {
        beat(w, c, what < 18);
    }
}

static void check_all_tasks_run_in_the_end(struct world *w)
{
    uint32_t active = 0;
    int standbys = 0;

    let_sessions_expire(w);
    for (int i = 0; i < SETTLE_ROUNDS * CLIENTS; i++) {
        struct client *c = &w->clients[i % CLIENTS];

        if (c->joined) {
            beat(w, c, false);
        } else {
            join(w, c);
        }
    }
    for (int i = 0; i < CLIENTS; i++) {
        CHECK_EQ(w->clients[i].runs.standby & ~(uint32_t)STATEFUL, 0);
        active |= w->clients[i].runs.active;
        standbys += __builtin_popcount(w->clients[i].runs.standby);
    }
    CHECK_EQ(active, ALL);
    CHECK_EQ(standbys, 4 * w->standbys);
    CHECK_BYTES_EQ(streams_described(w->h)->group_state, BYTES("Stable"));
}

TEST(a_streams_task_never_has_two_owners_and_in_the_end_has_one)
{
    for (int run = 0; run < RUNS; run++) {
        struct arena memory;

        arena_init(&memory, SIZE_MAX);
        struct world w = {.h = streams_host(&memory)};
        for (int i = 0; i < CLIENTS; i++) {
            w.clients[i].process = process_names[i % PROCESSES];
            w.clients[i].instance = instance_names[i];
        }
        set_standbys(&w);
        for (int i = 0; i < STEPS; i++) {
            step(&w);
            check_no_task_is_shared(&w);
        }
        check_all_tasks_run_in_the_end(&w);
        fake_host_end(w.h);
        arena_deinit(&memory);
    }
}

/* tests/unit/remote_stage.h: a partition whose list of objects the test controls, for tests of remote reads.
 *
 * The stage takes the place of broker/tiering/: it uploads the leader's log to a simulated bucket, lists the objects through the
 * observer hooks, and moves the local start when the test says so.
 */
#pragma once

#include "broker/partition/remote_log.h"
#include "schema/list_offsets.h"
#include "schema/offset_for_leader_epoch.h"
#include "tests/sim/bucket.h"
#include "tests/sim/share_stage.h"

enum { KIB = 1 << 10, MIB = 1 << 20, REMOTE_OBJECTS_MAX = 1000, READ_COMMITTED = 1 };

enum {
    EARLIEST = -2,
    MAX_TIMESTAMP = -3,
    EARLIEST_LOCAL = -4,
    LATEST_TIERED = -5,
    PENDING_UPLOAD = -6
};

struct remote_stage {
    struct trio trio;
    struct bucket *bucket;
    struct bytes topic; /* the topic that remote_enter() uses; normally JOBS */
    struct partition_observer observer;
    struct remote_summary objects[REMOTE_OBJECTS_MAX];
    size_t object_count;
    int64_t start;
    bool is_unknown;
};

static inline const struct remote_stage *stage_of(const struct partition_observer *o)
{
    return CONTAINER_OF(o, const struct remote_stage, observer);
}

static inline bool stage_remote_log(const struct partition_observer *o, struct remote_log *out)
{
    const struct remote_stage *s = stage_of(o);

    *out = (struct remote_log){s->start, s->objects[s->object_count - 1].end_offset,
                               s->object_count, NULL};
    return !s->is_unknown;
}

static inline void stage_remote_summary(const struct partition_observer *o, size_t i,
                                        struct remote_summary *out)
{
    *out = stage_of(o)->objects[i];
}

static inline size_t stage_remote_key(const struct partition_observer *o, size_t i, char *key)
{
    return (size_t)snprintf(key, OBJECT_KEY_BYTES_MAX, "%" PRId64,
                            stage_of(o)->objects[i].base_offset);
}

static inline struct bytes remote_key(struct remote_stage *s, size_t i)
{
    return arena_format(s->trio.arena, "%" PRId64, s->objects[i].base_offset);
}

/* Acts as the partition's core on this node until trio_leave(p->core). */
static inline struct partition *remote_enter_at(struct remote_stage *s, int node)
{
    struct uuid id = stage_topic(&s->trio, s->topic)->id;
    int core = core_of_partition(s->trio.at[node].node, &id, 0);

    return partition_find(trio_enter(&s->trio, node, core), &id, 0);
}

static inline struct partition *remote_enter(struct remote_stage *s)
{
    return remote_enter_at(s, stage_leader(&s->trio));
}

static inline struct core *remote_core(struct remote_stage *s)
{
    struct core *c = remote_enter(s)->core;

    trio_leave(c);
    return c;
}

static inline const struct object_backend *remote_backend(struct trio *t)
{
    struct remote_stage *s = CONTAINER_OF(t, struct remote_stage, trio);

    s->bucket = s->bucket == NULL ? bucket_new(t->sim) : s->bucket;
    return bucket_backend(s->bucket);
}

static inline void remote_free(struct remote_stage *s)
{
    for (int id = 0; id < s->trio.count; id++) {
        if (s->trio.at[id].node != NULL) {
            trio_down(&s->trio, id);
        }
    }
    bucket_free(s->bucket);
    trio_free(&s->trio);
}

static inline struct remote_stage *remote_start(struct trio trio, const char *const *group)
{
    struct remote_stage *s = ARENA_NEW(trio.arena, struct remote_stage);

    s->trio = trio;
    s->topic = JOBS;
    s->trio.object_backend = remote_backend;
    stage_start(&s->trio, PAIRS("segment.bytes", "1048576"), group);
    return s;
}

static inline int64_t remote_end(struct remote_stage *s)
{
    struct partition *p = remote_enter(s);

    trio_leave(p->core);
    return plog_end(p->log);
}

/* Bypasses the checks of Produce, so that a test can write any transactions and timestamps. */
static inline void remote_append(struct remote_stage *s, struct bytes batch)
{
    struct plog_appended appended;
    enum err e = ERR_LIMIT;

    for (int tries = 0; e == ERR_LIMIT && tries < 1000; tries++) {
        struct partition *p = remote_enter(s);

        e = replica_append(&p->replica, batch, &appended);
        trio_leave(p->core);
        stage_run_ms(&s->trio, e == OK ? 0 : 10);
    }
    CHECK_OK(e);
}

/* Appends `count` batches of one record of `bytes` each. */
static inline void remote_fill(struct remote_stage *s, int count, size_t bytes)
{
    struct bytes batch = stage_build(&s->trio, (struct stage_batch){.value_bytes = bytes});

    for (int i = 0; i < count; i++) {
        remote_append(s, batch);
    }
    stage_run_ms(&s->trio, 2000);
}

static inline void stage_read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

static inline void remote_upload_one(struct remote_stage *s, int64_t from, int64_t end,
                                     size_t bytes)
{
    struct remote_writer w;
    struct buf aborted;

    remote_writer_init(&w, stage_topic(&s->trio, JOBS)->id, 0, from, bytes);
    while (!w.is_full && w.summary.end_offset < end) {
        struct partition *p = remote_enter(s);
        bool is_done = false;
        struct plog_read r = {.log = p->log,
                              .offset = w.summary.end_offset,
                              .offset_end = end,
                              .bytes_max = MIB,
                              .first_whole = true,
                              .done = stage_read_done,
                              .context = &is_done};

        is_done = plog_read_start(&r);
        trio_leave(p->core);
        CHECK(sim_run_until(s->trio.sim, trio_is_true, &is_done, TRIO_PATIENCE_US));
        CHECK_OK(r.err);
        for (int i = 0; i < r.range_count; i++) {
            CHECK_OK(remote_writer_add(&w, r.ranges[i].at));
        }
        remote_writer_skip_to(&w, r.next_offset);
        plog_read_release(&r);
    }
    struct partition *p = remote_enter(s);

    buf_init(&aborted, MIB);
    CHECK_OK(transactions_aborted(partition_transactions(p), from, w.summary.end_offset, &aborted));
    trio_leave(p->core);
    CHECK_OK(remote_writer_finish(&w, &aborted));
    CHECK(s->object_count < REMOTE_OBJECTS_MAX);
    s->objects[s->object_count++] = w.summary;
    bucket_write(s->bucket, remote_key(s, s->object_count - 1), buf_view(&w.bytes));
    buf_deinit(&aborted);
    remote_writer_deinit(&w);
}

static inline void remote_observe(struct partition *p, struct partition_observer *o)
{
    static const struct partition_hooks hooks = {.remote_log = stage_remote_log,
                                                 .remote_summary = stage_remote_summary,
                                                 .remote_key = stage_remote_key,
                                                 .knows = OBSERVER_KNOWS_REMOTE_LOG};

    partition_observe(p, o, &hooks);
    trio_leave(p->core);
}

/* Uploads the whole log in objects of at most `bytes`. The partition does not know of them yet. */
static inline void remote_upload(struct remote_stage *s, size_t bytes)
{
    for (int64_t from = 0, end = remote_end(s); from < end;) {
        remote_upload_one(s, from, end, bytes);
        from = s->objects[s->object_count - 1].end_offset;
    }
}

static inline void remote_move_local_start(struct remote_stage *s, int64_t offset)
{
    struct partition *p = remote_enter(s);
    uint64_t mark;

    CHECK_OK(replica_start_set(&p->replica, offset, &mark));
    trio_leave(p->core);
    stage_run_ms(&s->trio, 1000);
    CHECK_EQ(plog_start(p->log), offset);
}

/* Uploads the whole log, and deletes it locally. */
static inline void remote_move_all(struct remote_stage *s, size_t object_bytes)
{
    remote_upload(s, object_bytes);
    remote_observe(remote_enter(s), &s->observer);
    remote_move_local_start(s, remote_end(s));
}

static inline void remote_set_known(struct remote_stage *s, bool is_known)
{
    struct partition *p = remote_enter(s);

    s->is_unknown = !is_known;
    partition_remote_changed(p);
    trio_leave(p->core);
}

static inline void remote_fail_over(struct remote_stage *s)
{
    int leader = stage_leader(&s->trio);

    stage_run_ms(&s->trio, 1000);
    trio_down(&s->trio, leader);
    stage_run_ms(&s->trio, 5000);
    trio_up(&s->trio, leader);
    stage_run_ms(&s->trio, 5000);
}

/* ---- clients ---- */

/* Builds a fetch request with a consumer's default limits. */
static inline struct fetch_request remote_fetch_request(struct remote_stage *s, int64_t offset)
{
    struct fetch_request in = trio_fetch_request(&s->trio, stage_topic(&s->trio, JOBS)->id, offset);

    in.max_wait_ms = 500;
    in.min_bytes = 1;
    in.max_bytes = 50 * MIB;
    return in;
}

static inline struct fetch_response_partition remote_send(struct remote_stage *s, int node,
                                                          const struct fetch_request *in)
{
    struct fetch_response out;

    CHECK_OK(trio_call(&s->trio, node, node,
                       (struct broker_call){.api = API_FETCH, .in = in, .out = &out}));
    return out.responses.at[0].partitions.at[0];
}

static inline struct fetch_response_partition remote_fetch(struct remote_stage *s, int64_t offset)
{
    struct fetch_request in = remote_fetch_request(s, offset);

    return remote_send(s, stage_leader(&s->trio), &in);
}

static inline struct trio_call *remote_list_start(struct remote_stage *s, int64_t timestamp,
                                                  int32_t timeout_ms)
{
    struct list_offsets_request in;
    int node = stage_leader(&s->trio);

    list_offsets_request_init(&in);
    in.replica_id = -1;
    in.timeout_ms = timeout_ms;
    in.topics = list_offsets_request_topics_new(s->trio.arena, 1);
    in.topics.at[0].name = JOBS;
    in.topics.at[0].partitions = list_offsets_request_partitions_new(s->trio.arena, 1);
    in.topics.at[0].partitions.at[0].timestamp = timestamp;
    return trio_call_start(
        &s->trio, node, node,
        (struct broker_call){.api = API_LIST_OFFSETS,
                             .in = &in,
                             .out = ARENA_NEW(s->trio.arena, struct list_offsets_response)});
}

static inline struct list_offsets_response_partition remote_listed(struct remote_stage *s,
                                                                   struct trio_call *c)
{
    CHECK(sim_run_until(s->trio.sim, trio_is_true, &c->ended, TRIO_PATIENCE_US));
    CHECK_OK(c->err);
    return ((struct list_offsets_response *)c->call.out)->topics.at[0].partitions.at[0];
}

static inline struct list_offsets_response_partition remote_list(struct remote_stage *s,
                                                                 int64_t timestamp)
{
    return remote_listed(s, remote_list_start(s, timestamp, 0));
}

static inline struct offset_for_leader_epoch_response_partition
remote_epoch_end(struct remote_stage *s, int32_t epoch)
{
    struct offset_for_leader_epoch_request_partition partition = {.current_leader_epoch = -1,
                                                                  .leader_epoch = epoch};
    struct offset_for_leader_epoch_request_topic topic = {.topic = JOBS,
                                                          .partitions = {&partition, 1}};
    struct offset_for_leader_epoch_request in = {.replica_id = -1, .topics = {&topic, 1}};
    struct offset_for_leader_epoch_response out;
    int node = stage_leader(&s->trio);

    CHECK_OK(trio_call(
        &s->trio, node, node,
        (struct broker_call){.api = API_OFFSET_FOR_LEADER_EPOCH, .in = &in, .out = &out}));
    return out.topics.at[0].partitions.at[0];
}

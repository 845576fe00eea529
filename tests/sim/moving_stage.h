/* tests/sim/moving_stage.h: a test fixture: brokers with two extra disks, and a sole replica that moves between them. */
#pragma once

#include "broker/core/directories.h"
#include "tests/sim/script_log_dirs.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_mount.h"

#define SOLE     "sole"
#define THROTTLE "replica.alter.log.dirs.io.max.bytes.per.second"

enum { BROKERS_MAX = 3, SECOND_US = 1000 * 1000, PATIENCE_US = 90 * SECOND_US, VALUE_BYTES = 2000 };

static const char *const paths[] = {"/a", "/b"};
static const struct script_topic sole = {SOLE, 1, {0}, 1, {"segment.ms", "60000", NULL}};

struct moving {
    struct cluster_stage stage;
    struct script_client *client;
    struct sim_disk *disks[BROKERS_MAX][2];
    int64_t end;
};

static inline void starting(struct cluster_stage *s, int broker)
{
    struct moving *m = CONTAINER_OF(s, struct moving, stage);

    for (int i = 0; i < 2 && m->disks[broker][i] == NULL; i++) {
        m->disks[broker][i] = sim_mount_add(s->brokers[broker].machine, paths[i]);
    }
    cluster_stage_configure(s, broker, "log.dirs", "/data0,/a,/b");
}

static inline const struct partition *replica(const struct moving *m)
{
    const struct partition *p = script_replica(m->client, 0, SOLE, 0);

    SCENARIO_CHECK(p != NULL, "the replica is gone");
    return p;
}

/* The index in `paths`, or negative. */
static inline int place_of(const struct partition *p)
{
    return directory_of_log(p->core, p->log) - 1;
}

static inline const char *extra_file(const struct moving *m)
{
    char dir[ENV_PATH_BYTES];

    plog_dir(replica(m)->log, dir);
    return (const char *)arena_format(script_client_arena(m->client), "%s/extra%c", dir, 0).at;
}

static inline void append(struct moving *m, bool may_be_offline)
{
    const struct script_ack ack =
        script_produce(m->client, 0, &(struct script_batch){SOLE, 0, -1, VALUE_BYTES, 1});

    SCENARIO_CHECK(ack.error == KAFKA_NONE ? ack.offset == m->end
                                           : may_be_offline && plog_is_offline(replica(m)->log),
                   "error %d at offset %" PRId64 " of %" PRId64, ack.error, ack.offset, m->end);
    m->end += ack.error == KAFKA_NONE;
}

static inline bool is_over(void *stage)
{
    const struct cluster_broker *b = ((const struct cluster_stage *)stage)->brokers;

    return !sim_node_up(b->machine) || node_moves_are_over(b->node);
}

static inline void wait_for_moves(struct moving *m)
{
    SCENARIO_CHECK(cluster_stage_wait(&m->stage, is_over, PATIENCE_US), "a move does not end");
}

static inline void begin(struct moving *m, struct scenario_run *run, const char *const *settings)
{
    *m = (struct moving){
        .stage = {.run = run, .count = 1, .settings = settings, .starting = starting}};
    m->client = script_client_begin(&m->stage);
    cluster_stage_check(&m->stage);
    SCENARIO_CHECK(script_try_move(m->client, 0, &sole, "/a") == KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                   "wrong answer");
    script_create(m->client, &sole);
    SCENARIO_CHECK(place_of(replica(m)) == 0, "the wish was ignored");
    append(m, false);
    (void)script_try_move(m->client, 0, &sole, "/b"); /* which also makes its folder durable */
    wait_for_moves(m);
    sim_disk_put(m->disks[0][1], extra_file(m), BYTES("extra"));
}

/* Cuts the power, unless the process has died. `missing` is a disk, or -1. */
static inline void restart(struct moving *m, int missing)
{
    struct sim_node *machine = m->stage.brokers[0].machine;

    if (m->stage.brokers[0].node != NULL) {
        if (sim_node_up(machine)) {
            sim_node_power_off(machine);
        }
        cluster_stage_down(&m->stage, 0);
    }
    for (int i = 0; i < 2; i++) {
        sim_disk_faults_clear(m->disks[0][i]);
        sim_mount_set(machine, m->disks[0][i], i != missing);
    }
    (void)sim_node_restart(machine);
    SCENARIO_CHECK(cluster_stage_up(&m->stage, 0), "no startup");
    script_sleep(m->client, SECOND_US);
    (void)script_try_move(m->client, 0, &sole, "/nowhere"); /* ends the old connection */
}

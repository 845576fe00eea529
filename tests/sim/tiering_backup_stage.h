/* tests/sim/tiering_backup_stage.h: adds heartbeats, backups and idempotent producers to tiering_stage.h. */
#pragma once

#include "schema/init_producer_id.h"
#include "tests/sim/command.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/tiering_stage.h"

#define ORIGINAL " -b 10.0.0.1"

static inline struct stage *begin_with_heartbeats(struct scenario_run *run, int count)
{
    struct stage *s = begin(
        run, count, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, count, {TIERED_FOR_EVER}});

    for (int i = 0; i < count; i++) {
        power_off(s, i);
        sim_disk_attach(sim_node_disk(s->cluster.brokers[i].machine));
        cluster_stage_configure(&s->cluster, i, "weir.remote.heartbeat.interval.ms", "4000");
        power_on(s, i);
    }
    archive(s, 3);
    return s;
}

static inline struct sim_disk *disk_of(const struct stage *s, int broker)
{
    return sim_node_disk(s->cluster.brokers[broker].machine);
}

/* The last batch is only on the disks, and its object will also have later records. */
static inline void back_up(struct stage *s)
{
    set_down(s, true);
    write_batches(s, 1);
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", disk_of(s, i), "/backup");
    }
    write_batches(s, 1);
    set_down(s, false);
}

static inline void put_back(struct stage *s)
{
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
    }
    promises_free(s->cluster.promises);
    s->cluster.promises = promises_new();
    for (int i = 0; i < s->cluster.count; i++) {
        sim_disk_copy(disk_of(s, i), "/backup", disk_of(s, i), "/data0");
        power_on(s, i);
    }
}

static inline struct command terminal(const struct stage *s)
{
    return (struct command){.machine = sim_node_add(s->sim, "10.0.6.1"),
                            .arena = s->cluster.run->arena};
}

static inline bool has_moved(void *stage)
{
    const struct stage *s = stage;
    const struct partition *p = tiered_leader(&s->model, 0);

    return p != NULL && plog_end(p->log) >= acked_end(s);
}

/* Sends the first batch of an idempotent producer, and returns its offset. */
static inline int64_t send_as(struct stage *s, int64_t producer_id)
{
    const struct script_producer as = {.id = producer_id, .topic = TIERED_TOPIC};
    const struct batch_builder_record records[] = {{.value = BYTES("x")}, {.value = BYTES("y")}};
    struct script_ack ack;

    WAIT(s, (ack = script_try_produce_as(s->model.client, &as, records, 2)).error == KAFKA_NONE);
    return ack.offset;
}

static inline int64_t new_producer_id(struct stage *s)
{
    struct init_producer_id_request rq = {.producer_id = -1, .producer_epoch = -1};
    struct init_producer_id_response rs;

    WAIT(s, script_call(s->model.client, 0, API_INIT_PRODUCER_ID, &rq, &rs) &&
                rs.error_code == KAFKA_NONE);
    return rs.producer_id;
}

static inline void hold_level_4(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.feature.level.max", "4");
}

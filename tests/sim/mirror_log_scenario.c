/* tests/sim/mirror_log_scenario.c: the log of a mirror, without a link. The scenario plays the fetcher on every replica that believes
 * that it leads, with a metadata image that may lag.
 */
#include "broker/partition/mirror_access.h"
#include "broker/partition/mirror_log.h"
#include "storage/plog_raft.h"
#include "tests/sim/mirror_source.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_client.h"

#include <stdio.h>

enum {
    BROKERS = 3,
    BATCHES = 150,
    STEP_US_MAX = 60 * 1000,
    SETTLE_STEPS = 4000,
    SECOND_US = 1000 * 1000,
};

#define TOPIC "copy"
#define GENERATION \
    (INT64_C(1) << 40) /* above every image's version, so that the brokers leave the log alone */

struct mirror_world {
    struct cluster_stage stage;
    struct script_client *client;
    struct script_topic topic;
    struct mirror_source source;
    int available; /* batches that the source has so far */
    int64_t start; /* the source's log start offset */
    bool is_compacted, is_promoted;
    int64_t committed; /* the most that a leader has committed while it was copying */
};

static struct partition *replica_on(const struct mirror_world *w, int broker)
{
    return (struct partition *)(uintptr_t)script_replica(w->client, broker, TOPIC, 0);
}

static uint64_t draw(const struct mirror_world *w, uint64_t low, uint64_t high)
{
    return sim_random_range(w->stage.random, low, high);
}

static void copy_some(struct mirror_world *w, struct partition *p)
{
    int first = mirror_source_find(&w->source, plog_end(p->log));
    int end = first + (int)draw(w, 1, 12);
    struct bytes batches = mirror_source_bytes(&w->source, first, MIN(w->available, end));
    uint64_t mark;

    if (mirror_log_begin(p, GENERATION) != OK) {
        return;
    }
    bool is_copying = plog_mirror(p->log, NULL).mode == MIRROR_LOG_COPYING;
    int32_t epoch = plog_mirror_source_epoch(p->log);

    if (is_copying) {
        /* After a gap, the epoch may be that of the batch which follows it. */
        SCENARIO_CHECK(first == 0 ? epoch == MIRROR_EPOCH_NOTHING_COPIED
                                  : epoch == w->source.batches[first - 1].header.leader_epoch ||
                                        (plog_end(p->log) > mirror_source_end(&w->source, first) &&
                                         epoch == w->source.batches[first].header.leader_epoch),
                       "source epoch %d before batch %d", epoch, first);
        w->committed = MAX(w->committed, replica_promised(&p->replica));
    }
    enum err e = mirror_log_append(p, &batches);

    SCENARIO_CHECK((e == ERR_USAGE) == !is_copying, "appending: %s: %s", err_name(e), err_crumb());
    if (w->start > plog_start(p->log) && w->start <= replica_promised(&p->replica)) {
        (void)replica_start_set(&p->replica, w->start, &mark);
    }
}

static void step(struct mirror_world *w)
{
    for (int i = 0; i < BROKERS; i++) {
        struct partition *p = replica_on(w, i);

        if (p == NULL || !p->replica.role.serving) {
            continue;
        }
        scenario_core_enter(p->core);
        if (w->is_promoted && draw(w, 0, 1) == 0) {
            (void)mirror_log_end(p, GENERATION);
        } else {
            copy_some(w, p);
        }
        scenario_core_leave(p->core);
    }
    sim_run_for(w->stage.run->sim, draw(w, 0, STEP_US_MAX));
}

static bool has_converged(const struct mirror_world *w, enum mirror_mode mode)
{
    int leader = script_serving(w->client, TOPIC, 0);
    uint64_t last = leader < 0 ? 0 : plog_bound_last(replica_on(w, leader)->log).index;

    for (int32_t i = 0; leader >= 0 && i < w->topic.replicas; i++) {
        const struct partition *p = replica_on(w, w->topic.brokers[i]);

        if (p == NULL || plog_mirror(p->log, NULL).mode != mode ||
            plog_durable_index(p->log) != last || !replica_has_committed(&p->replica, last)) {
            return false;
        }
    }
    return leader >= 0;
}

static void settle(struct mirror_world *w, enum mirror_mode mode)
{
    for (int i = 0, calm = 0; calm < 20; i++) {
        SCENARIO_CHECK(i < SETTLE_STEPS, "the replicas do not reach mode %d", (int)mode);
        step(w);
        calm = has_converged(w, mode) ? calm + 1 : 0;
    }
}

/* A restart has broken the client's connections, so it makes new ones. */
static struct script_ack produce(struct mirror_world *w)
{
    struct script_ack ack = {.error = KAFKA_NETWORK_EXCEPTION};

    for (int i = 0; i < BROKERS && ack.error == KAFKA_NETWORK_EXCEPTION; i++) {
        ack = script_produce(w->client, script_leader(w->client, TOPIC, 0),
                             &(struct script_batch){TOPIC, 0, -1, 10, 1});
    }
    return ack;
}

static void begin(struct mirror_world *w)
{
    static const char *const settings[] = {"log.retention.check.interval.ms", "500",
                                           "log.cleaner.backoff.ms", "200", NULL};

    w->stage.settings = settings;
    w->client = script_client_begin(&w->stage);
    cluster_stage_check(&w->stage);
    w->topic = (struct script_topic){
        TOPIC,
        1,
        {0, 1, 2},
        draw(w, 0, 2) == 0 ? 1 : BROKERS,
        {"segment.bytes", "1048576", "segment.ms", "1000", "file.delete.delay.ms", "0",
         "cleanup.policy", w->is_compacted ? "compact" : "delete", "min.cleanable.dirty.ratio",
         "0.01", "delete.retention.ms", "0", NULL}};
    script_create(w->client, &w->topic);
    w->source = mirror_source_make(w->stage.run, BATCHES);
    w->source.is_compacted = w->is_compacted;
}

static void check_promoted(struct mirror_world *w)
{
    const int64_t ended_at = plog_mirror(replica_on(w, w->topic.brokers[0])->log, NULL).offset;

    SCENARIO_CHECK(ended_at >= w->committed, "committed records are lost");
    for (int32_t i = 0; i < w->topic.replicas; i++) {
        const struct partition *p = replica_on(w, w->topic.brokers[i]);

        SCENARIO_CHECK(plog_mirror(p->log, NULL).offset == ended_at, "the replicas disagree");
        SCENARIO_CHECK(plog_end(p->log) - ended_at < MIRROR_SOURCE_PRODUCERS,
                       "more than markers follow the end");
        SCENARIO_CHECK(transactions_oldest(partition_transactions(p)) < 0, "a transaction is open");
        SCENARIO_CHECK(producers_count(plog_producers(p->log)) == 0,
                       "the source's producers are remembered");
        mirror_source_check(&w->source, w->stage.run, p, ended_at);
    }
}

SCENARIO(mirror_log_keeps_offsets_and_ends_once, 0)
{
    struct mirror_world w = {.stage = {.run = run, .count = BROKERS},
                             .is_compacted = run->seed % 2 == 0};

    begin(&w);
    struct nemesis *nemesis = cluster_stage_nemesis(&w.stage, SECOND_US, SECOND_US);
    int promote_at = (int)draw(&w, 0, 2 * (uint64_t)BATCHES);

    for (int i = 0; i < 2 * BATCHES; i++) {
        w.available = MIN(i, BATCHES);
        w.is_promoted = i >= promote_at;
        if (draw(&w, 0, 30) == 0) {
            w.start = MAX(w.start, mirror_source_end(&w.source, w.available / 2) - 1);
        }
        step(&w);
    }
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    w.is_promoted = true;
    settle(&w, MIRROR_LOG_PROMOTED);
    cluster_stage_blackout(&w.stage);
    settle(&w, MIRROR_LOG_PROMOTED);
    check_promoted(&w);
    /* The script's records have no keys. */
    SCENARIO_CHECK(w.is_compacted || produce(&w).error == KAFKA_NONE,
                   "the promoted partition refuses producers");
    script_client_end(w.client);
}

static void expire_all(struct mirror_world *w)
{
    struct partition *p = replica_on(w, script_leader(w->client, TOPIC, 0));

    w->start = plog_end(p->log);
    for (int i = 0; plog_bound_first(p->log).index < plog_bound_last(p->log).index - 2; i++) {
        SCENARIO_CHECK(i < SETTLE_STEPS, "the old segments stay");
        step(w);
    }
}

static void remove_checkpoint(struct cluster_stage *s, int broker, struct uuid topic_id)
{
    char path[ENV_PATH_BYTES], id[UUID_TEXT_BYTES + 1];

    uuid_text(topic_id, id);
    cluster_stage_stop(s, broker);
    struct env *env = sim_node_restart(s->brokers[broker].machine);

    (void)snprintf(path, sizeof(path), "/data0/topics/" TOPIC "/%s-0/checkpoint", id);
    SCENARIO_CHECK(env_unlink(env, path) == OK, "there is no %s", path);
    (void)cluster_stage_up(s, broker);
}

SCENARIO(mirror_log_outlives_its_segments_and_replicas, 0)
{
    struct mirror_world w = {.stage = {.run = run, .count = BROKERS}, .available = BATCHES};

    begin(&w);
    while (w.committed < mirror_source_end(&w.source, BATCHES)) {
        settle(&w, MIRROR_LOG_COPYING);
    }
    expire_all(&w);
    if (w.topic.replicas == 1) {
        remove_checkpoint(&w.stage, 0, script_topic_id(w.client, TOPIC));
        SCENARIO_CHECK(produce(&w).error == KAFKA_POLICY_VIOLATION,
                       "writable without its checkpoint");
        w.topic.replicas = BROKERS;
        script_reassign(w.client, &w.topic);
    } else {
        cluster_stage_empty(&w.stage, 2);
    }
    settle(&w, MIRROR_LOG_COPYING);
    SCENARIO_CHECK(produce(&w).error == KAFKA_POLICY_VIOLATION,
                   "a mirror takes a producer's batch");
    w.is_promoted = true;
    settle(&w, MIRROR_LOG_PROMOTED);
    check_promoted(&w);

    struct partition *p = replica_on(&w, script_leader(w.client, TOPIC, 0));
    scenario_core_enter(p->core);
    SCENARIO_CHECK(mirror_log_begin(p, GENERATION + 1) == OK &&
                       mirror_log_end(p, GENERATION) == OK && mirror_access(p) == MIRROR_READ_ONLY,
                   "an old image promotes a new mirror");
    scenario_core_leave(p->core);
    script_client_end(w.client);
}

SCENARIO(mirror_log_of_an_empty_partition_starts_at_any_offset, 0)
{
    struct mirror_world w = {.stage = {.run = run, .count = BROKERS}};
    enum err e = ERR_AGAIN;

    begin(&w);
    const int64_t offset = (int64_t)draw(&w, 1, UINT64_C(1) << draw(&w, 1, 44));

    for (int i = 0; e != OK; i++) {
        struct partition *p = replica_on(&w, script_leader(w.client, TOPIC, 0));

        SCENARIO_CHECK(i < SETTLE_STEPS, "the start does not move: %s", err_name(e));
        scenario_core_enter(p->core);
        e = partition_start_at(p, offset);
        scenario_core_leave(p->core);
        sim_run_for(run->sim, draw(&w, 0, STEP_US_MAX));
    }
    sim_run_for(run->sim, SECOND_US);
    cluster_stage_blackout(&w.stage);
    sim_run_for(run->sim, 5 * (uint64_t)SECOND_US);
    struct script_ack ack = produce(&w);

    SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset == offset,
                   "the first record has offset %" PRId64, ack.offset);
    for (int32_t i = 0; i < w.topic.replicas; i++) {
        SCENARIO_CHECK(plog_start(replica_on(&w, i)->log) == offset, "replica %d starts elsewhere",
                       i);
    }
    script_client_end(w.client);
}

static bool all_have_records(void *world)
{
    const struct mirror_world *w = world;

    return has_converged(w, MIRROR_LOG_NEVER) && plog_end(replica_on(w, BROKERS - 1)->log) > 0;
}

/* The snapshot for the new replicas begins before the log's first configuration entry. */
SCENARIO(unreplicated_log_without_its_first_segment_gets_replicas, 0)
{
    static const char *const settings[] = {"log.retention.check.interval.ms", "500", NULL};
    struct mirror_world w = {.stage = {.run = run, .count = BROKERS, .settings = settings},
                             .topic = {TOPIC, 1, {0, 1, 2}, 1, {"retention.ms", "1000", NULL}}};

    w.client = script_client_begin(&w.stage);
    script_create(w.client, &w.topic);
    SCENARIO_CHECK(produce(&w).error == KAFKA_NONE, "no record");
    sim_run_for(run->sim, 10 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(plog_bound_first(replica_on(&w, 0)->log).index > 0, "the first segment stays");
    w.topic.replicas = BROKERS;
    script_reassign(w.client, &w.topic);
    SCENARIO_CHECK(sim_run_until(run->sim, all_have_records, &w, 60 * (uint64_t)SECOND_US),
                   "the new replicas stay empty");
    script_client_end(w.client);
}

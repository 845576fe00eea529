/* tests/sim/skipped_range_scenario.c: replicas whose startup has skipped a corrupt range become leaders.
 *
 * The range has the only batch of an idempotent producer, and the markers of an aborted and of a committed transaction. No leader may
 * store a retry twice, show an aborted record or hold back the last stable offset, even if every replica is damaged somewhere.
 */
#include "storage/storage_internal.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_transactions.h"
#include "tests/sim/takeover_stage.h"

#include <stdio.h>

#define TOPIC "skipped"

enum {
    REPLICAS = 3,
    FIRST_ID = 1000, /* of the idempotent producers */
    AT_MAGIC = 16,
    AT_PRODUCER_ID = 43,
    FILE_BYTES_MAX = 1 << 20,
    STEP_US = 100 * 1000,
    SETTLE_US = 5 * US_PER_S,
    GIVEN_UP_US = 70 * US_PER_S,
    PATIENCE_STEPS = 450, /* less than a leader waits for a repair */
};

enum damage { MAGIC, PRODUCER_ID, ABORT_MARKER, DAMAGES };

struct skipping {
    struct cluster_stage stage;
    struct script_client *client;
    /* All replicas are damaged in the first segment; otherwise replica n is in segment n. */
    bool is_same_place;
    bool stops_intact; /* the last broker is left off */
    /* One for each segment. */
    struct script_producer producers[REPLICAS];
    int64_t offsets[REPLICAS];
    char dirs[REPLICAS][ENV_PATH_BYTES], paths[REPLICAS][ENV_PATH_BYTES];
};

static struct script_ack produce(struct skipping *k, const struct script_producer *as)
{
    const struct batch_builder_record record = {.value = BYTES("visible")};
    struct script_ack ack = script_try_produce_as(k->client, as, &record, 1);

    for (int i = 0; i < PATIENCE_STEPS && ack.error != KAFKA_NONE; i++) {
        script_sleep(k->client, STEP_US);
        ack = script_try_produce_as(k->client, as, &record, 1);
    }
    SCENARIO_CHECK(ack.error == KAFKA_NONE, "a batch is refused with error %d", ack.error);
    return ack;
}

static void write_segment(struct skipping *k, int n, struct script_producer *transactional)
{
    k->producers[n] = (struct script_producer){.id = FIRST_ID + n, .topic = TOPIC};
    k->offsets[n] = produce(k, &k->producers[n]).offset;
    for (int commits = 0; commits < 2; commits++) {
        script_add_and_write(k->client, transactional, bytes_of(commits ? "visible" : "aborted"));
        script_end_transaction(k->client, transactional, commits);
    }
    script_sleep(k->client, SETTLE_US);
    for (int i = 0; i < REPLICAS; i++) {
        const struct partition *p = script_replica(k->client, i, TOPIC, 0);

        if (n == (k->is_same_place ? 0 : i)) {
            plog_dir(p->log, k->dirs[i]);
            segment_path(k->dirs[i], &plog_last_segment(p->log)->name, ".log", k->paths[i]);
        }
        scenario_core_enter(p->core);
        ASSERT(plog_roll(p->log) == OK);
        scenario_core_leave(p->core);
    }
}

/* The broker is off. Without a checkpoint, its startup scans the whole log. The term and vote are in the journal. */
static void damage(struct skipping *k, int broker, enum damage kind)
{
    struct sim_node *machine = k->stage.brokers[broker].machine;
    struct sim_disk *disk = sim_node_disk(machine);
    char path[ENV_PATH_BYTES];
    struct buf content;
    struct batch b;

    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_peek(disk, k->paths[broker], &content) == OK);
    struct bytes rest = buf_view(&content);

    do {
        ASSERT(batch_next(&rest, &b) == OK);
    } while (batch_is_internal(&b.header) || batch_is_control(&b.header) != (kind == ABORT_MARKER));
    const uint64_t at =
        (uint64_t)(b.bytes.at - content.at) + (kind == MAGIC ? AT_MAGIC : AT_PRODUCER_ID);

    ASSERT(sim_disk_flip(disk, k->paths[broker], at, 3) &&
           sim_disk_flip(disk, k->paths[broker], at + 1, 3));
    buf_deinit(&content);
    (void)sim_node_restart(machine);
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", k->dirs[broker]);
    ASSERT(env_unlink(sim_node_env(machine), path) == OK &&
           env_sync_dir(sim_node_env(machine), k->dirs[broker]) == OK);
}

static void count_visible(void *count, const struct script_record *r)
{
    SCENARIO_CHECK(bytes_equal(r->value, BYTES("visible")), "offset %" PRId64 " was aborted",
                   r->offset);
    ++*(int *)count;
}

static void check_leader(struct skipping *k)
{
    int count = 0;
    struct script_reader r = {.topic = TOPIC, .take = count_visible, .context = &count};

    for (int n = 0; n < REPLICAS; n++) {
        SCENARIO_CHECK(produce(k, &k->producers[n]).offset == k->offsets[n],
                       "the retry of producer %d is stored twice", n);
    }
    script_read_committed(k->client, &r);
    SCENARIO_CHECK(count == 2 * REPLICAS + 1, "%d records are visible", count);
}

static void make_leader(struct skipping *k, int broker)
{
    for (int i = 0; script_leader(k->client, TOPIC, 0) != broker; i++) {
        const struct partition *from =
            script_replica(k->client, script_leader(k->client, TOPIC, 0), TOPIC, 0);
        const struct partition *to = script_replica(k->client, broker, TOPIC, 0);

        SCENARIO_CHECK(i < PATIENCE_STEPS, "broker %d does not become leader", broker);
        scenario_core_enter(from->core);
        raft_group_transfer_leadership(from->replica.group, to->replica.id);
        scenario_core_leave(from->core);
        script_sleep(k->client, US_PER_S);
    }
}

/* Writes the segments, and restarts the first `damaged` brokers with damage. */
static void begin(struct skipping *k, struct scenario_run *run, int damaged)
{
    static const char *const settings[] = {"auto.leader.rebalance.enable", "false", NULL};
    struct script_producer transactional = {.transactional_id = BYTES("t"), .topic = TOPIC};

    k->stage = (struct cluster_stage){.run = run, .count = REPLICAS, .settings = settings};
    k->client = script_client_begin(&k->stage);
    script_client_use_old_transactions(k->client);
    script_create(k->client,
                  &(struct script_topic){
                      .name = TOPIC, .partitions = 1, .brokers = {0, 1, 2}, .replicas = REPLICAS});
    script_init_producer(k->client, &transactional);
    for (int n = 0; n < REPLICAS; n++) {
        write_segment(k, n, &transactional);
    }
    (void)produce(k, &(struct script_producer){.id = FIRST_ID + REPLICAS, .topic = TOPIC});
    script_sleep(k->client, SETTLE_US);
    cluster_stage_blackout(&k->stage); /* empties the journals */
    script_sleep(k->client, SETTLE_US);
    if (k->stops_intact) {
        takeover_power_off(&k->stage, REPLICAS - 1);
    }
    for (int i = 0; i < damaged; i++) {
        takeover_power_off(&k->stage, i);
        damage(k, i, (enum damage)(run->seed % DAMAGES));
    }
    for (int i = 0; i < damaged; i++) {
        (void)cluster_stage_up(&k->stage, i);
    }
}

SCENARIO(a_replica_that_skipped_a_corrupt_range_leads_with_its_state, SIM_FEW_SEEDS)
{
    const int damaged = REPLICAS - (int)(run->seed / DAMAGES % REPLICAS);
    struct skipping k = {0};

    begin(&k, run, damaged);
    check_leader(&k);
    for (int i = 0; i < damaged; i++) {
        make_leader(&k, i);
        check_leader(&k);
    }
    script_client_end(k.client);
}

SCENARIO(a_skipped_range_that_no_replica_has_stops_producers_only_briefly, SIM_FEW_SEEDS)
{
    struct skipping k = {.is_same_place = true};

    begin(&k, run, REPLICAS);
    script_sleep(k.client, GIVEN_UP_US);
    SCENARIO_CHECK(produce(&k, &k.producers[1]).offset == k.offsets[1],
                   "a retry outside the damage is stored twice");
    int count = 0;
    int64_t stable;
    struct script_reader r = {
        .topic = TOPIC, .next = k.offsets[0] + 1, .take = count_visible, .context = &count};

    if (run->seed % DAMAGES == ABORT_MARKER) {
        SCENARIO_CHECK(script_try_fetch_committed(k.client, script_leader(k.client, TOPIC, 0), &r,
                                                  &stable) == KAFKA_STORAGE_ERROR,
                       "a transaction without a marker gets an outcome");
    }
    r.next = k.offsets[1];
    script_read_committed(k.client, &r);
    SCENARIO_CHECK(count == 2 * (REPLICAS - 1) + 1, "%d records are visible", count);
    script_client_end(k.client);
}

/* The replica that is down has the batch. After its repair, a retry that was accepted meanwhile would be a duplicate. */
SCENARIO(a_skipped_range_stops_producers_while_a_replica_is_down, SIM_FEW_SEEDS)
{
    const struct batch_builder_record record = {.value = BYTES("visible")};
    struct skipping k = {.is_same_place = true, .stops_intact = true};

    begin(&k, run, REPLICAS - 1);
    script_sleep(k.client, 2 * GIVEN_UP_US);
    SCENARIO_CHECK(script_try_produce_as(k.client, &k.producers[0], &record, 1).error != KAFKA_NONE,
                   "a retry is accepted without the producer's state");
    (void)sim_node_restart(k.stage.brokers[REPLICAS - 1].machine);
    (void)cluster_stage_up(&k.stage, REPLICAS - 1);
    check_leader(&k);
    script_client_end(k.client);
}

/* tests/sim/corrupt_sole_scenario.c: a sole replica starts with a corrupt batch in its active segment, and without its checkpoint.
 *
 * The seed decides whether the replica was never moved, was moved, or is the last of three. All of them must behave alike.
 */
#include "schema/offset_for_leader_epoch.h"
#include "storage/scrub.h"
#include "storage/storage_internal.h"
#include "tests/sim/command.h"
#include "tests/sim/script_transactions.h"
#include "tests/sim/takeover_stage.h"

#include <stdio.h>
#include <string.h>

#define TOPIC "sole"

enum {
    BROKERS = 3,
    AT_MAGIC = 16,
    AT_PRODUCER_ID = 43,
    FILE_BYTES_MAX = 1 << 20,
    SETTLE_US = 5 * US_PER_S,
};

/* The log's offsets. */
enum { FIRST, ABORTED, MARKER, SECOND, THIRD, END };
enum history { NEVER_MOVED, MOVED, REDUCED, HISTORIES };

struct sole {
    struct cluster_stage stage;
    struct script_client *client;
    struct script_producer producer;
    int32_t epoch;   /* the leader epoch of the records */
    bool keeps_vote; /* the broker loses power, so its journal has the term and vote */
};

static struct script_ack produce(struct sole *s)
{
    const struct batch_builder_record record = {.value = BYTES("visible")};
    struct script_ack ack = script_try_produce_as(s->client, &s->producer, &record, 1);

    if (ack.error == KAFKA_NETWORK_EXCEPTION) { /* the connection was from before a power cut */
        ack = script_try_produce_as(s->client, &s->producer, &record, 1);
    }
    s->producer.sequence += ack.error == KAFKA_NONE;
    return ack;
}

static void check_write(struct sole *s, int64_t offset)
{
    const struct script_ack ack = produce(s);

    SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset == offset,
                   "a write gets error %d and offset %" PRId64, ack.error, ack.offset);
}

static void begin(struct sole *s, struct scenario_run *run)
{
    const enum history history = (enum history)(run->seed % HISTORIES);
    struct script_producer transactional = {.transactional_id = BYTES("t"), .topic = TOPIC};

    *s = (struct sole){.stage = {.run = run, .count = BROKERS},
                       .producer = {.id = 1000, .topic = TOPIC}};
    s->client = script_client_begin(&s->stage);
    script_client_use_old_transactions(s->client);
    script_create(s->client, &(struct script_topic){.name = TOPIC,
                                                    .partitions = 1,
                                                    .brokers = {history == MOVED, 1, 2},
                                                    .replicas = history == REDUCED ? BROKERS : 1,
                                                    .settings = {"segment.bytes", "1048576",
                                                                 "segment.ms", "86400000"}});
    if (history != NEVER_MOVED) {
        script_reassign(s->client,
                        &(struct script_topic){.name = TOPIC, .partitions = 1, .replicas = 1});
    }
    script_sleep(s->client, 2 * SETTLE_US);
    script_init_producer(s->client, &transactional);
    check_write(s, FIRST);
    script_add_and_write(s->client, &transactional, BYTES("aborted"));
    script_end_transaction(s->client, &transactional, false);
    script_sleep(s->client, SETTLE_US);
    check_write(s, SECOND);
    check_write(s, THIRD);
    s->epoch = script_replica(s->client, 0, TOPIC, 0)->replica.role.epoch;
}

static void start(struct sole *s)
{
    (void)cluster_stage_up(&s->stage, 0);
    script_sleep(s->client, SETTLE_US);
}

/* Changes two bytes at `position` in the batch at `offset`. After a clean shutdown, no journal says where the log ends. */
static void restart_with_damage(struct sole *s, int64_t offset, uint64_t position)
{
    const struct plog *log = script_replica(s->client, 0, TOPIC, 0)->log;
    struct sim_node *machine = s->stage.brokers[0].machine;
    struct sim_disk *disk = sim_node_disk(machine);
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct buf content;
    struct batch b;

    plog_dir(log, dir);
    segment_path(dir, &plog_last_segment(log)->name, ".log", path);
    if (s->keeps_vote) {
        takeover_power_off(&s->stage, 0);
    } else {
        cluster_stage_stop(&s->stage, 0);
    }
    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_peek(disk, path, &content) == OK);
    struct bytes rest = buf_view(&content);

    do {
        ASSERT(batch_next(&rest, &b) == OK);
    } while (batch_is_internal(&b.header) || b.header.base_offset != offset);
    position += (uint64_t)(b.bytes.at - content.at);
    ASSERT(sim_disk_flip(disk, path, position, 3) && sim_disk_flip(disk, path, position + 1, 3));
    buf_deinit(&content);
    (void)sim_node_restart(machine);
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", dir);
    ASSERT(env_unlink(sim_node_env(machine), path) == OK &&
           env_sync_dir(sim_node_env(machine), dir) == OK);
    start(s);
}

static void check_visible(void *context, const struct script_record *r)
{
    (void)context;
    SCENARIO_CHECK(bytes_equal(r->value, BYTES("visible")), "offset %" PRId64 " was aborted",
                   r->offset);
}

/* Fetches with read_committed, and returns the next offset. */
static int64_t check_fetch(struct sole *s, int64_t offset, enum kafka_error expected)
{
    struct script_reader r = {.topic = TOPIC, .next = offset, .take = check_visible};
    int64_t stable;
    const enum kafka_error error = script_try_fetch_committed(s->client, 0, &r, &stable);

    SCENARIO_CHECK(error == expected, "a fetch at %" PRId64 " gets error %d", offset, error);
    return r.next;
}

SCENARIO(a_corrupt_sole_replica_awaits_no_repair, SIM_FEW_SEEDS)
{
    struct sole s;

    begin(&s, run);
    restart_with_damage(&s, SECOND, AT_PRODUCER_ID);
    SCENARIO_CHECK(check_fetch(&s, THIRD, KAFKA_NONE) == END, "read_committed has to wait");
    check_write(&s, END);
    script_client_end(s.client);
}

SCENARIO(a_corrupt_sole_replica_keeps_the_records_after_a_marker, SIM_FEW_SEEDS)
{
    struct sole s;

    begin(&s, run);
    restart_with_damage(&s, MARKER, AT_PRODUCER_ID);
    check_write(&s, END);
    struct script_reader r = {.topic = TOPIC, .next = SECOND, .take = check_visible};

    script_read_all(s.client, &r);
    SCENARIO_CHECK(r.next == END + 1, "the log ends at %" PRId64, r.next);
    script_client_end(s.client);
}

static bool is_corrupt(void *context)
{
    const struct sole *s = context;

    return plog_has_corruption(script_replica(s->client, 0, TOPIC, 0)->log);
}

SCENARIO(a_sole_replica_is_intact_again_after_a_read_error, SIM_FEW_SEEDS)
{
    struct sole s;

    begin(&s, run);
    struct sim_node *machine = s.stage.brokers[0].machine;

    cluster_stage_stop(&s.stage, 0);
    (void)sim_node_restart(machine);
    start(&s);
    (void)script_describe(s.client, 0, TOPIC, 0); /* connects again */
    sim_disk_fault_add(sim_node_disk(machine), &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                                        .path_part = "/" TOPIC "/",
                                                                        .nth = 1,
                                                                        .for_ever = true,
                                                                        .err = ERR_IO});
    SCENARIO_CHECK(sim_run_until(run->sim, is_corrupt, &s, TAKEOVER_PATIENCE_US),
                   "the scrubber does not report the read error");
    script_sleep(s.client, SETTLE_US);
    sim_disk_faults_clear(sim_node_disk(machine));
    script_sleep(s.client, 6ULL * SETTLE_US);
    SCENARIO_CHECK(!is_corrupt(&s), "the replica stays corrupt, although it can be read again");
    SCENARIO_CHECK(check_fetch(&s, FIRST, KAFKA_NONE) == END, "records are missing");
    check_write(&s, END);
    script_client_end(s.client);
}

/* Returns the end of the records' leader epoch, or -1 after an error. */
static int64_t epoch_end(struct sole *s)
{
    struct arena *arena = s->stage.run->arena;
    struct offset_for_leader_epoch_request rq;
    struct offset_for_leader_epoch_response rs;

    offset_for_leader_epoch_request_init(&rq);
    rq.topics = offset_for_leader_epoch_request_topics_new(arena, 1);
    rq.topics.at[0].topic = BYTES(TOPIC);
    rq.topics.at[0].partitions = offset_for_leader_epoch_request_partitions_new(arena, 1);
    rq.topics.at[0].partitions.at[0].leader_epoch = s->epoch;
    SCENARIO_CHECK(script_call(s->client, 0, API_OFFSET_FOR_LEADER_EPOCH, &rq, &rs), "no response");
    return rs.topics.at[0].partitions.at[0].end_offset;
}

static int trim(struct sole *s, struct sim_node *machine, const char *to)
{
    const struct command how = {.machine = machine, .arena = s->stage.run->arena};

    return command_run(&how, "topic trim " TOPIC " --to %s --yes -b 10.0.0.1", to).status;
}

SCENARIO(a_corrupt_sole_replica_shows_no_shorter_log_until_it_is_trimmed, SIM_FEW_SEEDS)
{
    struct sim_node *machine = sim_node_add(run->sim, "10.0.6.1");
    struct sole s;

    begin(&s, run);
    restart_with_damage(&s, MARKER, AT_MAGIC);
    for (int64_t offset = END; offset >= ABORTED; offset--) {
        (void)check_fetch(&s, offset, KAFKA_CORRUPT_MESSAGE);
    }
    SCENARIO_CHECK(check_fetch(&s, FIRST, KAFKA_NONE) == ABORTED, "the first record is missing");
    SCENARIO_CHECK(epoch_end(&s) == -1, "a consumer is sent back");
    SCENARIO_CHECK(trim(&s, machine, "2") != 0, "a trim to an offset discards later records");
    SCENARIO_CHECK(trim(&s, machine, "end") == 0, "the trim fails");
    if (run->seed / HISTORIES % 2 == 1) {
        cluster_stage_power_cut(&s.stage, 0);
    }
    script_sleep(s.client, 2 * SETTLE_US);
    SCENARIO_CHECK(script_replica(s.client, 0, TOPIC, 0)->replica.role.epoch > s.epoch + 1000,
                   "offsets are assigned again without a forced recovery");
    s.producer = (struct script_producer){.id = 1001, .topic = TOPIC};
    check_write(&s, MARKER);
    SCENARIO_CHECK(epoch_end(&s) == MARKER, "a consumer cannot detect the truncation");
    cluster_stage_stop(&s.stage, 0);
    (void)sim_node_restart(s.stage.brokers[0].machine);
    start(&s);
    check_write(&s, MARKER + 1);
    script_client_end(s.client);
}

/* The corruption hides the entry with the new start. */
SCENARIO(a_corrupt_sole_replica_keeps_trimmed_records_deleted, SIM_FEW_SEEDS)
{
    struct sim_node *machine = sim_node_add(run->sim, "10.0.6.1");
    struct sole s;

    begin(&s, run);
    SCENARIO_CHECK(trim(&s, machine, "1") == 0, "the trim fails");
    restart_with_damage(&s, MARKER, AT_MAGIC);
    (void)check_fetch(&s, FIRST, KAFKA_OFFSET_OUT_OF_RANGE);
    script_client_end(s.client);
}

SCENARIO(a_corrupt_sole_replica_without_a_leader_gets_advice_that_works, SIM_FEW_SEEDS)
{
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    struct sole s;

    if (run->seed % HISTORIES == NEVER_MOVED) {
        return; /* it has no vote, and keeps serving */
    }
    begin(&s, run);
    s.keeps_vote = true;
    cluster_stage_power_cut(&s.stage, 0); /* moves the records out of the journal */
    script_sleep(s.client, SETTLE_US);
    restart_with_damage(&s, MARKER, AT_MAGIC);
    const char *out = command_run(&how, "cluster health -b 10.0.0.1").out;

    SCENARIO_CHECK(strstr(out, "without a leader") != NULL && strstr(out, "trim") == NULL,
                   "wrong advice: %s", out);
    SCENARIO_CHECK(command_run(&how, "partition recover --yes -b 10.0.0.1").status == 0,
                   "the recovery fails");
    script_sleep(s.client, SETTLE_US);
    s.producer = (struct script_producer){.id = 1001, .topic = TOPIC};
    check_write(&s, MARKER);
    script_client_end(s.client);
}

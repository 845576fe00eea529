/* tests/sim/log_dirs_scenario.c: brokers with three disks, of which one fails, hangs, fills up, or is missing at a startup.
 *
 * MODEL    The end and the disk of each unreplicated partition. It takes writes if and only if its disk works, and always continues
 *          at its end. The stage checks the records and votes of replicated partitions.
 */
#include "broker/core/directories.h"
#include "broker/image/cordon.h"
#include "protocol/election_type.h"
#include "schema/elect_leaders.h"
#include "schema/list_offsets.h"
#include "schema/offset_for_leader_epoch.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/sim_mount.h"

#define ALL_DIRS "/data0,/a,/b"
#define SOLE     "sole"
#define IDLE     "idle"

enum { BROKERS = 3, PARTITIONS = 9, SECOND_US = 1000 * 1000, PATIENCE_US = 60 * SECOND_US };
enum { HANG_US = 40 * SECOND_US, PAUSE_US_MAX = 300 * 1000, VALUE_BYTES = 100 };
enum { RESUME_S_MAX = 20 };

enum fault { ERRORS, HANG, UNMOUNTED, LEFT_OUT, OLDER_COPY, FAULT_COUNT };

struct disks {
    struct cluster_stage stage;
    struct script_client *client;
    struct sim_disk *a[BROKERS], *b[BROKERS];
    const char *list; /* log.dirs at the next startup */
    int64_t ends[PARTITIONS];
    bool is_on_a[PARTITIONS];
    int32_t read_epochs[PARTITIONS],
        seen_epochs[PARTITIONS]; /* of IDLE: its record's, and the highest in Metadata */
};

static void starting(struct cluster_stage *s, int broker)
{
    struct disks *d = CONTAINER_OF(s, struct disks, stage);

    if (d->a[broker] == NULL) {
        d->a[broker] = sim_mount_add(s->brokers[broker].machine, "/a");
        d->b[broker] = sim_mount_add(s->brokers[broker].machine, "/b");
    }
    cluster_stage_configure(s, broker, "log.dirs", d->list);
}

static struct disks disks_of(struct scenario_run *run)
{
    return (struct disks){
        .stage = {.run = run, .count = BROKERS, .pause_us_max = PAUSE_US_MAX, .starting = starting},
        .list = ALL_DIRS};
}

static bool is_in(const struct partition *p, const char *path)
{
    const int at = directory_of_log(p->core, p->log);

    return at != DIRECTORY_NONE && at == directory_by_path(p->core->node, bytes_of(path));
}

static struct script_ack write_to(struct disks *d, int broker, const char *topic, int32_t partition)
{
    return script_produce(d->client, broker,
                          &(struct script_batch){topic, partition, -1, VALUE_BYTES, 1});
}

static void check_sole(struct disks *d, bool a_works)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const bool works = a_works || !d->is_on_a[i];
        const struct script_ack ack = write_to(d, 0, SOLE, i);

        SCENARIO_CHECK(works ? ack.error == KAFKA_NONE && ack.offset == d->ends[i]
                             : ack.error == KAFKA_STORAGE_ERROR,
                       "partition %d: error %d at offset %" PRId64 " of %" PRId64, i, ack.error,
                       ack.offset, d->ends[i]);
        d->ends[i] += works;
        for (int k = 0; k < BROKERS; k++) {
            const struct metadata_response_partition p = script_describe(d->client, k, SOLE, i);

            SCENARIO_CHECK(p.leader_id == (works ? 0 : -1) && p.offline_replicas.len == !works,
                           "broker %d, partition %d: leader %d, %d offline", k, i, p.leader_id,
                           p.offline_replicas.len);
        }
    }
}

static void begin(struct disks *d, int32_t replicas)
{
    int on_a = 0;

    d->client = script_client_begin(&d->stage);
    script_create(d->client, &(struct script_topic){SOLE, PARTITIONS, {0}, 1, {NULL}});
    script_create(d->client, &(struct script_topic){IDLE, PARTITIONS, {0, 1, 2}, replicas, {NULL}});
    for (int32_t i = 0; i < PARTITIONS; i++) {
        d->is_on_a[i] = is_in(script_replica(d->client, 0, SOLE, i), "/a");
        on_a += d->is_on_a[i];
        SCENARIO_CHECK(write_to(d, script_leader(d->client, IDLE, i), IDLE, i).error == KAFKA_NONE,
                       "no write");
        d->read_epochs[i] = script_replica(d->client, script_leader(d->client, IDLE, i), IDLE, i)
                                ->replica.role.epoch;
    }
    SCENARIO_CHECK(on_a >= 2 && on_a <= 4, "%d of %d partitions are on one of three disks", on_a,
                   PARTITIONS);
    script_sleep(d->client, (uint64_t)3 * SECOND_US);
    check_sole(d, true);
}

static bool is_whole(void *stage)
{
    const struct disks *d = CONTAINER_OF(stage, struct disks, stage);

    for (int32_t i = 0; i < PARTITIONS; i++) {
        const struct partition *p = script_replica(d->client, 0, IDLE, i);
        const struct partition *busy = script_replica(d->client, 0, NODE_TOPIC, i);

        if (p == NULL || partition_high_watermark(p) != 1 || p->replica.role.leader < 0 ||
            (busy != NULL && plog_is_offline(busy->log))) {
            return false;
        }
    }
    return cluster_stage_is_settled(stage);
}

/* Does what a consumer does after a leader change. The stage's readers use neither Metadata nor epochs. */
static bool can_resume(struct disks *d, int broker, int32_t partition)
{
    const struct metadata_response_partition p =
        script_describe(d->client, broker, IDLE, partition);
    struct offset_for_leader_epoch_request_partition position = {
        .partition = partition,
        .current_leader_epoch = p.leader_epoch,
        .leader_epoch = d->read_epochs[partition]};
    struct offset_for_leader_epoch_request_topic topic = {
        .topic = BYTES(IDLE), .partitions = {.at = &position, .len = 1}};
    const struct offset_for_leader_epoch_request in = {.replica_id = -1,
                                                       .topics = {.at = &topic, .len = 1}};
    struct offset_for_leader_epoch_response out;

    d->seen_epochs[partition] = MAX(d->seen_epochs[partition], p.leader_epoch);
    if (p.leader_id < 0 || p.leader_epoch < d->seen_epochs[partition] ||
        !script_try(d->client, p.leader_id, API_OFFSET_FOR_LEADER_EPOCH, &in, &out)) {
        return false;
    }
    const struct offset_for_leader_epoch_response_partition *end =
        &out.topics.at[0].partitions.at[0];

    SCENARIO_CHECK(
        end->error_code != KAFKA_NONE || (end->end_offset == 1 && end->leader_epoch >= 0),
        "a consumer of partition %d is sent to offset %" PRId64, partition, end->end_offset);
    return end->error_code == KAFKA_NONE;
}

static void wait_until_whole(struct disks *d)
{
    script_sleep(d->client, (uint64_t)3 * SECOND_US);
    SCENARIO_CHECK(cluster_stage_wait(&d->stage, is_whole, PATIENCE_US),
                   "the replicas are not rebuilt");
    for (int i = 0; i < BROKERS * PARTITIONS; i++) {
        for (int seconds = 0; !can_resume(d, i % BROKERS, i / BROKERS); seconds++) {
            SCENARIO_CHECK(seconds < RESUME_S_MAX, "a consumer of partition %d is stuck",
                           i / BROKERS);
            script_sleep(d->client, SECOND_US);
        }
    }
}

static void stop(struct disks *d)
{
    if (sim_random_below(d->stage.random, 2) == 0) {
        node_stop_begin(d->stage.brokers[0].node);
        cluster_stage_stop_end(&d->stage, 0);
    } else {
        sim_node_power_off(d->stage.brokers[0].machine);
        cluster_stage_down(&d->stage, 0);
    }
}

static void start(struct disks *d, const char *list)
{
    d->list = list;
    (void)sim_node_restart(d->stage.brokers[0].machine);
    (void)cluster_stage_up(&d->stage, 0);
}

static void check_leaders_move_in(struct disks *d, const char *topic, uint64_t us)
{
    script_sleep(d->client, us);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const int leader = script_serving(d->client, topic, i);

        SCENARIO_CHECK(leader > 0 ||
                           (leader == 0 && !is_in(script_replica(d->client, 0, topic, i), "/a")),
                       "partition %d has leader %d, 2 s after the error", i, leader);
    }
}

static void check_leaders_move(struct disks *d, const char *topic)
{
    check_leaders_move_in(d, topic, (uint64_t)2 * SECOND_US);
}

static void lose_disk(struct disks *d, enum fault fault)
{
    if (fault == ERRORS || fault == HANG) {
        sim_mount_break(d->a[0], fault == ERRORS ? ERR_IO : OK, fault == HANG ? HANG_US : 0);
        return;
    }
    if (fault == OLDER_COPY) {
        sim_disk_copy(d->a[0], "/a", d->a[0], "/older");
        check_sole(d, true);
        script_sleep(d->client, (uint64_t)4 * SECOND_US);
    }
    stop(d);
    if (fault == OLDER_COPY) {
        sim_disk_copy(d->a[0], "/a", d->a[0], "/newer");
        sim_disk_copy(d->a[0], "/older", d->a[0], "/a");
    }
    sim_mount_set(d->stage.brokers[0].machine, d->a[0], fault != UNMOUNTED);
    start(d, fault == LEFT_OUT ? "/data0,/b" : ALL_DIRS);
}

SCENARIO(log_dirs_lose_only_the_replicas_of_a_failed_disk, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "2000", NULL};
    const enum fault fault = (enum fault)(run->seed % FAULT_COUNT);
    const int32_t replicas = run->seed % 3 == 0 ? 2 : BROKERS;
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    begin(&d, replicas);
    lose_disk(&d, fault);
    if (fault == ERRORS && replicas == BROKERS) {
        check_leaders_move(&d, IDLE);
    }
    script_sleep(d.client, (uint64_t)3 * SECOND_US);
    wait_until_whole(&d);
    check_sole(&d, false);
    if (fault != HANG) { /* a second startup must not forget that the disk is missing */
        stop(&d);
        start(&d, d.list);
        wait_until_whole(&d);
        check_sole(&d, false);
    }
    stop(&d);
    sim_disk_faults_clear(d.a[0]);
    sim_mount_set(d.stage.brokers[0].machine, d.a[0], true);
    if (fault == OLDER_COPY) {
        sim_disk_copy(d.a[0], "/newer", d.a[0], "/a");
        sim_disk_touch_one(d.a[0], "/a/meta.properties"); /* it stands for the original disk */
    }
    start(&d, "/b,/a/,/data0");
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_that_fail_together_keep_their_replicas, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin(&d, BROKERS);
    for (int i = 0; i < BROKERS; i++) {
        sim_mount_break(d.a[i], ERR_IO, 0);
        sim_mount_break(d.b[i], i == 0 ? OK : ERR_IO, 0);
    }
    script_sleep(d.client, (uint64_t)15 * SECOND_US);
    for (int i = 0; i < BROKERS; i++) {
        sim_disk_faults_clear(d.a[i]);
        sim_disk_faults_clear(d.b[i]);
    }
    cluster_stage_blackout(&d.stage);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_fill_up_alone, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin(&d, BROKERS);
    script_create(d.client,
                  &(struct script_topic){"written", PARTITIONS, {0, 1, 2}, BROKERS, {NULL}});
    sim_disk_fault_add(d.a[0],
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_NOSPACE});
    sim_disk_fill(d.a[0], 100);
    for (int32_t i = 0; i < PARTITIONS; i++) { /* only a write meets the error */
        (void)write_to(&d, 0, "written", i);
    }
    check_leaders_move(&d, "written");
    script_sleep(d.client, SECOND_US);
    script_create(d.client, &(struct script_topic){"later", PARTITIONS, {0}, 1, {NULL}});
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(write_to(&d, 0, "later", i).error == KAFKA_NONE,
                       "partition %d is on the full disk", i);
    }
    sim_disk_faults_clear(d.a[0]);
    sim_disk_fill(d.a[0], 0);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_cordon_a_broker_only_together, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin(&d, BROKERS);
    for (int all = 0; all < 2; all++) {
        script_set_broker_config(d.client, 0, "cordoned.log.dirs", all ? ALL_DIRS : "/a,/b");
        script_sleep(d.client, SECOND_US);
        SCENARIO_CHECK(cordon_is_set(node_core(d.stage.brokers[1].node, 0)->image, 0) == (all == 1),
                       "wrong cordon");
    }
    script_client_end(d.client);
}

/* Power fails at a random operation of each startup that adds the directories. */
SCENARIO(log_dirs_are_added_despite_crashes, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    d.list = "/data0";
    cluster_stage_set(&d.stage);
    sim_run_for(run->sim, (uint64_t)3 * SECOND_US);
    d.list = ALL_DIRS;
    for (int i = 0; i < 4 * BROKERS; i++) {
        const int at = i % BROKERS;
        struct sim_node *machine = d.stage.brokers[at].machine;
        struct sim_disk *disks[] = {sim_node_disk(machine), d.a[at], d.b[at]};

        sim_node_power_off(machine);
        cluster_stage_down(&d.stage, at);
        (void)sim_node_restart(machine);
        sim_disk_crash_in(disks[sim_random_below(d.stage.random, 3)],
                          sim_random_range(d.stage.random, 1, 40));
        (void)cluster_stage_up(&d.stage, at);
    }
    cluster_stage_blackout(&d.stage);
    SCENARIO_CHECK(cluster_stage_wait(&d.stage, cluster_stage_is_settled, PATIENCE_US),
                   "no cluster");
    for (int i = 0; i < 4; i++) {
        cluster_stage_move(&d.stage);
        sim_run_for(run->sim, sim_random_below(d.stage.random, (uint64_t)4 * SECOND_US));
        cluster_stage_power_cut(&d.stage, i % BROKERS);
    }
    cluster_stage_check(&d.stage);
    for (int i = 0; i < BROKERS * 3; i++) {
        SCENARIO_CHECK(!directory_status(d.stage.brokers[i / 3].node, i % 3).is_offline,
                       "a directory is offline");
    }
    cluster_stage_teardown(&d.stage);
}

/* ---- stalls ---- */

/* The time limits below assume that nothing else is slow. */
static void begin_steady(struct disks *d, int32_t replicas)
{
    struct sim_profile p = *sim_profile_of(d->stage.run->sim);

    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(d->stage.run->sim, &p);
    begin(d, replicas);
}

static int32_t first_on_a(const struct disks *d)
{
    int32_t i = 0;

    while (!d->is_on_a[i]) {
        i++;
    }
    return i;
}

static void ignore_record(void *context, const struct script_record *r)
{
    (void)context;
    (void)r;
}

/* Returns with closed segments on /a that are in no cache. */
static void write_cold_topic(struct disks *d, int32_t partitions)
{
    script_set_broker_config(d->client, 0, "cordoned.log.dirs", "/data0,/b");
    script_sleep(d->client, SECOND_US);
    script_create(d->client,
                  &(struct script_topic){"cold", partitions, {0}, 1, {"segment.ms", "100", NULL}});
    for (int i = 0; i < 3; i++) {
        for (int32_t k = 0; k < partitions; k++) {
            (void)write_to(d, 0, "cold", k);
        }
        script_sleep(d->client, SECOND_US);
    }
    node_stop_begin(d->stage.brokers[0].node);
    cluster_stage_stop_end(&d->stage, 0);
    start(d, ALL_DIRS);
    wait_until_whole(d);
}

static enum kafka_error look_up_time(struct disks *d)
{
    struct list_offsets_request in;
    struct list_offsets_response out;

    list_offsets_request_init(&in);
    in.replica_id = -1;
    in.topics = list_offsets_request_topics_new(script_client_arena(d->client), 1);
    in.topics.at[0].name = BYTES("cold");
    in.topics.at[0].partitions =
        list_offsets_request_partitions_new(script_client_arena(d->client), 1);
    in.topics.at[0].partitions.at[0].timestamp = 1;
    return script_try(d->client, 0, API_LIST_OFFSETS, &in, &out)
               ? out.topics.at[0].partitions.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

/* The first request waits until the disk is stalled, and the second is refused at once. */
static void check_hung_read_ends(struct disks *d)
{
    struct script_reader r = {"cold", 0, ignore_record, NULL, 0, 0, 0};

    for (int i = 0; i < 2; i++) {
        const enum kafka_error error =
            d->stage.run->seed % 4 == 0 ? look_up_time(d) : script_try_fetch(d->client, 0, &r);

        script_sleep(d->client, SECOND_US);
        SCENARIO_CHECK((i == 0 || error == KAFKA_STORAGE_ERROR) &&
                           script_replica(d->client, 0, "cold", 0)->ops == 0,
                       "a read waits for the disk: error %d", error);
    }
}

static void check_hung_write_ends(struct disks *d)
{
    const int64_t began_ms = script_wall_ms(d->client);
    const struct script_ack ack = write_to(d, 0, SOLE, first_on_a(d));
    const int64_t took_us = (script_wall_ms(d->client) - began_ms) * US_PER_MS;

    SCENARIO_CHECK(ack.error == KAFKA_REQUEST_TIMED_OUT && took_us < 2 * SECOND_US,
                   "error %d after %" PRId64 " us", ack.error, took_us);
    d->ends[first_on_a(d)]++;
    script_sleep(d->client, (uint64_t)(2 * SECOND_US - took_us));
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(script_serving(d->client, IDLE, i) > 0 ||
                           !is_in(script_replica(d->client, 0, IDLE, i), "/a"),
                       "the leader of partition %d has not moved in 2 s", i);
        SCENARIO_CHECK(write_to(d, 0, SOLE, i).error ==
                           (d->is_on_a[i] ? KAFKA_STORAGE_ERROR : KAFKA_NONE),
                       "partition %d", i);
        d->ends[i] += !d->is_on_a[i];
    }
}

static void slow_down(struct sim_disk *disk, enum sim_disk_op op, uint64_t us)
{
    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){.op = op, .nth = 1, .for_ever = true, .slow_us = us});
}

SCENARIO(log_dirs_pause_while_a_disk_hangs, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);
    const bool reads = run->seed % 2 == 0;

    begin_steady(&d, BROKERS);
    if (reads) {
        write_cold_topic(&d, 1);
    }
    slow_down(d.a[0], SIM_DISK_READ, (uint64_t)6 * SECOND_US);
    slow_down(d.a[0], SIM_DISK_WRITE, (uint64_t)6 * SECOND_US);
    (reads ? check_hung_read_ends : check_hung_write_ends)(&d);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)25 * SECOND_US);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_pause_while_only_reads_hang, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "3000", NULL};
    struct script_reader r = {"cold", 0, ignore_record, NULL, 0, 0, 0};
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    begin_steady(&d, BROKERS);
    write_cold_topic(&d, 1);
    sim_disk_fault_add(d.a[0], &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                        .path_part = "/topics/",
                                                        .nth = 1,
                                                        .for_ever = true,
                                                        .slow_us = (uint64_t)15 * SECOND_US});
    for (int i = 0; i < 6 && !directory_status(d.stage.brokers[0].node, 1).is_stalled; i++) {
        (void)(run->seed % 2 == 0 ? look_up_time(&d) : script_try_fetch(d.client, 0, &r));
        script_sleep(d.client, SECOND_US);
    }
    SCENARIO_CHECK(directory_status(d.stage.brokers[0].node, 1).is_stalled,
                   "the hang is not noticed");
    check_leaders_move(&d, IDLE);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)20 * SECOND_US);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_pause_while_one_read_hangs, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "4000", NULL};
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    begin_steady(&d, BROKERS);
    write_cold_topic(&d, PARTITIONS);
    struct sim_profile profile = *sim_profile_of(run->sim);

    profile.cache_miss_ppm = 1000 * 1000;
    sim_profile_set(run->sim, &profile);
    const int64_t began_ms = script_wall_ms(d.client);

    sim_disk_fault_add(d.a[0],
                       &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                .path_part = run->seed % 2 == 0 ? ".idx" : ".log",
                                                .nth = 1,
                                                .slow_us = (uint64_t)15 * SECOND_US});
    for (int32_t i = 0; !directory_status(d.stage.brokers[0].node, 1).is_stalled; i++) {
        SCENARIO_CHECK(i < PARTITIONS, "the hang is not noticed");
        (void)script_try_fetch(d.client, 0,
                               &(struct script_reader){"cold", i, ignore_record, NULL, 0, 0, 0});
        script_sleep(d.client, SECOND_US * 2 / 3);
    }
    const int64_t took_ms = script_wall_ms(d.client) - began_ms;

    SCENARIO_CHECK(took_ms >= 4000 && took_ms < 6000, "stalled after %" PRId64 " ms", took_ms);
    check_leaders_move(&d, IDLE);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)12 * SECOND_US);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

/* A disk that is known to be busy, or whose operator has raised the timeout, takes 1.3 s for each write. */
SCENARIO(log_dirs_that_are_busy_do_not_stall, SIM_FEW_SEEDS)
{
    static const char *const patient[] = {"log.dir.failure.timeout.ms", "300000", NULL};
    struct disks d = disks_of(run);

    d.stage.settings = run->seed % 2 == 0 ? patient : NULL;
    begin_steady(&d, BROKERS);
    for (int i = d.stage.settings == NULL ? 0 : 1; i < 2; i++) {
        sim_disk_faults_clear(d.a[0]);
        slow_down(d.a[0], SIM_DISK_WRITE, (uint64_t)(i == 0 ? 520 : 1300) * US_PER_MS);
        for (int k = 0; k < 6; k++) {
            (void)write_to(&d, 0, SOLE, first_on_a(&d));
            SCENARIO_CHECK(!directory_status(d.stage.brokers[0].node, 1).is_stalled,
                           "stalled in phase %d", i);
        }
    }
    script_client_end(d.client);
}

SCENARIO(log_dirs_that_are_only_slow_do_not_flap, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);
    const bool are_all_slow = run->seed % 2 == 0;
    bool was_stalled = false;
    int stalls = 0;

    begin_steady(&d, BROKERS);
    struct sim_disk *disks[] = {d.a[0], d.b[0], sim_node_disk(d.stage.brokers[0].machine)};

    for (size_t i = 0; i < (are_all_slow ? COUNT_OF(disks) : 1); i++) {
        slow_down(disks[i], SIM_DISK_WRITE, 3 * SECOND_US / 2);
    }
    for (int i = 0; i < 150; i++) { /* the stage's writers keep the disks busy too */
        const bool is_stalled = directory_status(d.stage.brokers[0].node, 1).is_stalled;

        stalls += is_stalled && !was_stalled;
        was_stalled = is_stalled;
        if (i % 15 == 0) {
            (void)script_try_produce(d.client, SOLE, first_on_a(&d),
                                     &(struct batch_builder_record){.value = BYTES("v")}, 1);
        }
        script_sleep(d.client, SECOND_US / 10);
    }
    SCENARIO_CHECK(stalls <= !are_all_slow, "the disk has stalled %d times", stalls);
    script_client_end(d.client);
}

/* ---- idle leaders on a full disk ---- */

static int32_t sum_of_epochs(struct disks *d, const char *topic)
{
    int32_t sum = 0;

    for (int32_t i = 0; i < PARTITIONS; i++) {
        sum += script_replica(d->client, script_leader(d->client, topic, i), topic, i)
                   ->replica.role.epoch;
    }
    return sum;
}

/* Writes to /a until a write fails or waits. Returns how long that one took, in microseconds. */
static uint64_t fill(struct disks *d, int broker, const char *topic)
{
    static const uint8_t value[256 << 10] = {0};
    const struct batch_builder_record record = {.value = {value, sizeof(value)}};

    sim_disk_capacity_set(d->a[broker], sim_disk_used(d->a[broker]));
    for (int i = 0;; i++) {
        const int64_t began_ms = script_wall_ms(d->client);

        SCENARIO_CHECK(i < 1000, "the disk does not fill up");
        if (script_try_produce(d->client, topic, 0, &record, 1).error != KAFKA_NONE) {
            return (uint64_t)(script_wall_ms(d->client) - began_ms) * US_PER_MS;
        }
    }
}

/* On each full disk, only one core writes. */
SCENARIO(log_dirs_that_are_full_lose_their_idle_leaders, SIM_FEW_SEEDS)
{
    static const char *const own[BROKERS] = {"own0", "own1", "own2"};
    const int full = run->seed % 2 == 0 ? 1 : BROKERS;
    struct disks d = disks_of(run);

    for (int i = 0; i < BROKERS; i++) {
        d.stage.brokers[i].cores = 3;
    }
    begin_steady(&d, BROKERS);
    cluster_stage_check(&d.stage); /* stops the stage's writers */
    for (int i = 0; i < BROKERS; i++) {
        script_set_broker_config(d.client, i, "cordoned.log.dirs", "/data0,/b");
        script_sleep(d.client, SECOND_US);
        script_create(d.client, &(struct script_topic){own[i], 1, {i}, 1, {NULL}});
    }
    script_create(d.client, &(struct script_topic){"all", PARTITIONS, {0, 1, 2}, BROKERS, {NULL}});
    script_sleep(d.client, (uint64_t)10 * SECOND_US);
    for (int i = 0; i < full; i++) {
        const uint64_t since_error_us = fill(&d, i, own[i]);

        if (full == 1) {
            check_leaders_move_in(&d, "all", (uint64_t)2 * SECOND_US - since_error_us);
        }
    }
    script_sleep(d.client, (uint64_t)5 * SECOND_US);
    const int32_t epochs = sum_of_epochs(&d, "all");

    script_sleep(d.client, (uint64_t)40 * SECOND_US);
    SCENARIO_CHECK(directory_status(d.stage.brokers[0].node, 1).is_full, "the disk is not full");
    SCENARIO_CHECK(sum_of_epochs(&d, "all") == epochs, "the leaders keep moving");
    script_client_end(d.client);
}

/* ---- lost disks ---- */

static enum kafka_error elect(struct disks *d, const char *topic, int32_t partition,
                              enum election_type type)
{
    struct elect_leaders_request in;
    struct elect_leaders_response out;

    elect_leaders_request_init(&in);
    in.election_type = (int8_t)type;
    in.topic_partitions =
        elect_leaders_request_topic_partitions_new(script_client_arena(d->client), 1);
    in.topic_partitions.at[0].topic = bytes_of(topic);
    in.topic_partitions.at[0].partitions = (struct int32_array){&partition, 1};
    SCENARIO_CHECK(script_call(d->client, 1, API_ELECT_LEADERS, &in, &out) &&
                       out.error_code == KAFKA_NONE,
                   "no election");
    return out.replica_election_results.at[0].partition_result.at[0].error_code;
}

static void give_up_sole(struct disks *d)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(elect(d, SOLE, i, ELECTION_UNCLEAN) != KAFKA_NONE,
                       "given up without --force");
        SCENARIO_CHECK(elect(d, SOLE, i, ELECTION_UNCLEAN_EVEN_UNFILLED) ==
                           (d->is_on_a[i] ? KAFKA_NONE : KAFKA_ELECTION_NOT_NEEDED),
                       "partition %d", i);
        d->ends[i] = d->is_on_a[i] ? 0 : d->ends[i];
    }
    script_sleep(d->client, SECOND_US);
    check_sole(d, true);
    SCENARIO_CHECK(script_describe(d->client, 1, SOLE, first_on_a(d)).leader_epoch >=
                       FORCED_TERM_GAP,
                   "the epoch hides the loss");
}

SCENARIO(log_dirs_give_up_replicas_only_when_forced, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin_steady(&d, BROKERS);
    for (int i = 0; i < BROKERS; i++) {
        script_set_broker_config(d.client, i, "cordoned.log.dirs", "/data0,/b");
    }
    script_sleep(d.client, SECOND_US);
    script_create(d.client, &(struct script_topic){
                                "all", 1, {0, 1, 2}, 2 + (int32_t)(run->seed % 2), {NULL}});
    (void)write_to(&d, script_leader(d.client, "all", 0), "all", 0);
    for (int i = 0; i < BROKERS; i++) {
        sim_mount_break(d.a[i], ERR_IO, 0);
    }
    script_sleep(d.client, (uint64_t)6 * SECOND_US);
    give_up_sole(&d);
    SCENARIO_CHECK(elect(&d, "all", 0, ELECTION_UNCLEAN_EVEN_UNFILLED) == KAFKA_NONE,
                   "not recovered");
    for (int64_t offset = 0; offset < 2; offset++) { /* the old disks come back in between */
        script_sleep(d.client, (uint64_t)5 * SECOND_US);
        const struct script_ack ack = write_to(&d, script_leader(d.client, "all", 0), "all", 0);

        SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset == offset &&
                           script_describe(d.client, 0, "all", 0).isr_nodes.len >= 2,
                       "error %d at %" PRId64, ack.error, ack.offset);
        check_sole(&d, true);
        for (int i = 0; i < BROKERS; i++) {
            sim_disk_faults_clear(d.a[i]);
        }
        cluster_stage_blackout(&d.stage);
    }
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

static bool stops_itself(void *stage)
{
    return ((struct cluster_stage *)stage)->brokers[0].node->rejoins;
}

static void start_on_new_home(struct disks *d, const char *list)
{
    d->stage.brokers[0].disks = 1;
    start(d, list);
    SCENARIO_CHECK(cluster_stage_wait(&d->stage, stops_itself, PATIENCE_US),
                   "the node keeps running");
}

SCENARIO(log_dirs_that_are_all_unmounted_are_not_new, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin(&d, BROKERS);
    stop(&d);
    start_on_new_home(&d, "/data1,/empty");
    SCENARIO_CHECK(script_replica(d.client, 0, SOLE, 0) == NULL, "a sole replica is back, empty");
    sim_node_power_off(d.stage.brokers[0].machine);
    cluster_stage_down(&d.stage, 0);
    script_sleep(d.client, sim_random_below(d.stage.random, (uint64_t)10 * SECOND_US));
    d.stage.brokers[0].disks = 0;
    start(&d, ALL_DIRS);
    wait_until_whole(&d);
    check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_outlive_the_disk_with_the_metadata, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    begin_steady(&d, BROKERS);
    for (int32_t i = 0; i < PARTITIONS; i++) { /* here the home is the lost disk */
        d.is_on_a[i] = is_in(script_replica(d.client, 0, SOLE, i), "/data0");
    }
    stop(&d);
    sim_disk_put(sim_node_disk(d.stage.brokers[0].machine), "/data1/new-disk", BYTES(""));
    start_on_new_home(&d, "/data1,/a,/b");
    if (run->seed % 2 == 0) {
        sim_node_power_off(d.stage.brokers[0].machine);
        cluster_stage_down(&d.stage, 0);
        start_on_new_home(&d, d.list);
    }
    cluster_stage_stop_end(&d.stage, 0);
    for (int i = 0; i < 2; i++) {
        start(&d, d.list);
        wait_until_whole(&d);
        check_sole(&d, false);
        stop(&d);
    }
    start(&d, d.list);
    wait_until_whole(&d);
    give_up_sole(&d);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

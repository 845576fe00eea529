/* tests/sim/log_dirs_stall_scenario.c: a disk that hangs is paused, and one that is only busy or slow stays in use.
 *
 * log_dirs_stage.h has the model.
 */
#include "broker/core/directories.h"
#include "schema/list_offsets.h"
#include "tests/sim/log_dirs_stage.h"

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
            (void)disks_write_to(d, 0, "cold", k);
        }
        script_sleep(d->client, SECOND_US);
    }
    node_stop_begin(d->stage.brokers[0].node);
    cluster_stage_stop_end(&d->stage, 0);
    disks_start(d, ALL_DIRS);
    disks_wait_until_whole(d);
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
    const struct script_ack ack = disks_write_to(d, 0, SOLE, disks_first_on_a(d));
    const int64_t took_us = (script_wall_ms(d->client) - began_ms) * US_PER_MS;

    SCENARIO_CHECK(ack.error == KAFKA_REQUEST_TIMED_OUT && took_us < 2 * SECOND_US,
                   "error %d after %" PRId64 " us", ack.error, took_us);
    d->ends[disks_first_on_a(d)]++;
    script_sleep(d->client, (uint64_t)(2 * SECOND_US - took_us));
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(script_serving(d->client, IDLE, i) > 0 ||
                           !disks_is_in(script_replica(d->client, 0, IDLE, i), "/a"),
                       "the leader of partition %d has not moved in 2 s", i);
        SCENARIO_CHECK(disks_write_to(d, 0, SOLE, i).error ==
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

    disks_begin_steady(&d, BROKERS);
    if (reads) {
        write_cold_topic(&d, 1);
    }
    slow_down(d.a[0], SIM_DISK_READ, (uint64_t)6 * SECOND_US);
    slow_down(d.a[0], SIM_DISK_WRITE, (uint64_t)6 * SECOND_US);
    (reads ? check_hung_read_ends : check_hung_write_ends)(&d);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)25 * SECOND_US);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_pause_while_only_reads_hang, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "3000", NULL};
    struct script_reader r = {"cold", 0, ignore_record, NULL, 0, 0, 0};
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    disks_begin_steady(&d, BROKERS);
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
    disks_check_leaders_move(&d, IDLE);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)20 * SECOND_US);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_pause_while_one_read_hangs, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "4000", NULL};
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    disks_begin_steady(&d, BROKERS);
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
    disks_check_leaders_move(&d, IDLE);
    sim_disk_faults_clear(d.a[0]);
    script_sleep(d.client, (uint64_t)12 * SECOND_US);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

/* A disk that is known to be busy, or whose operator has raised the timeout, takes 1.3 s for each write. */
SCENARIO(log_dirs_that_are_busy_do_not_stall, SIM_FEW_SEEDS)
{
    static const char *const patient[] = {"log.dir.failure.timeout.ms", "300000", NULL};
    struct disks d = disks_of(run);

    d.stage.settings = run->seed % 2 == 0 ? patient : NULL;
    disks_begin_steady(&d, BROKERS);
    for (int i = d.stage.settings == NULL ? 0 : 1; i < 2; i++) {
        sim_disk_faults_clear(d.a[0]);
        slow_down(d.a[0], SIM_DISK_WRITE, (uint64_t)(i == 0 ? 520 : 1300) * US_PER_MS);
        for (int k = 0; k < 6; k++) {
            (void)disks_write_to(&d, 0, SOLE, disks_first_on_a(&d));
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

    disks_begin_steady(&d, BROKERS);
    struct sim_disk *disks[] = {d.a[0], d.b[0], sim_node_disk(d.stage.brokers[0].machine)};

    for (size_t i = 0; i < (are_all_slow ? COUNT_OF(disks) : 1); i++) {
        slow_down(disks[i], SIM_DISK_WRITE, 3 * SECOND_US / 2);
    }
    for (int i = 0; i < 150; i++) { /* the stage's writers keep the disks busy too */
        const bool is_stalled = directory_status(d.stage.brokers[0].node, 1).is_stalled;

        stalls += is_stalled && !was_stalled;
        was_stalled = is_stalled;
        if (i % 15 == 0) {
            (void)script_try_produce(d.client, SOLE, disks_first_on_a(&d),
                                     &(struct batch_builder_record){.value = BYTES("v")}, 1);
        }
        script_sleep(d.client, SECOND_US / 10);
    }
    SCENARIO_CHECK(stalls <= !are_all_slow, "the disk has stalled %d times", stalls);
    script_client_end(d.client);
}

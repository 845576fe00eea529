/* tests/sim/log_dirs_stage.c: the cluster and the checks of log_dirs_stage.h.
 *
 * The disks /a and /b are mounted at a broker's first startup, and survive its restarts.
 */
#include "tests/sim/log_dirs_stage.h"

#include "broker/core/directories.h"
#include "schema/offset_for_leader_epoch.h"
#include "tests/sim/sim_mount.h"

enum { PAUSE_US_MAX = 300 * 1000, VALUE_BYTES = 100, RESUME_S_MAX = 20 };

static void starting(struct cluster_stage *s, int broker)
{
    struct disks *d = CONTAINER_OF(s, struct disks, stage);

    if (d->a[broker] == NULL) {
        d->a[broker] = sim_mount_add(s->brokers[broker].machine, "/a");
        d->b[broker] = sim_mount_add(s->brokers[broker].machine, "/b");
    }
    cluster_stage_configure(s, broker, "log.dirs", d->list);
}

struct disks disks_of(struct scenario_run *run)
{
    return (struct disks){
        .stage = {.run = run, .count = BROKERS, .pause_us_max = PAUSE_US_MAX, .starting = starting},
        .list = ALL_DIRS};
}

bool disks_is_in(const struct partition *p, const char *path)
{
    const int at = directory_of_log(p->core, p->log);

    return at != DIRECTORY_NONE && at == directory_by_path(p->core->node, bytes_of(path));
}

struct script_ack disks_write_to(struct disks *d, int broker, const char *topic, int32_t partition)
{
    return script_produce(d->client, broker,
                          &(struct script_batch){topic, partition, -1, VALUE_BYTES, 1});
}

void disks_check_sole(struct disks *d, bool a_works)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const bool works = a_works || !d->is_on_a[i];
        const struct script_ack ack = disks_write_to(d, 0, SOLE, i);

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

void disks_begin(struct disks *d, int32_t replicas)
{
    int on_a = 0;

    d->client = script_client_begin(&d->stage);
    script_create(d->client, &(struct script_topic){SOLE, PARTITIONS, {0}, 1, {NULL}});
    script_create(d->client, &(struct script_topic){IDLE, PARTITIONS, {0, 1, 2}, replicas, {NULL}});
    for (int32_t i = 0; i < PARTITIONS; i++) {
        d->is_on_a[i] = disks_is_in(script_replica(d->client, 0, SOLE, i), "/a");
        on_a += d->is_on_a[i];
        SCENARIO_CHECK(disks_write_to(d, script_leader(d->client, IDLE, i), IDLE, i).error ==
                           KAFKA_NONE,
                       "no write");
        d->read_epochs[i] = script_replica(d->client, script_leader(d->client, IDLE, i), IDLE, i)
                                ->replica.role.epoch;
    }
    SCENARIO_CHECK(on_a >= 2 && on_a <= 4, "%d of %d partitions are on one of three disks", on_a,
                   PARTITIONS);
    script_sleep(d->client, (uint64_t)3 * SECOND_US);
    disks_check_sole(d, true);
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

void disks_wait_until_whole(struct disks *d)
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

void disks_start(struct disks *d, const char *list)
{
    d->list = list;
    (void)sim_node_restart(d->stage.brokers[0].machine);
    (void)cluster_stage_up(&d->stage, 0);
}

void disks_check_leaders_move_in(struct disks *d, const char *topic, uint64_t us)
{
    script_sleep(d->client, us);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const int leader = script_serving(d->client, topic, i);

        SCENARIO_CHECK(leader > 0 || (leader == 0 &&
                                      !disks_is_in(script_replica(d->client, 0, topic, i), "/a")),
                       "partition %d has leader %d, 2 s after the error", i, leader);
    }
}

void disks_check_leaders_move(struct disks *d, const char *topic)
{
    disks_check_leaders_move_in(d, topic, (uint64_t)2 * SECOND_US);
}

void disks_begin_steady(struct disks *d, int32_t replicas)
{
    struct sim_profile p = *sim_profile_of(d->stage.run->sim);

    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(d->stage.run->sim, &p);
    disks_begin(d, replicas);
}

int32_t disks_first_on_a(const struct disks *d)
{
    int32_t i = 0;

    while (!d->is_on_a[i]) {
        i++;
    }
    return i;
}

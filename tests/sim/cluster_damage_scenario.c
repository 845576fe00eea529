/* tests/sim/cluster_damage_scenario.c: clusters whose disks lose durable data.
 *
 * PROMISE  Damaged data is repaired from other nodes and never served, even if the disk no longer shows where the log
 *          ended.
 */
#include "tests/sim/cluster_stage.h"
#include "tests/sim/registry_model.h"

#include "broker/core/node.h"
#include "broker/partition/partition.h"
#include "protocol/record_batch.h"
#include "storage/scrub.h"

#include <stdio.h>

enum {
    FILE_BYTES_MAX = 1 << 30,
    SECTOR_BYTES = 4096,
    POWER_CUTS = 6,
    PAUSE_US_MAX = 100 * 1000,
    LONG_PAUSE_US_MAX = 800 * 1000,
    VALUE_BYTES_MAX = 2000,
    ELECTED_US = 3 * 1000 * 1000,
    STARTS = 3,
    CHECKPOINT_BYTES_MIN = 64,
    REPAIRING_US_MAX = 300 * 1000,
    JOURNAL_WRITES_MAX = 4,
    READ_US = 60 * 1000 * 1000,
};

/* Lists the partition's segment files in order. */
static void list_segments(const struct sim_disk *disk, int32_t partition, struct buf *out)
{
    struct buf files;
    char folder[16];

    buf_init(&files, FILE_BYTES_MAX);
    (void)snprintf(folder, sizeof(folder), "-%d/", partition);
    SCENARIO_CHECK(sim_disk_files(disk, &files) == OK, "files");
    for (const char *at = (const char *)files.at; at < (const char *)files.at + files.len;
         at += strlen(at) + 1) {
        if (strstr(at, "/" NODE_TOPIC "/") != NULL && strstr(at, folder) != NULL &&
            strstr(at, ".log") != NULL) {
            SCENARIO_CHECK(buf_add(out, (struct bytes){(const uint8_t *)at, strlen(at) + 1}) == OK,
                           "names");
        }
    }
    buf_deinit(&files);
}

static void flip(struct cluster_stage *s, int broker, const char *path, uint64_t at)
{
    bool lost = sim_disk_flip(sim_node_disk(s->brokers[broker].machine), path, at,
                              (uint8_t)(1u << sim_random_below(s->random, 8)));

    sim_note(s->run->sim, "broker %d: %s at %llu %s", broker, path, (unsigned long long)at,
             lost ? "is damaged" : "cannot be damaged");
}

/* Damages one bit or one sector of a sealed segment, possibly in its header. */
static void damage_segment(struct cluster_stage *s, int broker, int32_t partition)
{
    struct sim_disk *disk = sim_node_disk(s->brokers[broker].machine);
    struct buf names, content;
    const char *sealed = NULL, *last = NULL;
    struct batch b;

    buf_init(&names, FILE_BYTES_MAX);
    buf_init(&content, FILE_BYTES_MAX);
    list_segments(disk, partition, &names);
    for (const char *at = (const char *)names.at; at < (const char *)names.at + names.len;
         at += strlen(at) + 1) {
        bool chosen = sealed == NULL || sim_random_below(s->random, 3) == 0;

        sealed = last != NULL && chosen ? last : sealed;
        last = at;
    }
    if (sealed != NULL && sim_disk_peek(disk, sealed, &content) == OK) {
        struct bytes rest = buf_view(&content);

        if (batch_next(&rest, &b) == OK && rest.len > 0) {
            bool header = sim_random_below(s->random, 4) == 0;
            uint64_t at = header ? sim_random_below(s->random, b.bytes.len)
                                 : b.bytes.len + sim_random_below(s->random, rest.len);

            if (sim_random_below(s->random, 3) == 0) {
                (void)sim_disk_bad_sector(disk, sealed, at / SECTOR_BYTES * SECTOR_BYTES,
                                          SECTOR_BYTES);
            } else {
                flip(s, broker, sealed, at);
            }
        }
    }
    buf_deinit(&content);
    buf_deinit(&names);
}

SCENARIO(clusters_repair_what_a_disk_has_lost, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = 3, .pause_us_max = PAUSE_US_MAX, .value_bytes_max = VALUE_BYTES_MAX};

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    for (int i = 0; i < s.count; i++) { /* a restart empties the journals */
        cluster_stage_power_cut(&s, i);
        sim_run_for(run->sim, 1000 * 1000);
    }
    for (int i = 0; i < s.count; i++) { /* each broker loses data of a different partition */
        damage_segment(&s, i, i);
    }
    for (int i = 0; i < POWER_CUTS; i++) { /* empties the caches and moves leadership */
        cluster_stage_power_cut(&s, i % s.count);
        cluster_stage_read_again(&s);
        cluster_stage_check(&s);
    }
    cluster_stage_teardown(&s);
}

/* Reads the partition's last segment into `content`, which the caller frees. */
static void read_last_segment(const struct sim_disk *disk, int32_t partition,
                              char path[ENV_PATH_BYTES], struct buf *content)
{
    struct buf names;

    buf_init(&names, FILE_BYTES_MAX);
    buf_init(content, FILE_BYTES_MAX);
    list_segments(disk, partition, &names);
    for (const char *at = (const char *)names.at; at < (const char *)names.at + names.len;
         at += strlen(at) + 1) {
        (void)snprintf(path, ENV_PATH_BYTES, "%s", at);
    }
    SCENARIO_CHECK(names.len > 0 && sim_disk_peek(disk, path, content) == OK, "no segment");
    buf_deinit(&names);
}

/* Flips a bit in one of the last batches, avoiding those damaged on other brokers (`before`), so that it can be repaired. */
static void damage_end(struct cluster_stage *s, int broker, int32_t partition, int64_t *before)
{
    char last[ENV_PATH_BYTES];
    struct buf content;
    struct batch b, chosen = {0};

    read_last_segment(sim_node_disk(s->brokers[broker].machine), partition, last, &content);
    struct bytes rest = buf_view(&content);
    while (batch_next(&rest, &b) == OK) {
        if (b.header.base_offset > *before &&
            (chosen.bytes.len == 0 || sim_random_below(s->random, 2) == 0)) {
            chosen = b;
        }
    }
    if (chosen.bytes.len > 0) {
        *before = chosen.header.base_offset;
        flip(s, broker, last,
             (uint64_t)(chosen.bytes.at - content.at) +
                 sim_random_below(s->random, chosen.bytes.len));
    }
    buf_deinit(&content);
}

static bool all_is_read(void *context)
{
    const struct cluster_stage *s = context;

    cluster_stage_check_clients(s);
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        if (node_reader_end(s->readers[i]) < CLUSTER_VALUES_EACH) {
            return false;
        }
    }
    return true;
}

static bool has_no_rebuild(void *context)
{
    const struct cluster_stage *s = context;

    for (int i = 0; i < s->count; i++) {
        struct node *n = s->brokers[i].node;
        struct uuid id = image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC))->id;

        for (int32_t k = 0; k < CLUSTER_WRITERS; k++) {
            const struct partition *p =
                partition_find(node_core(n, core_of_partition(n, &id, k)), &id, k);

            if (p == NULL || p->replica.wants_new_id) {
                return false;
            }
        }
    }
    return cluster_stage_is_settled(context);
}

/* Stops another broker, so that this one is needed for a majority. A replica that is being rebuilt cannot vote. */
static void check_use_of(struct cluster_stage *s, int broker)
{
    int away = (broker + 1) % s->count;

    SCENARIO_CHECK(cluster_stage_wait(s, has_no_rebuild, READ_US), "a rebuild does not finish");
    for (int i = 0; i < s->count; i++) {
        if (i != away) {
            sim_net_cut_both(s->brokers[away].machine, s->brokers[i].machine);
        }
    }
    sim_net_cut_both(s->brokers[away].machine, s->reading);
    cluster_stage_read_again(s);
    SCENARIO_CHECK(cluster_stage_wait(s, all_is_read, READ_US),
                   "broker %d is of no use: %lld, %lld and %lld values are read", broker,
                   (long long)node_reader_end(s->readers[0]),
                   (long long)node_reader_end(s->readers[1]),
                   (long long)node_reader_end(s->readers[2]));
    sim_net_heal_all(s->run->sim);
}

/* May cut power before the log's end is repaired, and may fail one journal write for lack of space. */
static void disturb_repairing(struct cluster_stage *s, int broker)
{
    struct sim_disk *d = sim_node_disk(s->brokers[broker].machine);

    if (sim_random_below(s->random, 2) == 0) {
        sim_disk_fault_add(
            d, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                        .path_part = "/journal/",
                                        .nth = sim_random_range(s->random, 1, JOURNAL_WRITES_MAX),
                                        .err = ERR_NOSPACE});
    }
    sim_run_for(s->run->sim, sim_random_below(s->random, REPAIRING_US_MAX));
    sim_disk_faults_clear(d);
    cluster_stage_power_cut(s, broker);
}

/* Each round damages different final records. After one startup has written a checkpoint, the next leaves only the segment as
 * evidence of the log's end. If its last bytes are then damaged, the replica cannot tell where the log ended. */
SCENARIO(clusters_repair_the_ends_of_logs, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run,
                              .count = 3,
                              .pause_us_max = LONG_PAUSE_US_MAX,
                              .value_bytes_max = VALUE_BYTES_MAX};
    int64_t damaged[CLUSTER_WRITERS] = {0};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, READ_US), "there is no topic");
    for (int i = 0; i < s.count; i++) {
        for (int n = 0; n < STARTS; n++) {
            sim_run_for(run->sim, ELECTED_US);
            cluster_stage_power_cut(&s, i);
        }
        for (int32_t p = 0; p < CLUSTER_WRITERS; p++) {
            damage_end(&s, i, p, &damaged[p]);
        }
        cluster_stage_power_cut(&s, i);
        if (sim_random_below(s.random, 2) == 0) {
            disturb_repairing(&s, i);
        }
    }
    cluster_stage_check(&s);
    sim_run_for(run->sim, ELECTED_US); /* the last broker has to catch up */
    for (int i = 0; i < s.count; i++) {
        check_use_of(&s, i);
        cluster_stage_check(&s);
    }
    cluster_stage_teardown(&s);
}

static bool has_segment(const struct sim_disk *disk, int32_t partition)
{
    struct buf names;
    uint64_t size = 0;

    buf_init(&names, FILE_BYTES_MAX);
    list_segments(disk, partition, &names);
    const bool exists = names.len > 0 && sim_disk_size(disk, (const char *)names.at, &size);

    buf_deinit(&names);
    return exists && size > 0;
}

/* Adds at least 256 to the leader epoch of the last batch. No checksum covers that field. */
static void raise_last_epoch(struct cluster_stage *s, int broker, int32_t partition)
{
    char path[ENV_PATH_BYTES];
    struct buf content;
    struct batch b;
    uint64_t last = 0;

    read_last_segment(sim_node_disk(s->brokers[broker].machine), partition, path, &content);
    for (struct bytes rest = buf_view(&content); batch_next(&rest, &b) == OK;) {
        last = (uint64_t)(b.bytes.at - content.at);
    }
    flip(s, broker, path, last + BATCH_OVERHEAD_BYTES + 2);
    buf_deinit(&content);
}

/* Startup takes an epoch from the segment only if the batch has bypassed the journal, and no checkpoint covers it yet. */
SCENARIO(clusters_repair_the_epoch_of_a_last_batch, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.stream.bytes", "1", NULL};
    struct cluster_stage s = {
        .run = run, .count = 3, .settings = settings, .value_bytes_max = VALUE_BYTES_MAX};
    int broker = (int)(run->seed % 3);

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    for (int32_t p = 0; p < CLUSTER_WRITERS; p++) {
        /* With some later seeds, all batches of a partition are still in the journal only. */
        if (run->seed <= 2 || has_segment(sim_node_disk(s.brokers[broker].machine), p)) {
            raise_last_epoch(&s, broker, p);
        }
    }
    cluster_stage_power_cut(&s, broker);
    sim_run_for(run->sim, READ_US / 4);
    check_use_of(&s, broker);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- whole files ---- */

enum loss {
    CHECKPOINT_DAMAGED,
    CHECKPOINT_GONE,
    SEGMENTS_GONE,
    FIRST_SEGMENT_GONE,
    ALL_GONE,
    LOSSES
};

static void remove_for_good(struct env *env, const char *path)
{
    char dir[ENV_PATH_BYTES];

    (void)snprintf(dir, sizeof(dir), "%.*s", (int)(strrchr(path, '/') - path), path);
    SCENARIO_CHECK(env_unlink(env, path) == OK && env_sync_dir(env, dir) == OK, "%s stays", path);
}

static void lose_files(struct cluster_stage *s, int broker, enum loss loss)
{
    static const char *const names[LOSSES] = {"/checkpoint", "/checkpoint", ".log",
                                              "/00000000000000000000.log", "/"};
    struct sim_node *machine = s->brokers[broker].machine;
    struct buf files;

    buf_init(&files, FILE_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(sim_node_disk(machine), &files) == OK, "files");
    for (const char *at = (const char *)files.at; at < (const char *)files.at + files.len;
         at += strlen(at) + 1) {
        if (strstr(at, "/" NODE_TOPIC "/") == NULL || strstr(at, names[loss]) == NULL) {
            continue;
        }
        if (loss == CHECKPOINT_DAMAGED) {
            flip(s, broker, at, sim_random_below(s->random, CHECKPOINT_BYTES_MIN));
        } else {
            remove_for_good(sim_node_env(machine), at);
        }
    }
    buf_deinit(&files);
}

/* After a clean shutdown, only the checkpoint has the term and vote. promises.h detects a replica that participates without them,
 * or without its entries. */
SCENARIO(clusters_replace_what_a_replica_has_forgotten, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    int broker = (int)sim_random_below(s.random, (uint64_t)s.count);
    sim_run_for(run->sim, ELECTED_US);
    cluster_stage_stop(&s, broker);
    (void)sim_node_restart(s.brokers[broker].machine);
    enum loss loss = (enum loss)sim_random_below(s.random, LOSSES);
    lose_files(&s, broker, loss);
    (void)cluster_stage_up(&s, broker);
    /* A second startup would accept the missing first segment. */
    if (loss != FIRST_SEGMENT_GONE && sim_random_below(s.random, 2) == 0) {
        disturb_repairing(&s, broker);
    }
    sim_run_for(run->sim, READ_US / 4);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, READ_US),
                   "replicas are not replaced");
    check_use_of(&s, broker);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- corruption that cannot be repaired in place ---- */

struct rebuilding {
    struct cluster_stage *stage;
    int count; /* corrupt replicas of partition 0, on the first brokers */
};

static bool are_rebuilt(void *context)
{
    const struct rebuilding *r = context;

    cluster_stage_check_clients(r->stage);
    for (int i = 0; i < r->count; i++) {
        struct node *n = r->stage->brokers[i].node;
        struct uuid id = image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC))->id;
        const struct partition *p =
            partition_find(node_core(n, core_of_partition(n, &id, 0)), &id, 0);

        if (p == NULL || replica_nonce(p->replica.id) == 0 || plog_has_corruption(p->log)) {
            return false;
        }
    }
    return cluster_stage_is_settled(r->stage);
}

/* The first segment of partition 0 is deleted on one or two running brokers, so it cannot be
 * repaired in place. Two such replicas must be rebuilt one after the other. The scrubber or a
 * reader detects the loss. */
SCENARIO(clusters_rebuild_replicas_that_cannot_be_repaired, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = run->seed % 4 == 0 ? 2 : 3, .pause_us_max = PAUSE_US_MAX};
    struct buf names;

    cluster_stage_set(&s);
    cluster_stage_check(&s);
    struct rebuilding r = {&s, (int)sim_random_range(s.random, 1, (uint64_t)s.count - 1)};
    cluster_stage_blackout(&s); /* nothing is left in memory or open */
    for (int i = 0; i < r.count; i++) {
        buf_init(&names, FILE_BYTES_MAX);
        list_segments(sim_node_disk(s.brokers[i].machine), 0, &names);
        SCENARIO_CHECK(names.len > 0, "no segment");
        remove_for_good(sim_node_env(s.brokers[i].machine), (const char *)names.at);
        buf_deinit(&names);
    }
    if (sim_random_below(s.random, 2) == 0) {
        cluster_stage_read_again(&s);
    }
    SCENARIO_CHECK(sim_run_until(run->sim, are_rebuilt, &r, 4 * (uint64_t)READ_US),
                   "%d corrupt replicas are not rebuilt", r.count);
    if (s.count > 2) {
        check_use_of(&s, 0);
    }
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- metadata ---- */

/* Flips one bit in each file whose path matches. Avoids leader epochs, which no checksum covers. */
static void damage_files(struct cluster_stage *s, int broker, const char *folder,
                         const char *suffix)
{
    const struct sim_disk *disk = sim_node_disk(s->brokers[broker].machine);
    struct buf files, content;

    buf_init(&files, FILE_BYTES_MAX);
    buf_init(&content, FILE_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(disk, &files) == OK, "files");
    for (const char *at = (const char *)files.at; at < (const char *)files.at + files.len;
         at += strlen(at) + 1) {
        buf_reset(&content);
        if (strstr(at, folder) == NULL || strstr(at, suffix) == NULL ||
            sim_disk_peek(disk, at, &content) != OK) {
            continue;
        }
        struct bytes rest = buf_view(&content), chosen = BYTES_NULL;
        struct batch b;

        for (uint64_t n = 1; batch_next(&rest, &b) == OK; n++) {
            chosen = sim_random_below(s->random, n) == 0 ? b.bytes : chosen;
        }
        if (chosen.len > 0) {
            uint64_t byte = sim_random_below(s->random, chosen.len - sizeof(int32_t));

            byte += byte < BATCH_OVERHEAD_BYTES ? 0 : sizeof(int32_t);
            flip(s, broker, at, (uint64_t)(chosen.at - content.at) + byte);
        }
    }
    buf_deinit(&content);
    buf_deinit(&files);
}

static bool has_stopped(void *node)
{
    return node_stopped(node);
}

/* Restarts the broker until its metadata is repaired, as broker/broker_main.c does. Power may fail meanwhile. */
static void start_until_whole(struct cluster_stage *s, int broker)
{
    struct cluster_broker *b = &s->brokers[broker];

    for (int starts = 0; cluster_stage_up(s, broker) && b->node->repairs; starts++) {
        SCENARIO_CHECK(starts < NODE_REPAIRING_STARTS_MAX, "the metadata stay damaged");
        if (sim_random_below(s->random, 4) == 0) {
            sim_run_for(s->run->sim, sim_random_below(s->random, REPAIRING_US_MAX));
            sim_node_power_off(b->machine);
        } else {
            SCENARIO_CHECK(sim_run_until(s->run->sim, has_stopped, b->node, READ_US),
                           "the metadata are not mended");
            SCENARIO_CHECK(node_stop(b->node) == OK, "node_stop: %s", err_crumb());
            sim_node_kill(b->machine);
        }
        cluster_stage_down(s, broker);
        (void)sim_node_restart(b->machine);
    }
}

/* After a power loss, the journals hold records and votes of partitions that are missing from the damaged metadata. promises.h
 * detects if they are lost. */
SCENARIO(clusters_repair_the_metadata_of_a_node, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = LONG_PAUSE_US_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, READ_US), "there is no topic");
    int broker = (int)sim_random_below(s.random, (uint64_t)s.count);
    struct sim_node *machine = s.brokers[broker].machine;
    uint64_t what = sim_random_below(s.random, 3);
    struct registry_model *schemas = registry_model_new(&s);

    sim_run_for(run->sim, ELECTED_US);
    registry_model_await(schemas, 1);
    registry_model_stop(schemas);
    cluster_stage_stop(&s, broker);
    (void)sim_node_restart(machine);
    if (sim_random_below(s.random, 2) == 0) {
        (void)cluster_stage_up(&s, broker);
        sim_run_for(run->sim, ELECTED_US);
        sim_node_power_off(machine);
        cluster_stage_down(&s, broker);
        (void)sim_node_restart(machine);
    }
    if (what != 0) {
        damage_files(&s, broker, "/__cluster_metadata/", ".log");
    }
    if (what != 1) {
        damage_files(&s, broker, "/metadata/", ".checkpoint");
    }
    start_until_whole(&s, broker);
    cluster_stage_check(&s);
    registry_model_verify(schemas);
    registry_model_free(schemas);
    sim_run_for(run->sim, ELECTED_US);
    check_use_of(&s, broker);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

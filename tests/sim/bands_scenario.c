/* tests/sim/bands_scenario.c: the queue state and the bands of a partition under faults.
 *
 * bands_stage.h says what is checked throughout.
 */
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/queues/bands/band_block.h"
#include "schema/delete_topics.h"
#include "tests/sim/bands_stage.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/squeeze.h"

#include <stdio.h>

enum { SECOND_US = 1000 * 1000 };

#define DEDUP "weir.queue.dedup.ms", "3600000"

/* Calls `hit` for each file of the broker whose path contains `part`; returns how many there are. */
static int each_file(const struct bands_stage *s, int broker, const char *part,
                     void (*hit)(const struct bands_stage *s, int broker, const char *path))
{
    struct buf paths;
    int count = 0;

    buf_init(&paths, 1 << 20);
    SCENARIO_CHECK(sim_disk_files(sim_node_disk(s->cluster.brokers[broker].machine), &paths) == OK,
                   "cannot list the files");
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        if (strstr((const char *)paths.at + at, part) != NULL) {
            count++;
            if (hit != NULL) {
                hit(s, broker, (const char *)paths.at + at);
            }
        }
    }
    buf_deinit(&paths);
    return count;
}

static void flip_a_bit(const struct bands_stage *s, int broker, const char *path)
{
    struct sim_disk *disk = sim_node_disk(s->cluster.brokers[broker].machine);
    uint64_t size = 0;

    if (sim_disk_size(disk, path, &size) && size > 0) {
        (void)sim_disk_flip(disk, path, sim_random_below(s->random, size), 1);
    }
}

static void empty_it(const struct bands_stage *s, int broker, const char *path)
{
    sim_disk_put(sim_node_disk(s->cluster.brokers[broker].machine), path, BYTES(""));
}

static void restart(struct bands_stage *s, int broker)
{
    node_stop_begin(s->cluster.brokers[broker].node);
    cluster_stage_stop_end(&s->cluster, broker);
    (void)sim_node_restart(s->cluster.brokers[broker].machine);
    (void)cluster_stage_up(&s->cluster, broker);
}

SCENARIO(bands_and_queue_state_survive_a_nemesis, SIM_FEW_SEEDS)
{
    const struct sim_profile profile = *sim_profile_of(run->sim);
    struct bands_stage s = bands_stage_of(run, run->seed % 3 == 0 ? 1 : 3);

    s.deletes = run->seed % 4 == 1;
    bands_stage_begin(&s, DEDUP);
    sim_profile_set(run->sim, &profile);
    struct nemesis *nemesis = cluster_stage_nemesis(&s.cluster, SECOND_US, SECOND_US);
    bands_stage_run_for(&s, 10ULL * SECOND_US);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

static struct memory_account id_memory(const struct bands_stage *s, int broker)
{
    const struct partition *p = bands_stage_partition(s, broker);

    return p == NULL ? (struct memory_account){0} : p->core->memory[MEMORY_DEDUPLICATION];
}

/* Each broker spills its ids at other offsets. */
SCENARIO(bands_find_duplicates_of_spilled_ids, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, run->seed % 3 == 0 ? 1 : 3);
    struct memory_budget *budgets = ARENA_ARRAY(run->arena, struct memory_budget, s.cluster.count);
    uint64_t evictions = 0;

    s.loses_ids = run->seed % 2 == 0;
    s.deletes = run->seed % 4 == 1;
    bands_stage_begin(&s, DEDUP);
    struct nemesis *nemesis = cluster_stage_nemesis(&s.cluster, SECOND_US, SECOND_US);

    for (int round = 0; round < 200; round++) {
        for (int i = 0; i < s.cluster.count; i++) {
            squeeze_limit_set(&budgets[i], MEMORY_DEDUPLICATION, (size_t)4096 << i);
            squeeze(s.cluster.brokers[i].node, &budgets[i], MEMORY_DEDUPLICATION);
            evictions += id_memory(&s, i).evictions;
        }
        if (round % 25 == 24 && run->seed % 2 == 0) {
            (void)each_file(&s, 0, ".lanes", flip_a_bit);
        }
        bands_stage_run_for(&s, SECOND_US / 20);
    }
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    (void)bands_stage_finish(&s);
    SCENARIO_CHECK(evictions > 0 || run->seed > 2, "no id was spilled");
    bands_stage_end(&s);
}

SCENARIO(bands_take_no_memory_that_producers_still_hold, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);
    struct memory_budget *budget = ARENA_NEW(run->arena, struct memory_budget);

    memory_budget_init(budget, 64 << 20, 32 << 20, 1);
    budget->minimum_bytes[MEMORY_DEDUPLICATION] = 0;
    budget->lent_bytes[MEMORY_PRODUCERS] = memory_budget_safe_bytes(budget);
    bands_stage_begin(&s, DEDUP);
    squeeze(s.cluster.brokers[0].node, budget, MEMORY_DEDUPLICATION);
    bands_stage_run_for(&s, 4ULL * SECOND_US);
    for (int i = 0; i < 20 && id_memory(&s, 0).evictions == 0; i++) {
        bands_stage_run_for(&s, SECOND_US); /* the first few ids are not spilled */
    }
    /* Some seeds write no ids. */
    SCENARIO_CHECK(id_memory(&s, 0).evictions > 0 || (run->seed > 2 && id_memory(&s, 0).bytes == 0),
                   "no id was spilled, and they take %zu bytes", id_memory(&s, 0).bytes);
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

SCENARIO(bands_remember_ids_across_restarts, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    s.has_short_segments = true;
    bands_stage_begin(&s, DEDUP);
    for (int i = 0; i < 20; i++) {
        bands_stage_run_for(&s, SECOND_US / 4);
        restart(&s, 0);
    }
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

SCENARIO(bands_free_expired_ids_and_do_not_load_them, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, "weir.queue.dedup.ms", "20000");
    bands_stage_run_for(&s, 5ULL * SECOND_US);
    SCENARIO_CHECK(id_memory(&s, 0).bytes > 0 || run->seed > 2, "the ids are not counted");
    sim_run_for(run->sim, 80ULL * SECOND_US);
    SCENARIO_CHECK(id_memory(&s, 0).bytes == 0, "an idle queue keeps expired ids");
    restart(&s, 0);
    for (int ms = 0; ms < 500; ms++) {
        sim_run_for(run->sim, 1000);
        SCENARIO_CHECK(id_memory(&s, 0).largest.bytes < 32 << 10, "expired ids were loaded");
    }
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

/* The reader skips records in many blocks, and is then so late that they are due in all of them. */
SCENARIO(bands_survive_a_nemesis_in_passes_and_while_their_order_changes, SIM_FEW_SEEDS)
{
    const struct sim_profile profile = *sim_profile_of(run->sim);
    struct bands_stage s = bands_stage_of(run, run->seed % 3 == 0 ? 1 : 3);

    s.order = BANDS_PRIORITY;
    s.delay_ms_max = 30000;
    s.has_short_segments = true;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, 6ULL * SECOND_US);
    sim_run_for(run->sim, 12ULL * SECOND_US);
    bands_stage_run_for(&s, SECOND_US / 10);
    s.reorders = run->seed % 2 == 0;
    s.deletes = run->seed % 4 == 1;
    sim_profile_set(run->sim, &profile);
    struct nemesis *nemesis = cluster_stage_nemesis(&s.cluster, SECOND_US / 4, SECOND_US);
    bands_stage_run_for(&s, 5ULL * SECOND_US);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    (void)bands_stage_finish(&s);
    SCENARIO_CHECK(s.pass_runs > 0 || run->seed > 2, "no pass was made");
    bands_stage_end(&s);
}

static bool is_there(const struct bands_stage *s, const char *topic)
{
    for (int i = 0; i < s->cluster.count; i++) {
        if (image_topic_by_name(node_core(s->cluster.brokers[i].node, 0)->image, bytes_of(topic)) ==
            NULL) {
            return false;
        }
    }
    return true;
}

static void reassign(struct bands_stage *s)
{
    int32_t first = (int32_t)sim_random_below(s->random, 3);
    struct script_topic t = {.name = sim_random_below(s->random, 2) == 0 ? BANDS_TOPIC
                                                                         : "__share_group_state",
                             .partitions = 1,
                             .brokers = {first, (first + 1) % 3, (first + 2) % 3},
                             .replicas = (int32_t)sim_random_range(s->random, 1, 3)};

    bands_stage_run_for(s, SECOND_US);
    if (is_there(s, t.name)) {
        script_reassign(s->client, &t);
    }
}

SCENARIO(bands_and_queue_state_survive_moves_and_damaged_indexes, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 3);

    s.loses_ids = true;
    s.deletes = run->seed % 4 == 1;
    bands_stage_begin(&s, DEDUP);
    for (int i = 0; i < 6; i++) {
        int broker = (int)sim_random_below(s.random, 3);

        bands_stage_run_for(&s, SECOND_US);
        (void)each_file(&s, broker, ".lanes", flip_a_bit);
        if (sim_random_below(s.random, 3) == 0) {
            restart(&s, broker);
            bands_stage_run_for(&s, SECOND_US);
        } else {
            reassign(&s);
        }
    }
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

static bool try_delete_originals(struct bands_stage *s, int leader)
{
    const enum kafka_error error = bands_stage_trim(s, leader);

    SCENARIO_CHECK(error != KAFKA_NETWORK_EXCEPTION, "no response");
    return error == KAFKA_NONE;
}

static void delete_originals(struct bands_stage *s, int leader)
{
    SCENARIO_CHECK(try_delete_originals(s, leader), "the trim has failed");
}

static void fail_index_writes(const struct bands_stage *s)
{
    sim_disk_fault_add(sim_node_disk(s->cluster.brokers[0].machine),
                       &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                .path_part = ".lanes",
                                                .nth = 1,
                                                .for_ever = true,
                                                .err = ERR_NOSPACE});
}

SCENARIO(bands_keep_records_whose_ids_cannot_be_written, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    fail_index_writes(&s);
    bands_stage_run_for(&s, 2ULL * SECOND_US);
    (void)try_delete_originals(&s, 0);
    restart(&s, 0);
    sim_disk_faults_clear(sim_node_disk(s.cluster.brokers[0].machine));
    sim_run_for(run->sim, 2ULL * SECOND_US);
    delete_originals(&s, 0);
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

SCENARIO(bands_keep_records_of_an_idle_queue_only_until_their_ids_expire, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    bands_stage_begin(&s, DEDUP);
    fail_index_writes(&s);
    script_create(s.client, &(struct script_topic){"idle",
                                                   1,
                                                   {0},
                                                   1,
                                                   {"weir.queue", "true", "weir.queue.dedup.ms",
                                                    "20000", "retention.ms", "1000"}});
    (void)script_produce(s.client, 0, &(struct script_batch){"idle", 0, -1, 10, 5});
    sim_run_for(run->sim, 15ULL * SECOND_US);
    SCENARIO_CHECK(plog_start(script_replica(s.client, 0, "idle", 0)->log) == 0, "deleted early");
    sim_run_for(run->sim, 30ULL * SECOND_US);
    SCENARIO_CHECK(plog_start(script_replica(s.client, 0, "idle", 0)->log) == 5, "never deleted");
    bands_stage_end(&s);
}

/* The only replica loses power right after a trim, and is then moved twice, perhaps after the records were erased. */
SCENARIO(bands_keep_the_ids_of_deleted_records_through_power_cuts_and_moves, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 3);

    s.takes = false;
    s.has_short_segments = run->seed % 2 == 0;
    s.replicas = 1;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, 4ULL * SECOND_US);
    int leader = script_leader(s.client, BANDS_TOPIC, 0);

    delete_originals(&s, leader);
    cluster_stage_power_cut(&s.cluster, leader);
    sim_run_for(run->sim, (run->seed % 4 != 0 ? 130ULL : 5ULL) * SECOND_US);
    for (int move = 0; move < 2; move++, leader = (leader + 1) % 3) {
        script_reassign(s.client,
                        &(struct script_topic){BANDS_TOPIC, 1, {(leader + 1) % 3}, 1, {NULL}});
        for (int i = 0; bands_stage_partition(&s, leader) != NULL; i++) {
            SCENARIO_CHECK(i < 300, "the move does not finish");
            sim_run_for(run->sim, SECOND_US / 10);
        }
    }
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

static void corrupt_first_block(const struct bands_stage *s, int broker, const char *path)
{
    (void)sim_disk_flip(sim_node_disk(s->cluster.brokers[broker].machine), path, 20, 1);
}

SCENARIO(bands_wait_for_the_only_replica_with_the_ids_of_deleted_records, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 3);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, 4ULL * SECOND_US);
    const int holder = script_leader(s.client, BANDS_TOPIC, 0);

    delete_originals(&s, holder);
    sim_run_for(run->sim, 2ULL * SECOND_US);
    for (int i = 0; i < 3; i++) {
        sim_node_power_off(s.cluster.brokers[i].machine);
        cluster_stage_down(&s.cluster, i);
        (void)sim_node_restart(s.cluster.brokers[i].machine);
    }
    for (int i = 1; i < 3; i++) {
        (void)each_file(&s, (holder + i) % 3, ".lanes", corrupt_first_block);
        SCENARIO_CHECK(cluster_stage_up(&s.cluster, (holder + i) % 3), "no restart");
    }
    sim_run_for(run->sim, 90ULL * SECOND_US);
    SCENARIO_CHECK(cluster_stage_up(&s.cluster, holder), "no restart");
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

/* Changes the band of one of the first records to another valid band. */
static void change_a_band(const struct bands_stage *s, int broker, const char *path)
{
    (void)sim_disk_flip(sim_node_disk(s->cluster.brokers[broker].machine), path,
                        BAND_BLOCK_HEAD_BYTES + sim_random_below(s->random, BAND_BLOCK_RECORDS), 1);
}

/* The reader has skipped records, and finds the damage when they are due: by then their blocks are only on disk. */
SCENARIO(bands_rebuild_a_damaged_index_under_a_reader, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.delay_ms_max = 60000;
    s.stays_open = true;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, 5ULL * SECOND_US);
    sim_run_for(run->sim, 25ULL * SECOND_US);
    SCENARIO_CHECK(each_file(&s, 0, ".lanes", run->seed % 3 == 0 ? empty_it : change_a_band) > 0,
                   "there is no index");
    if (run->seed % 2 == 0) {
        restart(&s, 0);
    }
    sim_run_for(run->sim, 30ULL * SECOND_US);
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

SCENARIO(bands_and_queue_state_go_on_when_the_disk_is_full, SIM_FEW_SEEDS)
{
    const struct script_batch filler = {"filler", 0, -1, 100000, 5};
    struct bands_stage s = bands_stage_of(run, 1);

    bands_stage_begin(&s, DEDUP);
    script_create(s.client, &(struct script_topic){"filler", 1, {0}, 1, {NULL}});
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[0].machine);
    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                      .path_part = ".lanes",
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .err = ERR_NOSPACE});
    s.takes = false;
    bands_stage_run_for(&s, 3ULL * SECOND_US);
    sim_disk_capacity_set(disk, sim_disk_used(disk));
    for (int i = 0; script_produce(s.client, 0, &filler).error == KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < 200, "the disk does not become full");
    }
    s.record_count = plog_end(bands_stage_partition(&s, 0)->log);
    s.takes = true;
    bands_stage_run_for(&s, 3ULL * SECOND_US);
    for (int seconds = 0; s.confirmed_version == 0; seconds++) {
        /* The stage's load and the broker's own may fence each other for a while. */
        SCENARIO_CHECK(seconds < 30, "no change was stored on the full disk");
        bands_stage_run_for(&s, SECOND_US);
    }
    sim_disk_faults_clear(disk);
    sim_disk_capacity_set(disk, UINT64_MAX);
    s.record_count = BANDS_RECORDS_MAX;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

/* The partition's leader is cut off from the other replicas, but still reaches the store. */
SCENARIO(queue_state_fences_a_deposed_leader, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 4);

    s.replicas = 3;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, SECOND_US);
    script_reassign(s.client, &(struct script_topic){"__share_group_state", 1, {3}, 1, {NULL}});
    for (int round = 0; round < 4; round++) {
        bands_stage_run_for(&s, SECOND_US);
        int leader = script_leader(s.client, BANDS_TOPIC, 0);

        for (int i = 1; i < 3; i++) {
            sim_net_cut_both(s.cluster.brokers[leader].machine,
                             s.cluster.brokers[(leader + i) % 3].machine);
        }
        sim_node_suspend(s.cluster.brokers[leader].machine, 3 * SECOND_US / 2);
        bands_stage_run_for(&s, 2ULL * SECOND_US);
        sim_net_heal_all(run->sim);
    }
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

struct opening {
    struct durable_map *map; /* NULL if the map was fenced */
    bool is_loaded;
};

static enum err opening_entry(void *context, struct bytes group, uint64_t key, struct bytes value)
{
    (void)context, (void)group, (void)key, (void)value;
    return OK;
}

static void opening_loaded(void *context, int64_t valid_end)
{
    (void)valid_end;
    ((struct opening *)context)->is_loaded = true;
}

static void opening_committed(void *context, uint64_t mark)
{
    (void)context;
    SCENARIO_CHECK(mark == 0, "a fenced opening has written");
}

static void opening_close(void *context)
{
    struct opening *o = context;

    durable_map_close(o->map);
    o->map = NULL;
}

static void leave_and_run(struct sim *sim, struct core *c)
{
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(sim, SECOND_US);
}

/* Neither opening has written yet, so sequence numbers cannot tell them apart. */
SCENARIO(queue_state_fences_an_earlier_opening, SIM_FEW_SEEDS)
{
    static const struct durable_map_user user = {SHARE_STATE_TOPIC, opening_entry, opening_loaded,
                                                 opening_committed, opening_close};
    struct cluster_stage s = {.run = run, .count = 1};
    struct script_client *c = script_client_begin(&s);
    struct opening openings[2] = {0};

    script_create(c, &(struct script_topic){"t", 1, {0}, 1, {NULL}});
    struct partition *p = (struct partition *)(uintptr_t)script_replica(c, 0, "t", 0);

    for (size_t i = 0; i < COUNT_OF(openings); i++) {
        (void)core_act_as(p->core);
        SCENARIO_CHECK(durable_map_open(p, &user, &openings[i], &openings[i].map) == OK, "open");
        leave_and_run(run->sim, p->core);
        SCENARIO_CHECK(openings[i].is_loaded, "the map is not loaded");
    }
    (void)core_act_as(p->core);
    durable_map_put(openings[0].map, BYTES("group"), 0, BYTES("value"));
    opening_close(&openings[1]);
    leave_and_run(run->sim, p->core);
    SCENARIO_CHECK(openings[0].map == NULL, "the earlier opening is not fenced");
    script_client_end(c);
}

SCENARIO(queue_state_is_not_ahead_of_a_log_after_a_power_loss, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);
    struct sim_disk *disk;

    s.order = BANDS_PLAIN;
    s.record_count = 5000;
    bands_stage_begin(&s, NULL, NULL);
    disk = sim_node_disk(s.cluster.brokers[0].machine);
    for (int round = 0; round < 5; round++) {
        const struct core *c = bands_stage_partition(&s, 0)->core;
        char journal[16];

        bands_stage_run_for(&s, SECOND_US / 5);
        /* Only this core's journal is slow. */
        (void)snprintf(journal, sizeof(journal), "-%d-", c->index);
        sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                          .path_part = journal,
                                                          .nth = 1,
                                                          .for_ever = true,
                                                          .slow_us = SECOND_US});
        bands_stage_run_for(&s, SECOND_US / 5);
        sim_disk_faults_clear(disk);
        cluster_stage_power_cut(&s.cluster, 0);
    }
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

/* The state was written in a higher epoch, for records that are gone: what a forced recovery can leave. */
SCENARIO(queue_state_reports_records_that_the_log_has_lost, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.record_count = 500;
    s.delay_ms_max = 100;
    s.loses_records = true;
    bands_stage_begin(&s, DEDUP);
    bands_stage_partition(&s, 0)->replica.role.epoch += 5;
    SCENARIO_CHECK(bands_stage_finish(&s)->valid_end == INT64_MAX, "nothing was lost yet");
    node_stop_begin(s.cluster.brokers[0].node);
    cluster_stage_stop_end(&s.cluster, 0);
    SCENARIO_CHECK(each_file(&s, 0, "/" BANDS_TOPIC "/", empty_it) > 0, "there are no files");
    (void)sim_node_restart(s.cluster.brokers[0].machine);
    (void)cluster_stage_up(&s.cluster, 0);
    s.record_count = 0;
    SCENARIO_CHECK(bands_stage_finish(&s)->valid_end == 0, "the loss was not reported");
    bands_stage_end(&s);
}

static size_t stored_bytes(const struct bands_stage *s)
{
    const struct node *n = s->cluster.brokers[0].node;
    size_t bytes = 0;

    for (int i = 0; i < node_core_count(n); i++) {
        bytes += node_core(n, i)->memory[MEMORY_QUEUES].bytes;
    }
    return bytes;
}

SCENARIO(queue_state_goes_with_its_topic, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);
    struct delete_topics_request request;
    struct delete_topics_response response;

    s.delay_ms_max = 1000;
    bands_stage_begin(&s, DEDUP);
    (void)bands_stage_finish(&s);
    SCENARIO_CHECK(stored_bytes(&s) > 0, "nothing is stored");
    delete_topics_request_init(&request);
    request.topics = delete_topics_request_topics_new(run->arena, 1);
    request.topics.at[0] = (struct delete_topics_request_topic){.name = BYTES(BANDS_TOPIC)};
    request.timeout_ms = 10000;
    SCENARIO_CHECK(script_call(s.client, 0, API_DELETE_TOPICS, &request, &response), "no answer");
    sim_run_for(run->sim, sim_random_below(s.random, 5000));
    for (int round = 0; round < 3; round++) {
        cluster_stage_power_cut(&s.cluster, 0);
        sim_run_for(run->sim, 2ULL * SECOND_US);
        SCENARIO_CHECK(stored_bytes(&s) == 0, "%zu bytes are left", stored_bytes(&s));
    }
    SCENARIO_CHECK(each_file(&s, 0, ".lanes", NULL) == 0, "the index is left");
    bands_stage_end(&s);
}

static void check_not_deleted_early(const struct bands_stage *s, int64_t retention_ms)
{
    for (int i = 0; i < s->cluster.count; i++) {
        const struct partition *p = bands_stage_partition(s, i);
        int64_t due_ms = 0;

        for (int64_t offset = 0; p != NULL && offset < plog_start(p->log); offset++) {
            due_ms = MAX(due_ms, bands_stage_due_ms(s, offset));
        }
        SCENARIO_CHECK(p == NULL || bands_now_ms(p) + 1000 - due_ms >= retention_ms,
                       "broker %d has deleted a record too soon after it was due", i);
    }
}

SCENARIO(bands_hold_retention_back_until_records_were_due, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, run->seed % 2 == 0 ? 1 : 3);

    s.takes = false;
    s.delay_ms_max = 15000;
    bands_stage_begin(&s, "retention.ms", "3000");
    for (int second = 0; second < 25; second++) {
        bands_stage_run_for(&s, SECOND_US);
        check_not_deleted_early(&s, 3000);
        if (second % 6 == 5) {
            cluster_stage_blackout(&s.cluster);
        }
    }
    bands_stage_run_for(&s, 2ULL * SECOND_US);
    for (int i = 0; i < s.cluster.count; i++) {
        SCENARIO_CHECK(plog_start(bands_stage_partition(&s, i)->log) == s.record_count,
                       "broker %d keeps records too long", i);
        SCENARIO_CHECK(each_file(&s, i, ".lanes", NULL) == 0, "broker %d keeps its index", i);
    }
    bands_stage_end(&s);
}

static void damage_first_batch(const struct bands_stage *s, int broker, const char *path)
{
    if (strstr(path, "00000000000000000000.log") != NULL) {
        (void)sim_disk_flip(sim_node_disk(s->cluster.brokers[broker].machine), path, 300, 1);
    }
}

SCENARIO(bands_do_not_keep_damaged_records_for_ever, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    s.record_count = 2000;
    s.delay_ms_max = 1000;
    bands_stage_begin(&s, "weir.queue.delay.max.ms", "10000");
    bands_stage_run_for(&s, SECOND_US);
    restart(&s, 0);
    SCENARIO_CHECK(each_file(&s, 0, "/" BANDS_TOPIC "/", damage_first_batch) > 0, "no files");
    restart(&s, 0);
    sim_run_for(run->sim, SECOND_US);
    bands_stage_partition(&s, 0)->settings.retention_ms = 1000;
    sim_run_for(run->sim, 4ULL * SECOND_US);
    SCENARIO_CHECK(plog_start(bands_stage_partition(&s, 0)->log) == 0, "they were deleted early");
    sim_run_for(run->sim, 10ULL * SECOND_US);
    SCENARIO_CHECK(plog_start(bands_stage_partition(&s, 0)->log) == s.record_count, "they stay");
    bands_stage_end(&s);
}

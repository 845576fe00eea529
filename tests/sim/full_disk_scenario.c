/* tests/sim/full_disk_scenario.c: a disk that fills up repeatedly, and each way to free space.
 *
 * PROMISE  Producers get KAFKA_STORAGE_ERROR. Retention, DeleteRecords and topic deletion still work, also after a kill, a power
 *          cut or a clean shutdown on the full disk. Soon afterwards producers succeed without operator action, and every
 *          request completes without an error.
 * CLIENT   One actor with one connection and one request at a time. It resends a request after a disconnect.
 */
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/node_life.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/partition.h"
#include "protocol/batch_builder.h"
#include "schema/create_topics.h"
#include "schema/delete_records.h"
#include "schema/delete_topics.h"
#include "schema/incremental_alter_configs.h"
#include "schema/produce.h"
#include "storage/reserve.h"
#include "storage/storage_internal.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/scenario.h"

#include <stdio.h>

enum {
    PORT = 9092,
    TOPIC_RESOURCE = 2,
    STEP_US = 5000,
    BACKOFF_US = 200000, /* a producer's backoff after an error */
    ARENA_BYTES = 16 << 20,
    VALUE_BYTES = 300000,
    DISK_BYTES_MIN = 48 << 20,
    DISK_BYTES_MAX = 64 << 20,
    FILLED_US_MAX = 900000000,
    SERVED_US_MAX = 20000000,
    ROUNDS_MAX = 2,
    MANY_CORES = 6,
    LITTLE_BYTES = 1 << 20,
    DOWN_US_MAX = 1000000,
};

#define TOPIC "full"

enum way { BY_REQUEST, BY_AGE, BY_SIZE, BY_DELETION, WAYS };
enum step { CREATES, KEEPS_ALL, FILLS, IS_FULL, MAKES_ROOM, CREATES_AGAIN, PRODUCES, IS_SERVED };

struct client {
    struct kafka_link link;
    struct env_thread *thread;
    struct arena arena;
    enum step step;
    enum way way;
    int64_t trim_offset; /* 0: the high watermark */
    bool waits, stopping;
    uint64_t pause_until_us;
};

/* ---- requests ---- */

static void ask_topic(struct client *c)
{
    struct create_topics_request rq;

    create_topics_request_init(&rq);
    rq.topics = create_topics_request_topics_new(&c->arena, 1);
    rq.topics.at[0].name = BYTES(TOPIC);
    rq.topics.at[0].num_partitions = 1;
    rq.topics.at[0].replication_factor = 1;
    rq.topics.at[0].configs = create_topics_request_configs_new(&c->arena, 1);
    rq.topics.at[0].configs.at[0].name = BYTES("segment.bytes");
    rq.topics.at[0].configs.at[0].value = BYTES("1048576");
    kafka_link_send(&c->link, API_CREATE_TOPICS, 5, &rq, 0);
}

static void ask_retention(struct client *c, struct bytes ms, struct bytes bytes)
{
    struct incremental_alter_configs_request rq;

    incremental_alter_configs_request_init(&rq);
    rq.resources = incremental_alter_configs_request_resources_new(&c->arena, 1);
    rq.resources.at[0].resource_type = TOPIC_RESOURCE;
    rq.resources.at[0].resource_name = BYTES(TOPIC);
    rq.resources.at[0].configs = incremental_alter_configs_request_configs_new(&c->arena, 2);
    rq.resources.at[0].configs.at[0].name = BYTES("retention.ms");
    rq.resources.at[0].configs.at[0].value = ms;
    rq.resources.at[0].configs.at[1].name = BYTES("retention.bytes");
    rq.resources.at[0].configs.at[1].value = bytes;
    kafka_link_send(&c->link, API_INCREMENTAL_ALTER_CONFIGS, 1, &rq, 0);
}

static void ask_to_trim(struct client *c)
{
    struct delete_records_request rq;

    delete_records_request_init(&rq);
    rq.timeout_ms = 5000;
    rq.topics = delete_records_request_topics_new(&c->arena, 1);
    rq.topics.at[0].name = BYTES(TOPIC);
    rq.topics.at[0].partitions = delete_records_request_partitions_new(&c->arena, 1);
    rq.topics.at[0].partitions.at[0].offset = c->trim_offset > 0 ? c->trim_offset : -1;
    kafka_link_send(&c->link, API_DELETE_RECORDS, 2, &rq, 0);
}

static void ask_to_delete(struct client *c)
{
    struct delete_topics_request rq;

    delete_topics_request_init(&rq);
    rq.timeout_ms = 5000;
    rq.topic_names = string_array_new(&c->arena, 1);
    rq.topic_names.at[0] = BYTES(TOPIC);
    kafka_link_send(&c->link, API_DELETE_TOPICS, 5, &rq, 0);
}

static void produce(struct client *c)
{
    struct batch_builder b;
    struct batch_builder_options o = batch_builder_options_default();
    struct produce_request rq;
    struct buf out;

    batch_builder_init(&b, 1 << 20);
    ASSERT(
        batch_builder_add(&b, &(struct batch_builder_record){
                                  .timestamp_ms = 1000,
                                  .value = arena_format(&c->arena, "%*s", VALUE_BYTES, "")}) == OK);
    buf_init(&out, 1 << 20);
    ASSERT(batch_builder_finish(&b, &o, &out) == OK);
    produce_request_init(&rq);
    rq.acks = -1;
    rq.timeout_ms = 5000;
    rq.topic_data = produce_request_topics_new(&c->arena, 1);
    rq.topic_data.at[0].name = BYTES(TOPIC);
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(&c->arena, 1);
    rq.topic_data.at[0].partition_data.at[0].records = buf_view(&out);
    kafka_link_send(&c->link, API_PRODUCE, 8, &rq, 0);
    buf_deinit(&out);
    batch_builder_deinit(&b);
}

static void make_room(struct client *c)
{
    switch (c->way) {
    case BY_REQUEST:
        ask_to_trim(c);
        break;
    case BY_AGE:
        ask_retention(c, BYTES("10"), BYTES("-1"));
        break;
    case BY_SIZE:
        ask_retention(c, BYTES("-1"), BYTES("1000000"));
        break;
    case BY_DELETION:
    case WAYS:
        ask_to_delete(c);
        break;
    }
}

static void go_on(struct client *c)
{
    arena_reset(&c->arena);
    if (!c->link.connected || c->waits || env_now_us(c->link.env) < c->pause_until_us ||
        c->step == IS_FULL || c->step == IS_SERVED) {
        return;
    }
    c->waits = true;
    if (c->step == CREATES || c->step == CREATES_AGAIN) {
        ask_topic(c);
    } else if (c->step == KEEPS_ALL) {
        ask_retention(c, BYTES("-1"), BYTES("-1"));
    } else if (c->step == MAKES_ROOM) {
        make_room(c);
    } else {
        produce(c);
    }
}

/* ---- responses ---- */

static void produced(struct client *c, enum kafka_error e)
{
    if (c->step == PRODUCES && e == KAFKA_NONE) {
        c->step = IS_SERVED;
    } else if (c->step == FILLS && e == KAFKA_STORAGE_ERROR) {
        c->step = IS_FULL;
    } else if (e != KAFKA_NONE) {
        SCENARIO_CHECK(kafka_error_info(e)->retriable, "a producer hears %s",
                       kafka_error_info(e)->name);
        c->pause_until_us = env_now_us(c->link.env) + BACKOFF_US;
    }
}

static enum kafka_error error_of(struct client *c, const struct kafka_link_waiting *asked,
                                 struct bytes body)
{
    struct create_topics_response created;
    struct incremental_alter_configs_response altered;
    struct delete_records_response trimmed;
    struct delete_topics_response deleted;
    struct produce_response rs;

    switch (asked->api) {
    case API_CREATE_TOPICS:
        ASSERT(create_topics_response_read(&c->arena, body, asked->version, &created) == OK);
        return created.topics.at[0].error_code;
    case API_INCREMENTAL_ALTER_CONFIGS:
        ASSERT(incremental_alter_configs_response_read(&c->arena, body, asked->version, &altered) ==
               OK);
        return altered.responses.at[0].error_code;
    case API_DELETE_RECORDS:
        ASSERT(delete_records_response_read(&c->arena, body, asked->version, &trimmed) == OK);
        return trimmed.topics.at[0].partitions.at[0].error_code;
    case API_DELETE_TOPICS:
        ASSERT(delete_topics_response_read(&c->arena, body, asked->version, &deleted) == OK);
        return deleted.responses.at[0].error_code;
    default:
        ASSERT(produce_response_read(&c->arena, body, asked->version, &rs) == OK);
        return rs.responses.at[0].partition_responses.at[0].error_code;
    }
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct client *c = context;

    arena_reset(&c->arena);
    enum kafka_error e = error_of(c, asked, body);
    c->waits = false;
    if (asked->api == API_PRODUCE) {
        produced(c, e);
        return;
    }
    /* The first response may have been lost in a disconnect. */
    bool again = (asked->api == API_CREATE_TOPICS && e == KAFKA_TOPIC_ALREADY_EXISTS) ||
                 (asked->api == API_DELETE_TOPICS && e == KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    SCENARIO_CHECK(e == KAFKA_NONE || again, "on a full disk api %d gets %s", asked->api,
                   kafka_error_info(e)->name);
    c->step++;
}

static void connection_changed(void *context)
{
    ((struct client *)context)->waits = false;
}

static bool step(void *context)
{
    struct client *c = context;

    kafka_link_poll(&c->link, STEP_US);
    go_on(c);
    return !c->stopping;
}

static void client_begin(struct client *c, struct sim *sim)
{
    struct env *e = sim_node_env(sim_node_add(sim, "10.0.1.1"));

    arena_init(&c->arena, ARENA_BYTES);
    kafka_link_init(&c->link, e, "10.0.0.1", PORT);
    c->link.up = c->link.down = connection_changed;
    c->link.answer = answer;
    c->link.context = c;
    ASSERT(env_thread_start(e, "client", step, c, &c->thread) == OK);
}

static void client_end(struct client *c)
{
    c->stopping = true;
    env_wake(c->link.env, c->link.poller);
    env_thread_join(c->link.env, c->thread);
    kafka_link_deinit(&c->link);
    arena_deinit(&c->arena);
}

/* ---- the world ---- */

struct world {
    struct sim *sim;
    struct sim_random *random;
    struct sim_node *machine;
    struct config *config;
    struct node *node;
    struct client *client;
    bool is_tight; /* see leave_little_room() */
};

static void broker_start(struct world *w)
{
    struct node_options options = {
        .env = sim_node_env(w->machine),
        .config = w->config,
        .data_dir = BYTES("/data"),
        .core_count = w->is_tight ? MANY_CORES : (int)sim_random_range(w->random, 1, 3),
        .memory_bytes = 64 << 20};

    SCENARIO_CHECK(node_new(&options, &w->node) == OK && node_start(w->node) == OK,
                   "it does not start on a full disk: %s", err_crumb());
}

static bool has_stopped(void *context)
{
    const struct world *w = context;

    return node_stopped(w->node);
}

static void restart(struct world *w)
{
    uint64_t how = sim_random_below(w->random, 3);

    sim_note(w->sim, how == 0 ? "kill -9" : how == 1 ? "power cut" : "clean stop");
    if (how == 2) {
        node_stop_begin(w->node);
        SCENARIO_CHECK(sim_run_until(w->sim, has_stopped, w, SERVED_US_MAX), "it does not stop");
        enum err e = node_stop(w->node); /* unflushed data stays in the journals */
        SCENARIO_CHECK(e == OK || e == ERR_NOSPACE, "a clean stop: %s", err_crumb());
    }
    if (how == 1) {
        sim_node_power_off(w->machine);
    } else {
        sim_node_kill(w->machine);
    }
    node_free(w->node);
    sim_run_for(w->sim, 1 + sim_random_below(w->random, DOWN_US_MAX));
    (void)sim_node_restart(w->machine);
    broker_start(w);
}

static bool is_full(void *context)
{
    return ((const struct world *)context)->client->step == IS_FULL;
}

static bool is_served(void *context)
{
    return ((const struct world *)context)->client->step == IS_SERVED;
}

/* Restarts with so little room that only some cores get their reserve. */
static void leave_little_room(struct world *w)
{
    struct sim_disk *disk = sim_node_disk(w->machine);

    sim_node_kill(w->machine);
    node_free(w->node);
    SCENARIO_CHECK(reserve_remove_all(sim_node_restart(w->machine), "/data") == OK, "%s",
                   err_crumb());
    sim_disk_capacity_set(disk, sim_disk_used(disk) +
                                    sim_random_range(w->random, LITTLE_BYTES, 2ULL * LITTLE_BYTES));
    broker_start(w);
    sim_run_for(w->sim, DOWN_US_MAX);
}

static void fill_and_make_room(struct world *w)
{
    struct client *c = w->client;

    c->step = CREATES;
    c->way = (enum way)sim_random_below(w->random, WAYS);
    SCENARIO_CHECK(sim_run_until(w->sim, is_full, w, FILLED_US_MAX),
                   "the disk does not get full: step %d", (int)c->step);
    sim_run_for(w->sim, sim_random_below(w->random, DOWN_US_MAX));
    if (sim_random_below(w->random, 2) == 0 || w->is_tight) {
        restart(w);
    }
    if (w->is_tight) {
        leave_little_room(w);
    }
    sim_note(w->sim, "room is made: way %d", (int)c->way);
    c->step = MAKES_ROOM;
    SCENARIO_CHECK(sim_run_until(w->sim, is_served, w, SERVED_US_MAX),
                   "way %d to make room: producers are not served, step %d", (int)c->way,
                   (int)c->step);
}

static struct world world_begin(struct scenario_run *run, bool is_tight)
{
    struct world w = {.sim = run->sim,
                      .is_tight = is_tight,
                      .random = sim_random(run->sim),
                      .machine = sim_node_add(run->sim, "10.0.0.1"),
                      .client = ARENA_NEW(run->arena, struct client)};

    SCENARIO_CHECK(config_new(&w.config) == OK &&
                       config_set(w.config, BYTES("weir.journal.bytes"), BYTES("16777216"),
                                  CONFIG_FROM_SET) == OK,
                   "config");
    struct sim_profile p = *sim_profile_of(w.sim);
    p.reserves_nothing = p.copies_on_write = p.full_at_sync =
        false; /* otherwise no space can be reserved */
    sim_profile_set(w.sim, &p);
    sim_disk_capacity_set(sim_node_disk(w.machine),
                          sim_random_range(w.random, DISK_BYTES_MIN, DISK_BYTES_MAX));
    broker_start(&w);
    client_begin(w.client, w.sim);
    return w;
}

static void world_end(struct world *w)
{
    sim_node_kill(w->machine);
    node_free(w->node);
    client_end(w->client);
    config_free(w->config);
}

static void play(struct scenario_run *run, bool is_tight)
{
    struct world w = world_begin(run, is_tight);

    for (int i = (int)sim_random_range(w.random, 1, ROUNDS_MAX); i > 0; i--) {
        fill_and_make_room(&w);
    }
    world_end(&w);
}

SCENARIO(a_full_disk_is_emptied_by_each_means_of_kafka, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    play(run, false);
}

SCENARIO(a_full_disk_is_emptied_by_a_core_without_a_reserve, SIM_FEW_SEEDS)
{
    play(run, true);
}

static struct partition *topic_partition(const struct world *w)
{
    const struct image_topic *topic =
        image_topic_by_name(node_core(w->node, 0)->image, BYTES(TOPIC));

    return partition_find(node_core(w->node, core_of_partition(w->node, &topic->id, 0)), &topic->id,
                          0);
}

static struct plog *topic_log(const struct world *w)
{
    return topic_partition(w)->log;
}

static bool is_trimmed(void *context)
{
    return ((const struct world *)context)->client->step > MAKES_ROOM;
}

static void restart_without_checkpoint(struct world *w)
{
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];

    plog_dir(topic_log(w), dir);
    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", dir);
    node_stop_begin(w->node);
    SCENARIO_CHECK(sim_run_until(w->sim, has_stopped, w, SERVED_US_MAX) && node_stop(w->node) == OK,
                   "the clean shutdown fails");
    sim_node_kill(w->machine);
    node_free(w->node);
    struct env *env = sim_node_restart(w->machine);

    ASSERT(env_unlink(env, path) == OK && env_sync_dir(env, dir) == OK);
    broker_start(w);
    sim_run_for(w->sim, DOWN_US_MAX);
}

/* The trim frees no segment, so the log still refuses records when it appends its start entry. */
SCENARIO(a_trim_on_a_full_disk_survives_the_loss_of_the_checkpoint, SIM_FEW_SEEDS)
{
    struct world w = world_begin(run, false);

    SCENARIO_CHECK(sim_run_until(w.sim, is_full, &w, FILLED_US_MAX), "the disk does not get full");
    w.client->trim_offset = 1;
    w.client->step = MAKES_ROOM;
    SCENARIO_CHECK(sim_run_until(w.sim, is_trimmed, &w, SERVED_US_MAX), "the trim does not finish");
    if (run->seed % 2 == 0) {
        restart(&w);
    }
    sim_disk_capacity_set(sim_node_disk(w.machine), 4ULL * DISK_BYTES_MAX);
    SCENARIO_CHECK(sim_run_until(w.sim, is_served, &w, SERVED_US_MAX), "producers are not served");
    restart_without_checkpoint(&w);
    SCENARIO_CHECK(plog_start(topic_log(&w)) == 1, "the trimmed record is back");
    world_end(&w);
}

static bool has_records(void *context)
{
    const struct world *w = context;

    return w->client->step == FILLS && plog_durable_end(topic_log(w)) > 1;
}

SCENARIO(a_retention_check_appends_a_log_start_that_has_no_entry, SIM_FEW_SEEDS)
{
    struct world w = world_begin(run, false);
    uint64_t ticket;

    sim_disk_capacity_set(sim_node_disk(w.machine), 4ULL * DISK_BYTES_MAX);
    SCENARIO_CHECK(sim_run_until(w.sim, has_records, &w, FILLED_US_MAX), "nothing is produced");
    w.client->step = IS_SERVED;
    struct partition *p = topic_partition(&w);

    (void)core_act_as(p->core);
    ASSERT(plog_start_set(p->log, 1, &ticket) == OK);
    maintenance_retain(p);
    (void)core_act_as(NULL);
    env_wake(p->core->env, p->core->poller);
    restart_without_checkpoint(&w);
    SCENARIO_CHECK(plog_start(topic_log(&w)) == 1, "the trimmed record is back");
    world_end(&w);
}

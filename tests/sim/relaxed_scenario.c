/* tests/sim/relaxed_scenario.c: power loss with records that were acknowledged before they were durable.
 *
 * A log may lose such records and reuse their offsets. A consumer that follows KIP-320 must detect this from the leader epoch,
 * seek back to the truncation point, and in the end have seen exactly what the log holds.
 * An fsync fails before each power cut, so that there is something to lose.
 *
 * CLIENT   One actor with one connection. It produces with acks=1 and fetches with its known epoch. It requests Metadata when
 *          it connects or is fenced, and OffsetForLeaderEpoch when the epoch has increased.
 */
#include "broker/config/config.h"
#include "broker/node_life.h"
#include "protocol/batch_builder.h"
#include "protocol/record_batch.h"
#include "schema/create_topics.h"
#include "schema/fetch.h"
#include "schema/metadata.h"
#include "schema/offset_for_leader_epoch.h"
#include "schema/produce.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/scenario.h"

enum {
    PORT = 9092,
    STEP_US = 5000,
    ARENA_BYTES = 16 << 20,
    OFFSETS_MAX = 4096,
    VALUES_MAX = 300,
    CUTS_MAX = 6,
    CUT_EVERY_US = 600000,
    QUIET_US = 60000000,
};

#define TOPIC "loose"

struct client {
    struct kafka_link link;
    struct env_thread *thread;
    struct arena arena;
    bool reads_only, stopping;

    bool topic_there, producing, asking; /* one request of each kind at a time */
    int32_t sent;
    int64_t acked_end; /* from the last Produce response */

    int32_t epoch, epoch_read;         /* from Metadata, and from the last batch read; -1: none */
    bool epoch_known, epoch_validated; /* since the last connection or fence */
    int64_t position;
    int64_t sum[OFFSETS_MAX]; /* each offset's batch base timestamp, which is unique */
    int went_back;
};

static void ask_topic(struct client *c)
{
    struct create_topics_request rq;

    create_topics_request_init(&rq);
    rq.topics = create_topics_request_topics_new(&c->arena, 1);
    rq.topics.at[0].name = BYTES(TOPIC);
    rq.topics.at[0].num_partitions = 1;
    rq.topics.at[0].replication_factor = 1;
    kafka_link_send(&c->link, API_CREATE_TOPICS, 5, &rq, 0);
}

static void ask_epoch(struct client *c)
{
    struct metadata_request rq;

    metadata_request_init(&rq);
    rq.topics = metadata_request_topics_new(&c->arena, 1);
    rq.topics.at[0].name = BYTES(TOPIC);
    kafka_link_send(&c->link, API_METADATA, 9, &rq, 0);
}

static void ask_end_of_epoch(struct client *c)
{
    struct offset_for_leader_epoch_request rq;

    offset_for_leader_epoch_request_init(&rq);
    rq.replica_id = -1;
    rq.topics = offset_for_leader_epoch_request_topics_new(&c->arena, 1);
    rq.topics.at[0].topic = BYTES(TOPIC);
    rq.topics.at[0].partitions = offset_for_leader_epoch_request_partitions_new(&c->arena, 1);
    rq.topics.at[0].partitions.at[0].current_leader_epoch = c->epoch;
    rq.topics.at[0].partitions.at[0].leader_epoch = c->epoch_read;
    kafka_link_send(&c->link, API_OFFSET_FOR_LEADER_EPOCH, 3, &rq, 0);
}

static void ask_records(struct client *c)
{
    struct fetch_request rq;

    fetch_request_init(&rq);
    rq.max_wait_ms = 20;
    rq.min_bytes = 1;
    rq.max_bytes = 10000;
    rq.session_epoch = -1;
    rq.topics = fetch_request_topics_new(&c->arena, 1);
    rq.topics.at[0].topic = BYTES(TOPIC);
    rq.topics.at[0].partitions = fetch_request_partitions_new(&c->arena, 1);
    rq.topics.at[0].partitions.at[0].fetch_offset = c->position;
    rq.topics.at[0].partitions.at[0].current_leader_epoch = c->epoch;
    rq.topics.at[0].partitions.at[0].partition_max_bytes = 10000;
    kafka_link_send(&c->link, API_FETCH, 11, &rq, 0);
}

static void produce(struct client *c)
{
    struct batch_builder_options o = batch_builder_options_default();
    struct batch_builder b;
    struct produce_request rq;
    struct buf out;

    c->sent++;
    batch_builder_init(&b, 1 << 16);
    for (int i = 0; i < 1 + c->sent % 3; i++) {
        struct batch_builder_record r = {.timestamp_ms = c->sent, .value = BYTES("value")};
        ASSERT(batch_builder_add(&b, &r) == OK);
    }
    buf_init(&out, 1 << 16);
    ASSERT(batch_builder_finish(&b, &o, &out) == OK);
    produce_request_init(&rq);
    rq.acks = 1;
    rq.timeout_ms = 5000;
    rq.topic_data = produce_request_topics_new(&c->arena, 1);
    rq.topic_data.at[0].name = BYTES(TOPIC);
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(&c->arena, 1);
    rq.topic_data.at[0].partition_data.at[0].records = buf_view(&out);
    kafka_link_send(&c->link, API_PRODUCE, 8, &rq, 0);
    buf_deinit(&out);
    batch_builder_deinit(&b);
    c->producing = true;
}

/* ---- responses ---- */

static void go_back_to(struct client *c, int64_t end)
{
    if (end < c->position) {
        c->position = end;
        c->went_back++;
    }
}

static void take_epoch(struct client *c, const struct metadata_response *rs)
{
    const struct metadata_response_topic *t = &rs->topics.at[0];

    if (t->error_code != KAFKA_NONE) {
        return;
    }
    SCENARIO_CHECK(t->partitions.at[0].leader_epoch >= c->epoch, "the leader epoch fell to %d",
                   t->partitions.at[0].leader_epoch);
    c->epoch = t->partitions.at[0].leader_epoch;
    c->epoch_known = true;
    c->epoch_validated = c->epoch_read == -1 || c->epoch_read == c->epoch;
}

static void take_records(struct client *c, struct bytes records)
{
    struct batch b;

    while (batch_next(&records, &b) == OK) {
        int64_t end = batch_next_offset(&b.header);

        SCENARIO_CHECK(end <= OFFSETS_MAX, "offset %lld", (long long)end);
        SCENARIO_CHECK(b.header.base_offset <= c->position, "a gap before %lld",
                       (long long)b.header.base_offset);
        for (; c->position < end; c->position++) {
            c->sum[c->position] = b.header.base_timestamp;
        }
        c->epoch_read = b.header.leader_epoch;
    }
}

static void take_fetched(struct client *c, const struct fetch_response_partition *p)
{
    enum kafka_error e = p->error_code;

    if (e == KAFKA_NONE) {
        take_records(c, p->records);
        return;
    }
    SCENARIO_CHECK(e == KAFKA_FENCED_LEADER_EPOCH || e == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
                       e == KAFKA_NOT_LEADER_OR_FOLLOWER,
                   "a fetch at %lld in epoch %d: %s", (long long)c->position, c->epoch,
                   kafka_error_info(e)->name);
    c->epoch_known = false;
}

static void take_end_of_epoch(struct client *c,
                              const struct offset_for_leader_epoch_response_partition *p)
{
    if (p->error_code != KAFKA_NONE) {
        c->epoch_known = false;
        return;
    }
    go_back_to(c, p->end_offset);
    c->epoch_validated = true;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct client *c = context;
    struct metadata_response metadata;
    struct offset_for_leader_epoch_response end;
    struct fetch_response fetched;

    arena_reset(&c->arena);
    if (asked->api == API_PRODUCE) {
        c->producing = false; /* continue with the next value, acknowledged or not */
        return;
    }
    c->asking = false;
    if (asked->api == API_CREATE_TOPICS) {
        c->topic_there = true;
    } else if (asked->api == API_METADATA) {
        ASSERT(metadata_response_read(&c->arena, body, asked->version, &metadata) == OK);
        take_epoch(c, &metadata);
    } else if (asked->api == API_OFFSET_FOR_LEADER_EPOCH) {
        ASSERT(offset_for_leader_epoch_response_read(&c->arena, body, asked->version, &end) == OK);
        take_end_of_epoch(c, &end.topics.at[0].partitions.at[0]);
    } else {
        ASSERT(fetch_response_read(&c->arena, body, asked->version, &fetched) == OK);
        take_fetched(c, &fetched.responses.at[0].partitions.at[0]);
    }
}

static void connection_changed(void *context)
{
    struct client *c = context;

    c->producing = c->asking = c->topic_there = false;
    c->epoch_known = false;
}

static void go_on(struct client *c)
{
    arena_reset(&c->arena);
    if (!c->link.connected) {
        return;
    }
    if (c->topic_there && !c->producing && !c->reads_only && c->sent < VALUES_MAX) {
        produce(c);
    }
    if (c->asking) {
        return;
    }
    c->asking = true;
    if (!c->topic_there) {
        ask_topic(c);
    } else if (!c->epoch_known) {
        ask_epoch(c);
    } else if (!c->epoch_validated) {
        ask_end_of_epoch(c);
    } else {
        ask_records(c);
    }
}

static bool step(void *context)
{
    struct client *c = context;

    kafka_link_poll(&c->link, STEP_US);
    go_on(c);
    return !c->stopping;
}

static void client_begin(struct client *c, struct sim *sim, const char *host)
{
    struct env *e = sim_node_env(sim_node_add(sim, host));

    c->epoch = c->epoch_read = -1;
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

static struct node *broker_start(struct sim_node *machine, const struct config *config, int cores)
{
    struct node *n = NULL;
    struct node_options options = {.env = sim_node_env(machine),
                                   .config = config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = cores,
                                   .memory_bytes = 64 << 20};

    SCENARIO_CHECK(node_new(&options, &n) == OK && node_start(n) == OK, "start: %s", err_crumb());
    return n;
}

struct pair {
    struct client *old, *fresh;
};

static bool both_at_the_end(void *context)
{
    const struct pair *p = context;

    return p->old->sent == VALUES_MAX && !p->old->producing && p->fresh->position > 0 &&
           p->fresh->position == p->old->position && p->old->epoch_validated && p->old->epoch_known;
}

SCENARIO(consumers_notice_that_offsets_are_given_again, 0)
{
    struct sim *sim = run->sim;
    struct sim_random *random = sim_random(sim);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct client *old = ARENA_NEW(run->arena, struct client);
    struct client *fresh = ARENA_NEW(run->arena, struct client);
    struct config *config;
    int cuts = (int)sim_random_range(random, 1, CUTS_MAX);

    SCENARIO_CHECK(config_new(&config) == OK, "config");
    struct node *n = broker_start(machine, config, 1);
    client_begin(old, sim, "10.0.1.1");
    for (int i = 0; i < cuts; i++) {
        sim_run_for(sim, sim_random_below(random, CUT_EVERY_US));
        sim_disk_fault_add(sim_node_disk(machine), &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                                            .path_part = "journal",
                                                                            .nth = 1,
                                                                            .for_ever = true,
                                                                            .err = ERR_IO});
        sim_run_for(sim, sim_random_below(random, CUT_EVERY_US));
        sim_node_power_off(machine);
        sim_disk_faults_clear(sim_node_disk(machine));
        node_free(n);
        (void)sim_node_restart(machine);
        n = broker_start(machine, config, (int)sim_random_range(random, 1, 3));
    }
    fresh->reads_only = true;
    sim_run_for(sim, CUT_EVERY_US);
    client_begin(fresh, sim, "10.0.1.2");
    SCENARIO_CHECK(sim_run_until(sim, both_at_the_end, &(struct pair){old, fresh}, QUIET_US),
                   "the old consumer is at %lld, a new one at %lld", (long long)old->position,
                   (long long)fresh->position);
    sim_note(sim, "went back %d times in %d power cuts", old->went_back, cuts);
    for (int64_t at = 0; at < fresh->position; at++) {
        SCENARIO_CHECK(old->sum[at] == fresh->sum[at], "offset %lld: saw %lld, there is %lld",
                       (long long)at, (long long)old->sum[at], (long long)fresh->sum[at]);
    }
    sim_node_kill(machine);
    node_free(n);
    client_end(old);
    client_end(fresh);
    config_free(config);
}

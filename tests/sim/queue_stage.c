/* tests/sim/queue_stage.c: sets a work queue up, and compares what the brokers say at the end with the ledger.
 *
 * A history of older records makes the log long without making the run long: the group starts after it.
 */
#include "tests/sim/queue_stage.h"

#include "broker/core/node.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_metrics.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/find_coordinator.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/script_records.h"

enum {
    SET_UP_TRIES = 100,
    RETRY_US = 100 * 1000,
    READY_US = 30 * 1000 * 1000,
    WORK_US_MAX = 500 * 1000,
    HISTORY_BATCH = 500,
    HISTORY_VALUE_BYTES = 60,
    JOB_BYTES_MAX = 180, /* with all headers, in a batch of its own */
    TRANSACTION_KEY = 1, /* FindCoordinator's key type */
};

static const char *text(const struct queue_stage *q, int64_t number)
{
    return (const char *)arena_format(script_client_arena(q->admin), "%" PRId64, number).at;
}

/* ---- setting up ---- */

static void create_topics(struct queue_stage *q)
{
    const bool has_ids = (q->ledger.features & QUEUE_IDS) != 0;
    struct script_topic topic = {
        .name = QUEUE_TOPIC,
        .partitions = QUEUE_PARTITIONS,
        .brokers = {0, 1, 2},
        .replicas = q->replicas,
        .settings = {"weir.queue", q->is_queue_topic ? "true" : "false", "weir.queue.dedup.ms",
                     has_ids ? "3600000" : "0", "weir.queue.depth.max",
                     text(q, q->depth_max > 0 && !q->limits_bytes ? q->depth_max : -1)}};
    const char **more = topic.settings;

    while (*more != NULL) {
        more++;
    }
    if (q->deletes_finished) {
        *more++ = "weir.queue.delete.finished";
        *more++ = "true";
        *more++ = "segment.ms";
        *more++ = "1000";
    }
    if ((q->ledger.features & QUEUE_TRANSACTION_IDS) != 0) {
        *more++ = "weir.queue.dedup.transactions";
        *more++ = "true";
    }
    if (q->limits_bytes) {
        *more++ = "weir.queue.depth.max.bytes";
        *more++ = text(q, (int64_t)q->depth_max * JOB_BYTES_MAX);
    }
    if (q->ledger.overflow_depth > 0) {
        *more++ = "weir.queue.overflow";
        *more = (q->ledger.features & QUEUE_DROPS) != 0 ? "drop-oldest" : "dead-letter";
    }
    script_create(q->admin, &topic);
    script_create(q->admin, &(struct script_topic){
                                .name = QUEUE_DEAD_TOPIC,
                                .partitions = 1,
                                .brokers = {0, 1, 2},
                                .replicas = q->dead_replicas > 0 ? q->dead_replicas : q->replicas,
                                .settings = {"errors.deadletterqueue.group.enable", "true"}});
    q->topic_id = script_topic_id(q->admin, QUEUE_TOPIC);
}

static void set_group_if(struct queue_stage *q, bool wanted, const char *name, const char *value)
{
    enum kafka_error e =
        wanted ? script_try_set_group(q->owner, 0, QUEUE_GROUP, (const char *[]){name, value, NULL})
               : KAFKA_NONE;

    SCENARIO_CHECK(e == KAFKA_NONE, "%s is refused with error %d", name, e);
}

static void configure_group(struct queue_stage *q)
{
    const struct queue_ledger *l = &q->ledger;
    const bool has_level_7 =
        image_allows(node_core(q->cluster->brokers[0].node, 0)->image, FEATURE_LEVEL_7);

    q->ledger.may_repeat_letters = !has_level_7;
    set_group_if(q, q->is_fair && has_level_7, "weir.share.fairness", "key");
    set_group_if(q, true, "share.auto.offset.reset", "earliest");
    set_group_if(q, true, "share.record.lock.duration.ms", text(q, QUEUE_LOCK_MS));
    set_group_if(q, q->stores_locks, "weir.share.lock.ms", text(q, QUEUE_LOCK_MS));
    set_group_if(q, true, "share.delivery.count.limit", text(q, QUEUE_DELIVERY_LIMIT));
    set_group_if(q, (l->features & QUEUE_DROPS) == 0, "errors.deadletterqueue.topic.name",
                 QUEUE_DEAD_TOPIC);
    set_group_if(q, true, "errors.deadletterqueue.copy.record.enable", "true");
    set_group_if(q, l->backoff_ms > 0, "weir.share.backoff.ms", text(q, l->backoff_ms));
    set_group_if(q, l->backoff_ms > 0, "weir.share.backoff.max.ms",
                 text(q, 2 * (int64_t)l->backoff_ms));
    set_group_if(q, l->ttl_ms > 0, "weir.share.ttl.ms", text(q, l->ttl_ms));
    set_group_if(q, (l->features & QUEUE_KEY_ORDER) != 0, "weir.share.order", "key");
    set_group_if(q, (l->features & QUEUE_FILTER) != 0, "weir.share.filter",
                 "header.route = 'here'");
    set_group_if(q, (l->features & QUEUE_READ_COMMITTED) != 0, "share.isolation.level",
                 "read_committed");
}

static void write_history(struct queue_stage *q, int32_t partition)
{
    struct batch_builder_record *records =
        ARENA_ARRAY(script_client_arena(q->admin), struct batch_builder_record, HISTORY_BATCH);
    const struct bytes value =
        arena_format(script_client_arena(q->admin), "%*s", HISTORY_VALUE_BYTES, "history");

    for (size_t i = 0; i < HISTORY_BATCH; i++) {
        records[i] = (struct batch_builder_record){.value = value};
    }
    for (int32_t left = q->history; left > 0; left -= HISTORY_BATCH) {
        struct script_ack ack = script_try_produce(q->admin, QUEUE_TOPIC, partition, records,
                                                   MIN(left, (int32_t)HISTORY_BATCH));

        SCENARIO_CHECK(ack.error == KAFKA_NONE, "the history is refused with error %d", ack.error);
    }
}

/* Returns the coordinator, or -1 if none is known yet. The request also creates the internal
 * topic. */
static int find_coordinator(struct queue_stage *q, int8_t key_type)
{
    struct bytes key = BYTES(QUEUE_GROUP);
    struct find_coordinator_request rq;
    struct find_coordinator_response rs;

    find_coordinator_request_init(&rq);
    rq.key_type = key_type;
    rq.coordinator_keys = (struct string_array){&key, 1};
    return script_try(q->admin, 0, API_FIND_COORDINATOR, &rq, &rs) &&
                   rs.coordinators.at[0].error_code == KAFKA_NONE
               ? rs.coordinators.at[0].node_id
               : -1;
}

static bool try_skip_history(struct queue_stage *q)
{
    struct arena *arena = script_client_arena(q->admin);
    struct alter_share_group_offsets_request rq;
    struct alter_share_group_offsets_response rs;

    alter_share_group_offsets_request_init(&rq);
    rq.group_id = BYTES(QUEUE_GROUP);
    rq.topics = alter_share_group_offsets_request_topics_new(arena, 1);
    rq.topics.at[0].topic_name = BYTES(QUEUE_TOPIC);
    rq.topics.at[0].partitions =
        alter_share_group_offsets_request_partitions_new(arena, QUEUE_PARTITIONS);
    for (int32_t i = 0; i < QUEUE_PARTITIONS; i++) {
        rq.topics.at[0].partitions.at[i].partition_index = i;
        rq.topics.at[0].partitions.at[i].start_offset = q->history;
    }
    bool is_done =
        script_try(q->admin, find_coordinator(q, 0), API_ALTER_SHARE_GROUP_OFFSETS, &rq, &rs) &&
        rs.error_code == KAFKA_NONE;

    for (int32_t i = 0; is_done && i < QUEUE_PARTITIONS; i++) {
        is_done = rs.responses.at[0].partitions.at[i].error_code == KAFKA_NONE;
    }
    return is_done;
}

static bool try_join(struct queue_stage *q)
{
    return script_try_join(q->owner, q->cluster->count, QUEUE_GROUP, QUEUE_TOPIC) == KAFKA_NONE;
}

static bool has_transaction_coordinator(struct queue_stage *q)
{
    return find_coordinator(q, TRANSACTION_KEY) >= 0;
}

static void repeat(struct queue_stage *q, bool (*attempt)(struct queue_stage *q),
                   const char *failure)
{
    for (int i = 0; !attempt(q); i++) {
        SCENARIO_CHECK(i < SET_UP_TRIES, "%s", failure);
        sim_run_for(q->ledger.sim, RETRY_US);
    }
}

void queue_stage_set(struct queue_stage *q)
{
    q->ledger.sim = q->cluster->run->sim;
    queue_ledger_fill(&q->ledger);
    create_topics(q);
    configure_group(q);
    /* Set the start offset now. Otherwise the first fetch chooses it, and records trimmed before that fetch never
     * belong to the group. */
    if (q->history > 0 || (q->ledger.features & QUEUE_TRIMS) != 0) {
        for (int32_t i = 0; i < QUEUE_PARTITIONS; i++) {
            write_history(q, i);
        }
        repeat(q, try_skip_history, "the group's offsets cannot be set");
    }
    repeat(q, try_join, "no coordinator accepts a member");
    if ((q->ledger.features & QUEUE_TRANSACTIONS) != 0) {
        repeat(q, has_transaction_coordinator, "there is no transaction coordinator");
    }
}

static int32_t producer_count(const struct queue_stage *q)
{
    return QUEUE_PARTITIONS * q->ledger.producer_count;
}

static bool producers_are_ready(struct queue_stage *q)
{
    for (int32_t i = 0; i < producer_count(q); i++) {
        if (!queue_producer_is_ready(q->producers[i])) {
            return false;
        }
    }
    return true;
}

void queue_stage_start(struct queue_stage *q, const char *user)
{
    struct sim_node *machine = sim_node_add(q->ledger.sim, "10.0.4.1");
    struct queue_client_options o = {.ledger = &q->ledger,
                                     .topic_id = q->topic_id,
                                     .server_count = q->cluster->count,
                                     .idle_ppm = q->idle_ppm,
                                     .seed = q->cluster->run->seed};

    if (user != NULL) {
        kafka_link_user_set(machine, user);
    }
    for (o.id = 0; o.id < QUEUE_WORKERS; o.id++) {
        o.partition = o.id % QUEUE_PARTITIONS;
        o.pause_us_max = WORK_US_MAX;
        q->workers[o.id] = queue_worker_new(sim_node_env(machine), &o);
    }
    for (o.id = 0; o.id < producer_count(q); o.id++) {
        o.partition = o.id % QUEUE_PARTITIONS;
        o.pause_us_max = q->pause_us_max;
        q->producers[o.id] = queue_producer_new(sim_node_env(machine), &o);
    }
    repeat(q, producers_are_ready, "a producer gets no id");
}

/* ---- inspecting the brokers ---- */

static void count_dropped(void *context, const struct share_metrics *m)
{
    uint64_t *count = context;

    *count += m->outcomes[SHARE_DISCARDED] + m->outcomes[SHARE_REMOVED] +
              (m->outcomes[SHARE_DEAD_LETTERED] == 0 ? m->outcomes[SHARE_OVERFLOWED] : 0);
}

/* The counters restart whenever a leader loads the group, and are absent for at least one event before that. */
static void follow_dropped(struct queue_stage *q, int32_t index, int broker,
                           const struct partition *p)
{
    uint64_t count = 0, *last = &q->dropped[index][broker];

    if (p != NULL) {
        (void)core_act_as(p->core);
        share_metrics_of(p, count_dropped, &count);
        (void)core_act_as(NULL);
    }
    q->ledger.dropped[index] += count > *last ? count - *last : 0;
    *last = count;
}

/* A leader forgets its ordinary locks whenever it unloads the group, even within one epoch. `p` may be NULL. */
static void follow_leader(struct queue_stage *q, int32_t index, int broker,
                          const struct partition *p)
{
    const int32_t epoch = queue_ledger_epoch(&q->ledger, index);
    const bool is_loaded = share_leader_active(p) != NULL;

    if (p != NULL && p->replica.role.serving) {
        q->ledger.epochs[index][broker] = p->replica.role.epoch;
    }
    if (!q->stores_locks && (queue_ledger_epoch(&q->ledger, index) != epoch ||
                             (q->is_loaded[index][broker] && !is_loaded))) {
        q->ledger.locks_ended_us[index] = sim_now(q->ledger.sim);
    }
    q->is_loaded[index][broker] = is_loaded;
}

void queue_stage_watch(struct queue_stage *q)
{
    for (int broker = 0; broker < q->cluster->count; broker++) {
        const struct node *n = q->cluster->brokers[broker].node;

        for (int32_t i = 0; i < QUEUE_PARTITIONS; i++) {
            const struct partition *p =
                n == NULL ? NULL
                          : partition_find(node_core(n, core_of_partition(n, &q->topic_id, i)),
                                           &q->topic_id, i);

            follow_leader(q, i, broker, p);
            if ((q->ledger.features & QUEUE_DROPS) != 0 || q->ledger.trimmed[i] > 0) {
                follow_dropped(q, i, broker, p);
            }
        }
    }
}

/* ---- final checks ---- */

static const char *pending_in(struct queue_stage *q,
                              const struct describe_share_group_offsets_response_partition *p)
{
    if (p->error_code == KAFKA_NONE && p->lag == 0 && p->weir_ready == 0 && p->weir_locked == 0 &&
        p->weir_waiting == 0 && p->weir_scheduled == 0 && p->weir_dead_letters_pending == 0) {
        return NULL;
    }
    return (const char *)arena_format(
               script_client_arena(q->admin),
               "partition %d of the queue has error %d, lag %" PRId64 " from offset %" PRId64
               ": %" PRId64 " ready, %" PRId64 " locked, %" PRId64 " waiting, %" PRId64
               " scheduled, %" PRId64 " dead letters to write",
               p->partition_index, p->error_code, p->lag, p->start_offset, p->weir_ready,
               p->weir_locked, p->weir_waiting, p->weir_scheduled, p->weir_dead_letters_pending)
        .at;
}

static const char *pending_segments(struct queue_stage *q)
{
    for (int i = 0; q->deletes_finished && i < q->cluster->count * QUEUE_PARTITIONS; i++) {
        const struct partition *p =
            script_replica(q->admin, i / QUEUE_PARTITIONS, QUEUE_TOPIC, i % QUEUE_PARTITIONS);

        if (p != NULL && p->replica.role.serving && plog_start(p->log) < plog_end(p->log) &&
            plog_stamp_at(p->log, plog_start(p->log)).end != INT64_MAX) {
            return "the drained queue keeps a finished segment";
        }
    }
    return NULL;
}

const char *queue_stage_pending(struct queue_stage *q)
{
    struct describe_share_group_offsets_request rq;
    struct describe_share_group_offsets_response rs;
    const char *pending = NULL;

    for (int32_t i = 0; i < producer_count(q); i++) {
        if (!queue_producer_is_done(q->producers[i])) {
            return "a producer cannot send its jobs";
        }
    }
    describe_share_group_offsets_request_init(&rq);
    rq.groups = describe_share_group_offsets_request_groups_new(script_client_arena(q->admin), 1);
    rq.groups.at[0].group_id = BYTES(QUEUE_GROUP);
    rq.groups.at[0].topics.len = -1;
    rq.weir_records_max = 0; /* asks for the depth */
    if (!script_try(q->admin, find_coordinator(q, 0), API_DESCRIBE_SHARE_GROUP_OFFSETS, &rq, &rs) ||
        rs.groups.at[0].error_code != KAFKA_NONE || rs.groups.at[0].topics.len != 1 ||
        rs.groups.at[0].topics.at[0].partitions.len != QUEUE_PARTITIONS) {
        return "the queue's group cannot be described";
    }
    for (int32_t i = 0; i < QUEUE_PARTITIONS && pending == NULL; i++) {
        pending = pending_in(q, &rs.groups.at[0].topics.at[0].partitions.at[i]);
    }
    return pending != NULL ? pending : pending_segments(q);
}

static int64_t number_of(struct bytes text)
{
    int64_t number = -1;

    SCENARIO_CHECK(bytes_to_i64(text, &number) == OK, "a dead letter has '%.*s' for a number",
                   BYTES_ARG(text));
    return number;
}

static void take_dead_letter(void *context, const struct script_record *r)
{
    struct queue_stage *q = context;
    uint64_t age_us = (uint64_t)(script_wall_ms(q->admin) - r->timestamp_ms) * US_PER_MS;

    queue_ledger_dead_letter(
        &q->ledger,
        &(struct dead_letter){
            .partition = number_of(script_record_header(r, "__dlq.errors.partition")),
            .job = r->value.at == NULL ? -1 : number_of(r->value),
            .offset = number_of(script_record_header(r, "__dlq.errors.offset")),
            .delivery_count = number_of(script_record_header(r, "__dlq.errors.delivery.count")),
            .message = script_record_header(r, "__dlq.errors.message"),
            .written_us = sim_now(q->ledger.sim) - age_us});
}

void queue_stage_check(struct queue_stage *q)
{
    struct script_reader reader = {
        .topic = QUEUE_DEAD_TOPIC, .take = take_dead_letter, .context = q, .next = q->dead_end};

    script_read_all(q->admin, &reader);
    q->dead_end = reader.next;
    queue_ledger_close(&q->ledger);
}

void queue_stage_end(struct queue_stage *q)
{
    for (int i = 0; i < QUEUE_WORKERS; i++) {
        queue_worker_free(q->workers[i]);
    }
    for (int32_t i = 0; i < producer_count(q); i++) {
        queue_producer_free(q->producers[i]);
    }
}

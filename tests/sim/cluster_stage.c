/* tests/sim/cluster_stage.c: brokers with a static voter list, and clients that may connect to any of them.
 *
 * HOW      Each writer has its own partition, so the expected contents are known exactly. A client that reaches a
 *          non-leader tries the next broker.
 */
#include "tests/sim/cluster_stage.h"

#include "broker/config/memory_shares.h"
#include "broker/controller/reassignment.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/metadata/metadata_members.h"
#include "broker/partition/partition.h"
#include "broker/peers/peers.h"
#include "tests/sim/bucket.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/ledger.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/queue_ledger.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum {
    PORT = 9092,
    MEMORY_BYTES = 64 << 20,
    TROUBLE_FREE_US = 180 * 1000 * 1000,
    LEADERS_KNOWN_US = 10 * 1000 * 1000,
    STALL_US = 500 * 1000,
    MOVE_BYTES = 64 << 10,
    STOP_US_MAX = 20 * 1000 * 1000,
};

/* A reassignment request submitted to one broker. */
struct move {
    struct metadata_change change;
    struct cluster_stage *stage;
    struct arena arena;
    int32_t brokers[CLUSTER_BROKERS_MAX], count; /* the arguments of cluster_stage_move_first() */
};

static void set(struct config *c, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(c, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK,
                   "%s=%s: %s", key, value, err_crumb());
}

void cluster_stage_configure(struct cluster_stage *s, int broker, const char *key,
                             const char *value)
{
    ASSERT(s->brokers[broker].node == NULL);
    set(s->brokers[broker].config, key, value);
}

void cluster_stage_down(struct cluster_stage *s, int broker)
{
    promises_leave(s->promises, s->brokers[broker].node);
    node_free(s->brokers[broker].node);
    s->brokers[broker].node = NULL;
    s->moves[broker]->stage = NULL; /* abandon the pending request */
}

static enum err start_broker(struct cluster_stage *s, int broker)
{
    struct cluster_broker *b = &s->brokers[broker];
    char data_dir[16];

    if (s->starting != NULL) {
        s->starting(s, broker);
    }
    b->starts++;
    (void)snprintf(data_dir, sizeof(data_dir), "/data%d", b->disks);
    struct node_options options = {
        .env = sim_node_env(b->machine),
        .config = b->config,
        .data_dir = bytes_of(data_dir),
        .core_count = b->cores > 0 ? b->cores : (int)sim_random_range(s->random, 1, 3),
        .memory_bytes = (s->memory_bytes > 0 ? s->memory_bytes : MEMORY_BYTES) +
                        (uint64_t)MAX(b->cores - 1, 0) * MEMORY_CORE_BYTES,
        .voters = s->voters,
        .voter_count = MIN(s->count, (int)CLUSTER_VOTERS_MAX),
        .clustered = true,
        .object_backend = s->bucket == NULL ? NULL : bucket_backend(s->bucket),
    };

    sim_note(s->run->sim, "broker %d starts with %d cores", broker, options.core_count);
    SCENARIO_CHECK(node_new(&options, &b->node) == OK, "node_new: %s", err_crumb());
    promises_follow(s->promises, b->node);
    return node_start(b->node);
}

bool cluster_stage_up(struct cluster_stage *s, int broker)
{
    struct sim_node *machine = s->brokers[broker].machine;
    enum err e = start_broker(s, broker);

    if (e == ERR_NOSPACE && s->free_space != NULL && !sim_node_crashed(machine)) {
        sim_node_kill(machine);
        cluster_stage_down(s, broker);
        s->free_space(s, broker);
        (void)sim_node_restart(machine);
        e = start_broker(s, broker);
    }
    SCENARIO_CHECK(e == OK || sim_node_crashed(machine), "broker %d does not start: %s: %s", broker,
                   err_name(e), err_crumb());
    return e == OK;
}

void cluster_stage_power_cut(struct cluster_stage *s, int broker)
{
    sim_node_power_off(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
}

void cluster_stage_blackout(struct cluster_stage *s)
{
    for (int i = 0; i < s->count; i++) {
        sim_node_power_off(s->brokers[i].machine);
        cluster_stage_down(s, i);
    }
    for (int i = 0; i < s->count; i++) {
        (void)sim_node_restart(s->brokers[i].machine);
        (void)cluster_stage_up(s, i);
    }
}

/* Returns a bitmap of the partitions that the node leads. */
static uint32_t served_by(struct node *n)
{
    const struct image_topic *topic =
        image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC));
    uint32_t bits = 0;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct partition *p =
            partition_find(node_core(n, core_of_partition(n, &topic->id, i)), &topic->id, i);

        bits |= p != NULL && p->replica.role.serving ? 1U << i : 0;
    }
    return bits;
}

static bool has_stalls(const struct sim_profile *p)
{
    return (p->tail_ppm != 0 && p->tail_us_max >= STALL_US) ||
           (p->slow_ppm != 0 && p->slow_us_max >= STALL_US);
}

/* Other partitions may lose their leader at any time, since the network may stall. */
struct stopping {
    const struct cluster_stage *stage;
    int broker;
    uint32_t owed; /* partitions that the stopping broker led and no other broker has led since */
};

/* True if a core of the stopping broker reaches no other broker, possibly because of this seed's stalls. It cannot
 * transfer leadership then. */
static bool is_cut_off(const struct stopping *x)
{
    struct node *n = x->stage->brokers[x->broker].node;

    for (int k = 0; k < n->core_count; k++) {
        int alive = 0;

        for (int i = 0; i < x->stage->count; i++) {
            alive += i != x->broker && peers_is_alive(node_core(n, k), i);
        }
        if (alive == 0) {
            return has_stalls(sim_profile_of(x->stage->run->sim));
        }
    }
    return false;
}

static bool stop_is_over(void *context)
{
    struct stopping *x = context;

    x->owed = x->owed != 0 && is_cut_off(x) ? 0 : x->owed;
    for (int i = 0; i < x->stage->count && x->owed != 0; i++) {
        x->owed &= i == x->broker ? ~0U : ~served_by(x->stage->brokers[i].node);
    }
    return node_stopped(x->stage->brokers[x->broker].node);
}

static bool has_stopped(void *node)
{
    return node_stopped(node);
}

void cluster_stage_stop_end(struct cluster_stage *s, int broker)
{
    struct cluster_broker *b = &s->brokers[broker];

    SCENARIO_CHECK(node_stopped(b->node) ||
                       sim_run_until(s->run->sim, has_stopped, b->node, STOP_US_MAX),
                   "broker %d does not stop", broker);
    SCENARIO_CHECK(node_stop(b->node) == OK, "node_stop: %s", err_crumb());
    sim_node_kill(b->machine);
    cluster_stage_down(s, broker);
}

void cluster_stage_stop(struct cluster_stage *s, int broker)
{
    struct cluster_broker *b = &s->brokers[broker];
    struct stopping x = {s, broker, served_by(b->node)};

    sim_note(s->run->sim, "clean stop of broker %d", broker);
    node_stop_begin(b->node);
    SCENARIO_CHECK(sim_run_until(s->run->sim, stop_is_over, &x, STOP_US_MAX),
                   "broker %d does not stop", broker);
    cluster_stage_stop_end(s, broker);
    SCENARIO_CHECK(x.owed == 0, "broker %d is gone, and has not handed over partitions %#x", broker,
                   x.owed);
}

/* ---- faults ---- */

static void down(void *context, struct sim_node *machine)
{
    struct cluster_stage *s = context;

    cluster_stage_down(s, cluster_stage_number(s, machine));
}

static void up(void *context, struct sim_node *machine)
{
    struct cluster_stage *s = context;

    if (!cluster_stage_up(s, cluster_stage_number(s, machine))) {
        sim_node_fall(machine);
    }
}

struct nemesis *cluster_stage_nemesis(struct cluster_stage *s, uint64_t gap_us_max,
                                      uint64_t last_us_max)
{
    return cluster_stage_nemesis_of(s, NEMESIS_ALL, gap_us_max, last_us_max);
}

struct nemesis *cluster_stage_nemesis_of(struct cluster_stage *s, uint32_t kinds,
                                         uint64_t gap_us_max, uint64_t last_us_max)
{
    for (int i = 0; i < s->count; i++) {
        s->victims[i] = s->brokers[i].machine;
    }
    return nemesis_new(s->run->sim, &(struct nemesis_config){.kinds = kinds,
                                                             .gap_us_max = gap_us_max,
                                                             .last_us_max = last_us_max,
                                                             .victims = s->victims,
                                                             .victim_count = (uint32_t)s->count,
                                                             .down_max = (uint32_t)s->count,
                                                             .down = down,
                                                             .up = up,
                                                             .context = s});
}

/* ---- reassignments ---- */

/* The topics to reassign. Most scenarios have only the first. */
static const struct bytes moving[] = {BYTES(NODE_TOPIC),
                                      BYTES(LEDGER_TOPIC),
                                      BYTES("__transaction_state"),
                                      BYTES("__consumer_offsets"),
                                      BYTES(QUEUE_TOPIC),
                                      BYTES(QUEUE_DEAD_TOPIC),
                                      BYTES("__share_group_state"),
                                      BYTES("archive"),
                                      BYTES("__remote_log_state")};

static void move_topic(struct metadata *m, struct move *move, const struct image_topic *topic)
{
    struct cluster_stage *s = move->stage;

    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        int32_t brokers[CLUSTER_BROKERS_MAX];
        int first = (int)sim_random_below(s->random, (uint64_t)s->count);
        int count =
            (int)sim_random_range(s->random, 1, (uint64_t)MIN(s->count, (int)CLUSTER_VOTERS_MAX));
        struct bytes message;

        for (int j = 0; j < count; j++) {
            brokers[j] = (first + j) % s->count;
        }
        bool back = sim_random_below(s->random, 5) == 0;
        enum kafka_error e =
            reassignment_put(m,
                             &(struct reassignment){.topic = topic,
                                                    .partition = i,
                                                    .brokers = back ? NULL : brokers,
                                                    .count = back ? -1 : count},
                             &move->arena, &message);
        /* Some brokers may not have registered yet, or there may be nothing to cancel. */
        SCENARIO_CHECK(e == KAFKA_NONE || e == KAFKA_INVALID_REPLICA_ASSIGNMENT ||
                           e == KAFKA_NO_REASSIGNMENT_IN_PROGRESS,
                       "partition %d cannot move: %d", i, e);
    }
}

static void decide_move(struct metadata *m, struct metadata_change *change)
{
    for (size_t i = 0; i < COUNT_OF(moving); i++) {
        move_topic(m, CONTAINER_OF(change, struct move, change),
                   image_topic_by_name(metadata_draft(m), moving[i]));
    }
}

static void moved(struct metadata_change *change)
{
    struct move *move = CONTAINER_OF(change, struct move, change);

    move->stage = NULL;
    arena_reset(&move->arena);
}

static void decide_first(struct metadata *m, struct metadata_change *change)
{
    struct move *move = CONTAINER_OF(change, struct move, change);
    const struct reassignment r = {.topic =
                                       image_topic_by_name(metadata_draft(m), BYTES(NODE_TOPIC)),
                                   .brokers = move->count == 0 ? NULL : move->brokers,
                                   .count = move->count};
    struct bytes message;

    SCENARIO_CHECK(reassignment_put(m, &r, &move->arena, &message) == KAFKA_NONE, "it cannot move");
}

/* Submits a change, which is decided when the simulation next runs. Returns NULL if no controller is available. */
static struct move *ask_controller(struct cluster_stage *s, metadata_decide *decide)
{
    for (int i = 0; i < s->count; i++) {
        struct node *n = s->brokers[i].node;

        if (n != NULL && sim_node_up(s->brokers[i].machine) && metadata_decides(node_core(n, 0)) &&
            s->moves[i]->stage == NULL) {
            struct core *zero = node_core(n, 0);

            s->moves[i]->stage = s;
            s->moves[i]->change = (struct metadata_change){.decide = decide, .done = moved};
            (void)core_act_as(zero);
            zero->now_us = env_now_us(zero->env);
            metadata_submit(zero, &s->moves[i]->change);
            (void)core_act_as(NULL);
            env_wake(zero->env, zero->poller);
            return s->moves[i];
        }
    }
    return NULL;
}

void cluster_stage_move(struct cluster_stage *s)
{
    (void)ask_controller(s, decide_move);
}

bool cluster_stage_try_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count)
{
    struct move *move = ask_controller(s, decide_first);

    if (move == NULL) {
        return false;
    }
    move->count = count;
    for (int32_t i = 0; i < count; i++) {
        move->brokers[i] = brokers[i];
    }
    return true;
}

void cluster_stage_move_first(struct cluster_stage *s, const int32_t *brokers, int32_t count)
{
    SCENARIO_CHECK(cluster_stage_try_move_first(s, brokers, count), "there is no controller");
}

void cluster_stage_empty(struct cluster_stage *s, int broker)
{
    sim_note(s->run->sim, "broker %d gets an empty disk", broker);
    sim_node_power_off(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
    s->brokers[broker].disks++;
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
}

/* Checks that the metadata log's members and the registrations match the brokers' current disks. */
static bool knows_all_disks(const struct cluster_stage *s, const struct core *zero)
{
    uint64_t members[REPLICA_COUNT_MAX];
    int count = metadata_members(zero, members), found = 0;

    for (int i = 0; i < count; i++) {
        for (int b = 0; b < s->count; b++) {
            const struct core *other = node_core(s->brokers[b].node, 0);
            const struct image_broker *known = image_broker_find(zero->image, b);

            found += members[i] == metadata_replica_id(other) && known != NULL &&
                     uuid_equal(known->directory, other->node->directory_id);
        }
    }
    return found == s->count && count == s->count;
}

static bool is_as_wanted(const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (image_replica_joins(p, i) || image_replica_leaves(p, i)) {
            return false;
        }
    }
    return true;
}

static bool all_as_wanted(const struct image_topic *topic)
{
    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        if (!is_as_wanted(&topic->partitions[i])) {
            return false;
        }
    }
    return true;
}

bool cluster_stage_is_settled(void *stage)
{
    const struct cluster_stage *s = stage;

    for (int i = 0; i < s->count; i++) {
        const struct core *zero = node_core(s->brokers[i].node, 0);

        if (image_topic_by_name(zero->image, BYTES(NODE_TOPIC)) == NULL ||
            !knows_all_disks(s, zero)) {
            return false;
        }
        for (size_t k = 0; k < COUNT_OF(moving); k++) {
            if (!all_as_wanted(image_topic_by_name(zero->image, moving[k]))) {
                return false;
            }
        }
    }
    return true;
}

int cluster_stage_number(const struct cluster_stage *s, const struct sim_node *machine)
{
    int i = 0;

    while (s->brokers[i].machine != machine) {
        i++;
        ASSERT(i < s->count);
    }
    return i;
}

static void broker_add(struct cluster_stage *s, int at)
{
    static const char *const bypass_bytes[] = {"1", "2000", "1048576"};
    static const char *const fill_rates[] = {"104857600", "0", "300000", "50000"};
    struct cluster_broker *b = &s->brokers[at];
    const char *host = s->voters[at].at.host;
    char id[16], listeners[ENV_HOST_BYTES + 32];

    (void)snprintf(id, sizeof(id), "%d", at);
    (void)snprintf(listeners, sizeof(listeners), "PLAINTEXT://%s:%d", host, PORT);
    b->machine = sim_node_add(s->run->sim, host);
    SCENARIO_CHECK(config_new(&b->config) == OK, "config");
    set(b->config, "listeners", listeners);
    set(b->config, "node.id", id);
    set(b->config, "cluster.id", "simulated");
    set(b->config, "weir.stream.bytes", bypass_bytes[s->run->seed % COUNT_OF(bypass_bytes)]);
    set(b->config, "weir.fill.rate", fill_rates[s->run->seed % COUNT_OF(fill_rates)]);
    set(b->config, "log.roll.ms", "1500");
    set(b->config, "log.cleaner.backoff.ms", "1000");
    set(b->config, "log.cleaner.min.cleanable.ratio", "0.01");
    set(b->config, "offsets.topic.num.partitions", "3");
    set(b->config, "transaction.state.log.num.partitions", "3");
    set(b->config, "metadata.log.max.record.bytes.between.snapshots", "500");
    for (const char *const *more = s->settings; more != NULL && *more != NULL; more += 2) {
        set(b->config, more[0], more[1]);
    }
}

static void readers_add(struct cluster_stage *s)
{
    for (int i = 0; i < CLUSTER_READERS; i++) {
        s->readers[i] = node_reader_new(
            sim_node_env(s->reading), &(struct node_reader_options){.server = s->voters[0].at.host,
                                                                    .port = PORT,
                                                                    .server_count = s->count,
                                                                    .partition = i,
                                                                    .seed = s->run->seed});
    }
}

void cluster_stage_read_again(struct cluster_stage *s)
{
    for (int i = 0; i < CLUSTER_READERS; i++) {
        node_reader_free(s->readers[i]);
    }
    readers_add(s);
}

static void clients_add(struct cluster_stage *s)
{
    struct sim_node *writers = sim_node_add(s->run->sim, "10.0.1.1");

    s->reading = sim_node_add(s->run->sim, "10.0.2.1");
    if (s->user != NULL) {
        kafka_link_user_set(writers, s->user);
        kafka_link_user_set(s->reading, s->user);
    }
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        s->writers[i] =
            node_writer_new(sim_node_env(writers),
                            &(struct node_writer_options){.server = s->voters[0].at.host,
                                                          .port = PORT,
                                                          .server_count = s->count,
                                                          .replicas = s->replicas,
                                                          .id = i,
                                                          .partition = i,
                                                          .value_count = CLUSTER_VALUES_EACH,
                                                          .pause_us_max = s->pause_us_max,
                                                          .value_bytes_max = s->value_bytes_max,
                                                          .seed = s->run->seed});
    }
    readers_add(s);
}

struct node_voter *cluster_stage_voters(struct scenario_run *run, const char *host)
{
    struct node_voter *voters = ARENA_ARRAY(run->arena, struct node_voter, CLUSTER_BROKERS_MAX);

    SCENARIO_CHECK(voters != NULL, "no memory");
    (void)snprintf(voters[0].at.host, sizeof(voters[0].at.host), "%s", host);
    voters[0].at.port = PORT;
    return voters;
}

void cluster_stage_set(struct cluster_stage *s)
{
    s->random = sim_random(s->run->sim);
    s->replicas = s->replicas == 0 ? s->count : s->replicas;
    s->promises = promises_new();
    s->voters = cluster_stage_voters(s->run, "");
    for (int i = 0; i < s->count; i++) {
        s->voters[i].node = i;
        s->voters[i].at.port = PORT;
        (void)snprintf(s->voters[i].at.host, sizeof(s->voters[i].at.host), "10.0.0.%d", i + 1);
    }
    for (int i = 0; i < s->count; i++) {
        s->moves[i] = sim_alloc(sizeof(*s->moves[i]));
        arena_init(&s->moves[i]->arena, MOVE_BYTES);
        broker_add(s, i);
        (void)cluster_stage_up(s, i);
    }
    clients_add(s);
}

bool cluster_stage_wait(struct cluster_stage *s, bool (*done)(void *stage), uint64_t us)
{
    struct sim_profile p = *sim_profile_of(s->run->sim);

    if (sim_run_until(s->run->sim, done, s, us)) {
        return true;
    }
    if (!has_stalls(&p)) {
        return false;
    }
    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(s->run->sim, &p);
    return sim_run_until(s->run->sim, done, s, us);
}

void cluster_stage_check_clients(const struct cluster_stage *s)
{
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        const char *wrong = node_writer_wrong(s->writers[i]);
        SCENARIO_CHECK(wrong == NULL, "%s", wrong);
    }
    for (int i = 0; i < CLUSTER_READERS; i++) {
        const char *wrong = node_reader_wrong(s->readers[i]);
        SCENARIO_CHECK(wrong == NULL, "%s", wrong);
    }
}

static bool all_done(void *context)
{
    const struct cluster_stage *s = context;

    cluster_stage_check_clients(s);
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        if (node_writer_acked(s->writers[i]) < CLUSTER_VALUES_EACH ||
            node_reader_end(s->readers[i]) < CLUSTER_VALUES_EACH) {
            return false;
        }
    }
    return true;
}

/* Do all brokers name the same leader of each partition? */
static bool leaders_are_known(void *context)
{
    const struct cluster_stage *s = context;

    for (int32_t p = 0; p < NODE_TOPIC_PARTITIONS; p++) {
        struct leader first = {-1, -1};

        for (int i = 0; i < s->count; i++) {
            const struct image *image = node_core(s->brokers[i].node, 0)->image;
            struct leader l = leader_of(image_topic_by_name(image, BYTES(NODE_TOPIC)), p);

            first = i == 0 ? l : first;
            if (l.broker < 0 || l.broker != first.broker || l.epoch != first.epoch) {
                return false;
            }
        }
    }
    return true;
}

void cluster_stage_check(struct cluster_stage *s)
{
    SCENARIO_CHECK(cluster_stage_wait(s, all_done, TROUBLE_FREE_US),
                   "writers have %d, %d and %d values acknowledged of %d",
                   node_writer_acked(s->writers[0]), node_writer_acked(s->writers[1]),
                   node_writer_acked(s->writers[2]), CLUSTER_VALUES_EACH);
    SCENARIO_CHECK(cluster_stage_wait(s, leaders_are_known, LEADERS_KNOWN_US),
                   "brokers do not agree who leads");
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        SCENARIO_CHECK(node_reader_end(s->readers[i]) == CLUSTER_VALUES_EACH,
                       "partition %d has %lld values", i,
                       (long long)node_reader_end(s->readers[i]));
        for (int32_t n = 0; n < CLUSTER_VALUES_EACH; n++) {
            struct node_value v =
                node_reader_value(s->readers[i], node_writer_offset(s->writers[i], n));
            SCENARIO_CHECK(v.writer == i && v.n == n, "value %d of writer %d is %d of %d", n, i,
                           v.n, v.writer);
        }
    }
}

void cluster_stage_teardown(struct cluster_stage *s)
{
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        node_writer_free(s->writers[i]);
    }
    for (int i = 0; i < CLUSTER_READERS; i++) {
        node_reader_free(s->readers[i]);
    }
    for (int i = 0; i < s->count; i++) {
        if (s->brokers[i].node != NULL) {
            sim_node_kill(s->brokers[i].machine);
            cluster_stage_down(s, i);
        }
        config_free(s->brokers[i].config);
        arena_deinit(&s->moves[i]->arena);
        sim_release(s->moves[i]);
    }
    promises_free(s->promises);
    if (s->bucket != NULL) {
        bucket_free(s->bucket);
    }
}

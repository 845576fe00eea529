/* tests/sim/everything/reassignments.c: any partition gets other replicas, or its reassignment is cancelled.
 *
 * A partition keeps at least two replicas, because disks are lost, and an internal one three, because health demands it.
 *
 * PROMOTED  With five brokers, one partition may enter the faults with a fourth voter, while a fifth replica is throttled. It must keep
 *           every acknowledged record at its offset.
 * REPAIRED  With new_disks, the original replica that stays loses its disk when the faults begin. After them it must become a regular
 *           replica again, while the fifth is still throttled.
 * PAIR      With stalled_pair, that partition has two replicas instead, at any feature level, and a throttled one is to replace the
 *           second. After the faults both must vote again, unless a disk was replaced below level 8. Every broker must list exactly
 *           the voters in the ISR. A new leader must never report a learner as in sync.
 * ISR       With isr_polls, the brokers describe all partitions during the faults. Each ISR must contain its leader (script_client.c).
 */
#include "broker/controller/reassignment.h"
#include "broker/image/features.h"
#include "broker/image/provisional.h"
#include "broker/replica/raft_group_internal.h"
#include "schema/alter_partition_reassignments.h"
#include "schema/metadata.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/script_isr.h"

enum { MOVE_PERCENT = 25, CANCEL_PERCENT = 15, DOWN_US_MAX = 5 * SECOND_US };
enum { REPAIR_US = 60 * SECOND_US, JOIN_SECONDS = 60 };

struct move {
    struct world *world;
    const char *topic;
    int32_t partition;
};

static bool is_joint(void *context)
{
    const struct move *m = context;
    const struct partition *p = replicas_leader(m->world, m->topic, m->partition);
    struct raft_view v = {.joint = false};

    if (p != NULL && p->replica.group != NULL && p->replica.group->raft != NULL) {
        raft_view(p->replica.group->raft, &v);
    }
    return v.joint;
}

/* A broker loses power just as the voters change. If it is one of two, the others need a tie-break. */
static void interrupt(struct move m)
{
    struct world *w = m.world;
    const int broker = world_any_broker(w);

    if (sim_run_until(w->sim, is_joint, &m, SECOND_US / 2) && world_is_up(w, broker)) {
        sim_node_power_off(w->cluster.brokers[broker].machine);
        nemesis_restart(w->nemesis, (uint32_t)broker, DOWN_US_MAX);
    }
}

/* Leaves the topic `spared` alone. */
static void move_any(struct world *w, struct bytes spared)
{
    const struct image *image = replicas_image(w);
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;

    if (image == NULL || image_topic_count(image) == 0 || !world_chance(w, MOVE_PERCENT)) {
        return;
    }
    const struct image_topic *t =
        image_topic_at(image, (int32_t)world_below(w, (uint64_t)image_topic_count(image)));
    const int32_t count = t->internal || world_has(w, "level_0") || world_chance(w, 50) ? 3 : 2;
    const int first = world_any_broker(w);

    if (bytes_equal(t->name, BYTES(SOLE_TOPIC)) || bytes_equal(t->name, spared)) {
        return;
    }
    alter_partition_reassignments_request_init(&rq);
    rq.topics = alter_partition_reassignments_request_topics_new(&w->scratch, 1);
    rq.topics.at[0].name = arena_copy(&w->scratch, t->name);
    rq.topics.at[0].partitions =
        alter_partition_reassignments_request_partitions_new(&w->scratch, 1);
    struct alter_partition_reassignments_request_partition *to = &rq.topics.at[0].partitions.at[0];

    to->partition_index = (int32_t)world_below(w, (uint64_t)t->partition_count);
    to->replicas = int32_array_new(&w->scratch, count);
    for (int32_t i = 0; i < count; i++) {
        to->replicas.at[i] = (first + i) % w->cluster.count;
    }
    to->replicas.len = world_chance(w, CANCEL_PERCENT) ? -1 : count;
    sim_note(w->sim, "reassign %.*s[%d] to %d brokers from %d on", BYTES_ARG(t->name),
             to->partition_index, to->replicas.len, first);
    (void)script_try(w->admin, world_any_broker(w), API_ALTER_PARTITION_REASSIGNMENTS, &rq, &rs);
    if (world_has(w, "tie_breaks")) {
        interrupt((struct move){w, world_text(w, "%.*s", BYTES_ARG(rq.topics.at[0].name)),
                                to->partition_index});
    }
}

/* ---- a promoted replica ---- */

#define TOPIC "promoted"
#define RATE  "follower.replication.throttled.rate"

enum {
    STAYING = 0,
    LEAVING = 1,
    FAST = 3,
    SLOW = 4,
    OLD_RECORDS = 5,
    RECORDS_MAX = 64,
    WRITE_PERCENT = 30
};

struct promoted {
    bool is_on, is_pair, loses_disk, has_lost_disk, keeps_target, polls_isr;
    const struct partition *leader; /* of the pair after the last event; only compared */
    int32_t sent, acknowledged, found;
    int64_t offsets[RECORDS_MAX]; /* by the record's one byte; -1 if not acknowledged */
};

static void draw(struct world *w, void *state)
{
    struct promoted *p = state;

    /* The balancer's part and that of the metadata disk wait for reassignments before the throttle is lifted. */
    p->is_on = w->cluster.count > SLOW && !world_has(w, "balancer") &&
               !world_has(w, "metadata_disk") && world_option(w, "promoted", 80);
    p->is_pair = p->is_on && !world_has(w, "level_0") && world_option(w, "stalled_pair", 50);
    p->keeps_target = p->is_pair || (p->is_on && world_has(w, "new_disks") &&
                                     world_option(w, "keeps_target", 50));
    p->polls_isr = world_option(w, "isr_polls", 50);
}

static void write_one(struct world *w, struct promoted *p)
{
    const uint8_t value = (uint8_t)p->sent;
    const struct script_ack ack = script_try_produce(
        w->admin, TOPIC, 0, &(struct batch_builder_record){.value = {&value, 1}}, 1);

    p->offsets[p->sent++] = ack.error == KAFKA_NONE ? ack.offset : -1;
    p->acknowledged += ack.error == KAFKA_NONE;
}

static bool is_promoted(void *context)
{
    return __builtin_popcount(script_voters(((struct world *)context)->admin, TOPIC, 0)) == 4;
}

static void start(struct world *w, void *state)
{
    static const struct script_topic promotion = {TOPIC, 1, {FAST, STAYING, SLOW}, 3, {NULL}},
                                     pair = {TOPIC, 1, {STAYING, SLOW}, 2, {NULL}};
    struct promoted *p = state;

    p->is_on = p->is_pair || (p->is_on && image_allows(replicas_image(w), FEATURE_LEVEL_8));
    if (!p->is_on) {
        return;
    }
    script_set_broker_config(w->admin, SLOW, RATE, "1");
    script_create(w->admin, &(struct script_topic){TOPIC,
                                                   1,
                                                   {0, 1, 2},
                                                   p->is_pair ? 2 : 3,
                                                   {"follower.replication.throttled.replicas",
                                                    "0:4", "retention.ms", "-1"}});
    while (p->sent < OLD_RECORDS) {
        write_one(w, p);
    }
    p->loses_disk = world_has(w, "new_disks") && replicas_are_redundant(w);
    script_reassign(w->admin, p->is_pair ? &pair : &promotion);
    SCENARIO_CHECK(p->is_pair || sim_run_until(w->sim, is_promoted, w, 10 * SECOND_US),
                   "no replica is promoted");
}

/* A leader corrects its first report within moments, so this runs after every event. */
static void watch(struct world *w, void *state)
{
    struct promoted *p = state;
    const struct partition *leader = p->is_pair ? replicas_leader(w, TOPIC, 0) : NULL;

    if (leader != NULL && leader != p->leader) {
        const struct image_partition *now =
            image_topic_by_name(leader->core->image, BYTES(TOPIC))->partitions;
        const uint32_t voters = script_voters(w->admin, TOPIC, 0);

        for (int32_t i = 0; i < now->replica_count; i++) {
            SCENARIO_CHECK((voters >> now->replicas[i] & 1) != 0 ||
                               (leader->behind >> i & 1) != 0 || replica_is_provisional(now, i),
                           "a new leader reports the learner on broker %d as in sync",
                           now->replicas[i]);
        }
    }
    p->leader = leader;
}

static void poll_isr(struct world *w)
{
    const struct metadata_request request = {.topics = {NULL, -1}};
    struct metadata_response response;

    (void)script_try(w->admin, world_any_broker(w), API_METADATA, &request, &response);
}

static void act(struct world *w, void *state)
{
    struct promoted *p = state;

    if (p->loses_disk && !w->has_damage && world_is_up(w, STAYING)) {
        sim_note(w->sim, "broker %d gets an empty disk", STAYING);
        sim_node_power_off(w->cluster.brokers[STAYING].machine);
        nemesis_restart(w->nemesis, STAYING, DOWN_US_MAX);
        sim_disk_wipe(world_disk(w, STAYING));
        p->has_lost_disk = true;
    }
    p->loses_disk = false;
    move_any(w, p->keeps_target ? BYTES(TOPIC) : BYTES(""));
    if (p->polls_isr) {
        poll_isr(w);
    }
    if (p->is_on && p->sent < RECORDS_MAX && world_chance(w, WRITE_PERCENT)) {
        write_one(w, p);
    }
}

static bool is_repaired(void *context)
{
    const struct image *image = replicas_image(context);
    const struct image_topic *t = image == NULL ? NULL : image_topic_by_name(image, BYTES(TOPIC));

    for (int32_t i = 0; t != NULL && i < t->partitions[0].replica_count; i++) {
        if (t->partitions[0].replicas[i] != SLOW && reassignment_replaces(t->partitions, i)) {
            return false;
        }
    }
    return t != NULL;
}

/* The broker may have got an empty disk just before the faults stopped. */
static void await_joined(struct world *w, int broker)
{
    const struct metadata_request request = {.topics = {NULL, 0}};
    struct metadata_response response;

    for (int i = 0; !script_try(w->admin, broker, API_METADATA, &request, &response); i++) {
        SCENARIO_CHECK(i < JOIN_SECONDS, "broker %d does not join the cluster", broker);
        sim_run_for(w->sim, SECOND_US);
    }
}

static void await_pair(struct world *w, const struct promoted *p)
{
    const uint64_t end_us = sim_now(w->sim) + REPAIR_US;

    for (int i = 0; i < w->cluster.count;) {
        const bool may_wait = p->has_lost_disk && !image_allows(replicas_image(w), FEATURE_LEVEL_8);
        const uint32_t isr = script_try_isr(w->admin, i, TOPIC, 0),
                       voters = script_voters(w->admin, TOPIC, 0),
                       needed = 1U << LEAVING | (may_wait ? 0 : 1U << STAYING);

        if (isr == voters && (voters & needed) == needed) {
            i++;
            continue;
        }
        SCENARIO_CHECK(sim_now(w->sim) < end_us,
                       "the pair's voters are %#x, and its ISR on broker %d is %#x", voters, i,
                       isr);
        sim_run_for(w->sim, SECOND_US);
    }
}

static void quiet(struct world *w, void *state)
{
    const struct promoted *p = state;

    if (!p->is_on) {
        return;
    }
    if (p->is_pair) {
        await_pair(w, p);
    } else {
        SCENARIO_CHECK(sim_run_until(w->sim, is_repaired, w, REPAIR_US),
                       "a replica on a replaced disk waits for a reassignment");
    }
    await_joined(w, SLOW);
    script_set_broker_config(w->admin, SLOW, RATE, "1000000000");
}

static void find(void *context, const struct script_record *r)
{
    struct promoted *p = context;

    SCENARIO_CHECK(r->value.len == 1 && r->value.at[0] < p->sent, "a record that was never sent");
    p->found += p->offsets[r->value.at[0]] == r->offset;
}

static void verify(struct world *w, void *state)
{
    struct promoted *p = state;

    if (p->is_on) {
        p->found = 0;
        script_read_all(w->admin,
                        &(struct script_reader){.topic = TOPIC, .take = find, .context = p});
        SCENARIO_CHECK(p->found == p->acknowledged, "%d of %d acknowledged records remain",
                       p->found, p->acknowledged);
    }
}

const struct part reassignments_part = {.state_bytes = sizeof(struct promoted),
                                        .draw = draw,
                                        .start = start,
                                        .act = act,
                                        .watch = watch,
                                        .quiet = quiet,
                                        .verify = verify};

/* tests/sim/peers_scenario.c: nodes exchange messages constantly while the network fails and processes crash or pause.
 *
 * HOW      Every core of three nodes sends random messages and requests to the others. Each message has a sequence number that
 *          determines its content. After the faults end, everything must recover within PEER_HEAL_US.
 * CHECKED  Messages arrive intact, on the right core, in order and at most once. Each request gets one response or one error.
 *          Memory stays within bounds. In the end all nodes are alive, every channel works, and nothing leaks.
 */
#include "broker/peers/peers_internal.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/peers_stage.h"
#include "tests/sim/scenario.h"

enum {
    NODES = 3,
    CORES_MAX = 4,
    LIVES_MAX = 256,
    PARTITIONS = 64,
    CALLS = 8, /* concurrent requests per core */
    BODY_BYTES_MAX = 300 << 10,
    PATTERN_SPAN = 251,
    SECOND_US = 1000 * 1000,
    TROUBLE_SECONDS_MAX = 30,
    GAP_US_MAX = 500 * 1000,
    LAST_US_MAX = 3 * SECOND_US,
    CALL_US = 3 * SECOND_US,
};

/* The head of every message. */
struct letter {
    int32_t node, core, channel, partition;
    uint32_t life, number;
};

struct talk;

struct speaker {
    struct core_chore chore;
    struct talk *talk;
    uint32_t numbers[NODES][PEER_CHANNELS];
    struct ask {
        struct peer_call call;
        struct speaker *of;
        struct letter letter;
        bool waits;
    } asks[CALLS];
};

struct talk {
    struct peers_stage stage;
    struct sim_random *random;
    uint8_t pattern[BODY_BYTES_MAX + PATTERN_SPAN];
    uint32_t lives[NODES];
    struct speaker speakers[NODES][CORES_MAX];
    /* The last sequence number received, by receiving node and core, sender incarnation, sending node and core, and channel. */
    uint32_t newest[NODES][CORES_MAX][LIVES_MAX][NODES][CORES_MAX][PEER_CHANNELS];
    uint32_t heard[NODES][NODES][CORES_MAX][PEER_CHANNELS];
    uint64_t answers;
    bool calm;
};

/* Global, because message handlers have no context argument. */
static struct talk *talk;

static uint64_t below(uint64_t n)
{
    return sim_random_below(talk->random, n);
}

static struct bytes body_of(uint32_t number, size_t len)
{
    return (struct bytes){talk->pattern + number % PATTERN_SPAN, len};
}

/* ---- receiving ---- */

static struct letter letter_of(const struct core *on, const struct peer_message *m)
{
    struct letter l;

    SCENARIO_CHECK(m->head.len == sizeof(l), "a head of %zu bytes", m->head.len);
    memcpy(&l, m->head.at, sizeof(l));
    SCENARIO_CHECK(l.node == m->node && l.partition == m->partition, "from %d, and not from %d",
                   l.node, m->node);
    SCENARIO_CHECK(core_of_partition(on->node, &m->group, m->partition) == on->index,
                   "partition %d on core %d", m->partition, on->index);
    return l;
}

static void take(struct core *on, const struct peer_message *m)
{
    struct letter l = letter_of(on, m);
    int32_t here = on->node->broker_id;
    uint32_t *newest = &talk->newest[here][on->index][l.life][l.node][l.core][l.channel];

    SCENARIO_CHECK(l.number > *newest, "number %u after %u from core %d of node %d", l.number,
                   *newest, l.core, l.node);
    if (m->body_count > 0) {
        SCENARIO_CHECK(bytes_equal(m->body[0], body_of(l.number, m->body[0].len)),
                       "a damaged body of %zu bytes", m->body[0].len);
    }
    *newest = l.number;
    talk->heard[here][l.node][l.core][l.channel]++;
}

static void asked(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    (void)letter_of(on, m);
    if (below(20) > 0) { /* otherwise the request times out */
        peers_respond(on, q, m->head);
    }
}

static void changed(struct core *on, int32_t node, bool alive)
{
    SCENARIO_CHECK(peers_is_alive(on, node) == alive, "node %d is %d", node, alive);
}

static const struct peer_handler takers[] = {
    {.kind = PEER_RAFT, .take = take, .asked = asked, .changed = changed}};

/* ---- sending ---- */

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    struct ask *a = CONTAINER_OF(call, struct ask, call);

    ASSERT_ON_CORE(on);
    SCENARIO_CHECK(a->waits, "answered twice");
    a->waits = false;
    if (e == OK) {
        talk->answers++;
        SCENARIO_CHECK(answer.len == sizeof(a->letter) &&
                           memcmp(answer.at, &a->letter, sizeof(a->letter)) == 0,
                       "the answer to another question");
    } else {
        SCENARIO_CHECK(e == ERR_CLOSED || e == ERR_AGAIN || e == ERR_LIMIT, "%s", err_name(e));
    }
}

static void check_bounds(const struct core *c)
{
    const struct peers *p = c->peers;
    size_t most = p->bulk_bytes_max + p->bulk_bytes_max / 8 + 2 * (size_t)BODY_BYTES_MAX;

    list_for_each (&p->nodes, link) {
        const struct peer_node *n = CONTAINER_OF(link, struct peer_node, link);
        size_t bytes = n->lines[PEER_CONTROL].link.out.bytes + n->lines[PEER_BULK].link.out.bytes;
        SCENARIO_CHECK(bytes < 2 * most, "%zu bytes wait for node %d", bytes, n->id);
    }
    SCENARIO_CHECK(p->load_bytes < 2 * p->load_bytes_max + 2 * most, "%zu bytes received",
                   p->load_bytes);
}

/* Sends to a random node, possibly this one. */
static void speak(struct core *c, struct speaker *s)
{
    int32_t to = (int32_t)below(NODES), here = c->node->broker_id;
    struct letter l = {.node = here,
                       .core = c->index,
                       .channel = (int32_t)below(PEER_CHANNELS),
                       .partition = (int32_t)below(PARTITIONS),
                       .life = talk->lives[here]};
    bool large = l.channel == PEER_BULK && below(10) == 0;
    struct peer_message m = {.node = to,
                             .kind = PEER_RAFT,
                             .group = {{1}},
                             .partition = l.partition,
                             .head = {(const uint8_t *)&l, sizeof(l)}};
    struct ask *a = &s->asks[below(CALLS)];

    if (below(4) == 0 && !a->waits) {
        *a = (struct ask){.call = {.done = answered}, .of = s, .letter = l, .waits = true};
        peers_call(c, &a->call, &m, CALL_US);
        return;
    }
    l.number = ++s->numbers[to][l.channel];
    struct bytes body = body_of(l.number, below(large ? BODY_BYTES_MAX : 200));
    m.body = &body;
    m.body_count = 1;
    enum err e = peers_send(c, (enum peer_channel)l.channel, &m);
    SCENARIO_CHECK(e == OK || e == ERR_LIMIT || e == ERR_CLOSED, "%s", err_name(e));
}

static uint64_t speaks(struct core *c, struct core_chore *chore)
{
    struct speaker *s = CONTAINER_OF(chore, struct speaker, chore);

    for (uint64_t left = 1 + below(5); left > 0; left--) {
        speak(c, s);
    }
    check_bounds(c);
    return 1000 + below(40 * 1000);
}

/* ---- the nodes ---- */

static int index_of(const struct sim_node *machine)
{
    int i = 0;

    while (talk->stage.nodes[i].machine != machine) {
        i++;
    }
    return i;
}

static void begin(int node)
{
    const struct stage_node *n = &talk->stage.nodes[node];

    talk->lives[node]++;
    SCENARIO_CHECK(talk->lives[node] < LIVES_MAX, "too many lives for this test");
    for (int i = 0; i < n->cores; i++) {
        talk->speakers[node][i] = (struct speaker){.chore.run = speaks};
        struct core *c = stage_enter(&talk->stage, node, i);
        if (below(2) == 0) { /* so that links often pause for lack of memory */
            c->peers->load_bytes_max = BODY_BYTES_MAX / 2;
        }
        core_chore_add(c, &talk->speakers[node][i].chore);
        stage_leave(c);
    }
}

static void down(void *context, struct sim_node *machine)
{
    (void)context;
    stage_down(&talk->stage, index_of(machine));
}

static void up(void *context, struct sim_node *machine)
{
    int node = index_of(machine);

    (void)context;
    talk->stage.nodes[node].cores = 1 + (int)below(CORES_MAX);
    SCENARIO_CHECK(stage_up(&talk->stage, node), "node %d does not start: %s", node, err_crumb());
    stage_know_all(&talk->stage, node);
    begin(node);
}

/* Ends the network faults too. */
static void calm(struct sim *sim)
{
    struct sim_profile profile = sim_profile_calm();

    sim_profile_set(sim, &profile);
    for (int i = 0; i < NODES; i++) {
        for (int j = 0; j < NODES; j++) {
            if (i != j) {
                sim_net_latency_set(talk->stage.nodes[i].machine, talk->stage.nodes[j].machine,
                                    profile.latency_us_min, profile.latency_us_max);
            }
        }
    }
}

static void check_all_channels(struct peers_stage *s)
{
    for (int to = 0; to < NODES; to++) {
        for (int from = 0; from < NODES; from++) {
            for (int core = 0; core < s->nodes[from].cores; core++) {
                const uint32_t *heard = talk->heard[to][from][core];
                SCENARIO_CHECK(heard[PEER_CONTROL] > 0 && heard[PEER_BULK] > 0,
                               "node %d hears nothing of core %d of node %d", to, core, from);
            }
        }
    }
}

static void talk_start(struct scenario_run *run)
{
    talk = ARENA_NEW(run->arena, struct talk);
    talk->random = sim_random(run->sim);
    talk->stage = (struct peers_stage){.sim = run->sim, .takers = takers, .taker_count = 1};
    log_level_set(LOG_ERROR);
    for (size_t i = 0; i < sizeof(talk->pattern); i++) {
        talk->pattern[i] = (uint8_t)(i % PATTERN_SPAN);
    }
    for (int i = 0; i < NODES; i++) {
        talk->stage.is_old = i == 0 && run->seed % 2 == 0;
        (void)stage_add(&talk->stage, 1 + (int)below(CORES_MAX));
    }
    stage_meet(&talk->stage);
    for (int i = 0; i < NODES; i++) {
        begin(i);
    }
}

SCENARIO(nodes_hear_each_other_whole_and_in_order,
         SIM_WITH_NET_ERRORS | SIM_WITH_CLOCK_ERRORS | SIM_FEW_SEEDS)
{
    struct sim_node *machines[NODES];

    talk_start(run);
    for (int i = 0; i < NODES; i++) {
        machines[i] = talk->stage.nodes[i].machine;
    }
    struct nemesis *m = nemesis_new(
        run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL & ~(1u << NEMESIS_CRASH_POINT),
                                           .gap_us_max = GAP_US_MAX,
                                           .last_us_max = LAST_US_MAX,
                                           .victims = machines,
                                           .victim_count = NODES,
                                           .down_max = NODES,
                                           .down = down,
                                           .up = up});
    sim_run_for(run->sim, below((uint64_t)TROUBLE_SECONDS_MAX * SECOND_US));
    nemesis_calm(m);
    calm(run->sim);
    SCENARIO_CHECK(sim_run_until(run->sim, stage_all_alive, &talk->stage, PEER_HEAL_US),
                   "somebody is not alive %d us after the trouble", PEER_HEAL_US);
    memset(talk->heard, 0, sizeof(talk->heard));
    uint64_t answers = talk->answers;
    sim_run_for(run->sim, 3 * SECOND_US);
    SCENARIO_CHECK(stage_all_alive(&talk->stage), "somebody is not alive any more");
    check_all_channels(&talk->stage);
    SCENARIO_CHECK(talk->answers > answers, "nobody answers");
    nemesis_free(m);
    stage_free(&talk->stage);
    for (int i = 0; i < NODES; i++) {
        uint32_t left = sim_node_handle_count(machines[i]);
        SCENARIO_CHECK(left == 0, "node %d leaves %u sockets open", i, left);
    }
}

/* tests/sim/peers_idle_scenario.c: nodes with many cores and little to say.
 *
 * PROMISE  Idle cores sleep, and a node that comes or goes is logged once. Every core still notices a dead node, a stuck connection
 *          or a hung core that it depends on within NOTICE_US, and no other core loses its connection.
 */
#include "broker/peers/peers_internal.h"
#include "tests/sim/peers_stage.h"
#include "tests/sim/scenario.h"
#include "tests/sim/sim_net_internal.h"

enum {
    NODES = 3,
    NOTICE_US = (PEER_SILENT_BEATS + 1) * PEER_BEAT_US + PEER_BEAT_US / 2,
    IDLE_SECONDS = 70,
};

/* Global, because handlers have no context argument. */
static int losses, log_lines;

static void changed(struct core *on, int32_t node, bool alive)
{
    (void)on;
    (void)node;
    losses += !alive;
}

static const struct peer_handler takers[] = {{.kind = PEER_RAFT, .changed = changed}};

static void count_line(void *context, const char *text, size_t len)
{
    (void)context;
    (void)text;
    (void)len;
    log_lines++;
}

static int any_core(struct peers_stage *s, int node, int first)
{
    return (int)sim_random_range(sim_random(s->sim), (uint64_t)first,
                                 (uint64_t)s->nodes[node].cores - 1);
}

static void become_idle(struct peers_stage *s)
{
    SCENARIO_CHECK(sim_run_until(s->sim, stage_all_alive, s, PEER_HEAL_US), "a node is not alive");
    sim_run_for(s->sim, US_PER_S + sim_random_below(sim_random(s->sim), PEER_PROBE_US));
}

static struct peers_stage *begin(struct scenario_run *run, bool has_old_node)
{
    static const int cores[][NODES] = {{16, 16, 16}, {15, 16, 17}, {3, 32, 8}};
    struct peers_stage *s = ARENA_NEW(run->arena, struct peers_stage);
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    *s = (struct peers_stage){.sim = run->sim, .takers = takers, .taker_count = 1};
    log_level_set(LOG_INFO);
    log_sink(count_line, NULL);
    for (int i = 0; i < NODES; i++) {
        s->is_old = has_old_node && i == 1;
        (void)stage_add(s, cores[run->seed % COUNT_OF(cores)][i]);
    }
    stage_meet(s);
    become_idle(s);
    losses = log_lines = 0;
    return s;
}

static void end(struct peers_stage *s)
{
    stage_free(s);
    log_level_set(LOG_ERROR);
    log_sink(NULL, NULL);
}

/* Sends a message from a core of node 0 to a core of node 1. */
static void tell(struct peers_stage *s, int from, int to, enum peer_channel channel)
{
    struct peer_message m = {.node = 1, .kind = PEER_RAFT, .group = {{1}}};
    struct core *c = stage_enter(s, 0, from);

    while (core_of_partition(s->nodes[1].node, &m.group, m.partition) != to) {
        m.partition++;
    }
    stage_ok(peers_send(c, channel, &m));
    stage_leave(c);
}

static uint64_t turns_beside_core_0(const struct node *n)
{
    uint64_t turns = 0;

    for (int i = 1; i < node_core_count(n); i++) {
        turns += node_core(n, i)->stats.turns;
    }
    return turns;
}

SCENARIO(idle_cores_sleep_and_stay_connected, SIM_FEW_SEEDS)
{
    enum { CORE_TURNS_MAX = 6 }; /* per second; a wake-up takes two turns */
    struct peers_stage *s = begin(run, false);
    const struct node *n = s->nodes[1].node;
    uint64_t before = turns_beside_core_0(n);

    for (int i = 0; i < node_core_count(n); i++) {
        tell(s, 0, i, PEER_CONTROL);
        tell(s, any_core(s, 0, 1), i, PEER_BULK);
    }
    sim_run_for(s->sim, IDLE_SECONDS * US_PER_S);
    int turns = (int)((turns_beside_core_0(n) - before) / IDLE_SECONDS);

    SCENARIO_CHECK(turns <= CORE_TURNS_MAX * node_core_count(n), "%d turns a second", turns);
    SCENARIO_CHECK(losses == 0 && log_lines == 0, "%d losses, %d log lines", losses, log_lines);
    end(s);
}

/* Node 1 does not vouch for node 0, whose cores are idle nevertheless. */
SCENARIO(idle_cores_stay_connected_to_a_node_that_does_not_know_them, SIM_FEW_SEEDS)
{
    struct peers_stage *s = begin(run, run->seed % 2 == 0);
    struct core *c = stage_enter(s, 1, 0);

    peers_forget(c, 0);
    stage_leave(c);
    sim_run_for(s->sim, 2 * PEER_PROBE_US);
    SCENARIO_CHECK(losses == 0, "%d losses", losses);
    end(s);
}

SCENARIO(idle_cores_notice_a_dead_node, SIM_FEW_SEEDS)
{
    enum { LINES_PER_PAIR_MAX = 6 };
    struct peers_stage *s = begin(run, run->seed % 5 == 0);

    (run->seed % 2 == 0 ? sim_node_kill : sim_node_power_off)(s->nodes[1].machine);
    stage_down(s, 1);
    sim_run_for(s->sim, NOTICE_US);
    SCENARIO_CHECK(losses == s->nodes[0].cores + s->nodes[2].cores, "%d cores have noticed",
                   losses);
    sim_run_for(s->sim, PEER_INBOUND_SILENT_BEATS * PEER_BEAT_US);
    SCENARIO_CHECK(node_core(s->nodes[0].node, 0)->peers->inbound_admitted.len ==
                       (size_t)s->nodes[2].cores,
                   "the dead node's connections would keep its replacement out");
    (void)sim_node_restart(s->nodes[1].machine);
    SCENARIO_CHECK(stage_up(s, 1), "the node does not start");
    stage_know_all(s, 1);
    become_idle(s);
    SCENARIO_CHECK(log_lines <= (NODES - 1) * LINES_PER_PAIR_MAX, "%d log lines", log_lines);
    end(s);
}

SCENARIO(idle_cores_notice_a_stuck_connection, SIM_FEW_SEEDS)
{
    struct peers_stage *s = begin(run, false);
    int core = any_core(s, 0, 0);
    struct core *c = node_core(s->nodes[0].node, core);
    int socket = peers_find(c->peers, 1)->lines[PEER_CONTROL].link.socket.socket;
    struct sim_end *own =
        sim_handle_at(sim_process_of(c->env), socket, SIM_HANDLE_SOCKET)->socket->end;

    own->connection->pipes[run->seed / 2 % 2].last_us = sim_now(s->sim) + 2 * PEER_PROBE_US;
    if (run->seed % 2 == 1) {
        tell(s, core, any_core(s, 1, 0), PEER_CONTROL);
    } else {
        sim_run_for(s->sim, PEER_PROBE_US);
    }
    sim_run_for(s->sim, NOTICE_US);
    SCENARIO_CHECK(losses == 1 && log_lines > 0, "%d losses, %d log lines", losses, log_lines);
    become_idle(s);
    SCENARIO_CHECK(losses == 1, "%d losses", losses);
    end(s);
}

/* The core stops running, with a message waiting. */
static void hang(struct peers_stage *s, int node, int core)
{
    struct core *c = stage_enter(s, node, core);

    c->stopped = true;
    stage_leave(c);
    sim_run_for(s->sim, US_PER_MS);
    mailbox_awake(c);
}

SCENARIO(idle_cores_notice_a_hung_core_that_they_depend_on, SIM_FEW_SEEDS)
{
    struct peers_stage *s = begin(run, false);
    int user = any_core(s, 0, 0), hung = any_core(s, 1, 1);

    tell(s, user, hung, PEER_CONTROL);
    become_idle(s);
    hang(s, 1, hung);
    for (int round = 0; round < 10; round++) {
        sim_run_for(s->sim, NOTICE_US);
        for (int i = 0; i < s->nodes[0].cores; i++) {
            bool depends = i == user || i % s->nodes[1].cores == hung;

            SCENARIO_CHECK(stage_alive(s, 0, i, 1) != depends,
                           "round %d: core %d is wrong about core %d", round, i, hung);
        }
    }
    sim_node_kill(s->nodes[1].machine);
    stage_down(s, 1);
    end(s);
}

/* ---- windows ---- */

/* Lets the first `busy` cores of node 0 fill their windows at node 1. Returns the smallest grant. */
static size_t fill_windows(struct peers_stage *s, int busy)
{
    const struct node *receiver = s->nodes[1].node;
    size_t least = SIZE_MAX;

    for (int round = 0; round < 100; round++) {
        least = SIZE_MAX;
        for (int i = 0; i < busy; i++) {
            struct core *c = stage_enter(s, 0, i);
            struct peer_capacity capacity = {0};

            SCENARIO_CHECK(peers_capacity(c, 1, &capacity), "the node is not alive");
            (void)peers_window_used(c, 1, capacity.window_bytes, true);
            least = MIN(least, (size_t)peers_find(c->peers, 1)->extra.granted_bytes);
            stage_leave(c);
        }
        sim_run_for(s->sim, PEER_BEAT_US / 2);
        SCENARIO_CHECK(receiver->peer_granted_bytes <= receiver->memory.total_bytes / 8,
                       "the pool is exceeded");
    }
    return least;
}

SCENARIO(busy_senders_share_the_memory_of_the_receiver, SIM_FEW_SEEDS)
{
    struct peers_stage *s = begin(run, false);
    size_t alone = fill_windows(s, 1), shared = fill_windows(s, s->nodes[0].cores);

    SCENARIO_CHECK(alone >= 1 << 20 && shared >= alone / (size_t)s->nodes[0].cores,
                   "%zu bytes alone, %zu with others", alone, shared);
    if (run->seed % 2 == 1) {
        sim_node_power_off(s->nodes[0].machine);
        stage_down(s, 0);
    }
    sim_run_for(s->sim, 6 * US_PER_S);
    SCENARIO_CHECK(s->nodes[1].node->peer_granted_bytes == 0, "a grant was not returned");
    end(s);
}

/* Reports a burst from core 0 of node 0 to node 1. Returns the window that the burst had. */
static size_t send_burst(struct peers_stage *s, size_t bytes)
{
    struct core *c = stage_enter(s, 0, 0);
    struct peer_capacity capacity = {0};

    SCENARIO_CHECK(peers_capacity(c, 1, &capacity), "the node is not alive");
    (void)peers_window_used(c, 1, bytes, false);
    stage_leave(c);
    return capacity.window_bytes;
}

SCENARIO(a_sender_with_shrinking_bursts_keeps_its_window, SIM_FEW_SEEDS)
{
    enum { BURST_COUNT = 20, STEP_BYTES = 1024 };
    struct peers_stage *s = begin(run, false);
    const size_t base = send_burst(s, 0);

    (void)send_burst(s, base);
    for (size_t i = 1; i <= BURST_COUNT; i++) {
        sim_run_for(s->sim, 700 * US_PER_MS);
        size_t window = send_burst(s, base - i * STEP_BYTES);

        SCENARIO_CHECK(window > base, "burst %zu had only the base window", i);
    }
    sim_run_for(s->sim, 6 * US_PER_S);
    SCENARIO_CHECK(s->nodes[1].node->peer_granted_bytes == 0, "a grant was not returned");
    end(s);
}

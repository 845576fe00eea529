/* broker/replica/raft_group_clock.c: the time that a replica's Raft core sees.
 *
 * WHY       A replica that is not quiesced sends or answers ten heartbeats a second. When tens of thousands wake at once, after
 *           a failover or a write to every partition, the heartbeats alone saturate the core. Messages then wait for longer
 *           than an election timeout, and the elections that follow keep all replicas awake.
 * SLOWDOWN  So the clock runs slower by one step for every AWAKE_PER_STEP replicas that are awake on the core. Heartbeats
 *           become rarer and timeouts longer, by the same factor. Raft's safety does not depend on clocks, and the failure of
 *           a node is still detected in real time (broker/peers/peers.h).
 * LEADER    Its followers may be on idle cores. So it announces its slowdown in every append, and runs no slower than it has
 *           announced. That needs feature level 1.
 * OTHERS    They use their core's slowdown or their leader's, whichever is larger. It applies to all the time since their last
 *           step, so the replicas that woke first in a burst do not time out.
 * STOPPED   While the replica is quiesced, the clock stands still.
 * NOT       The metadata log always runs in real time.
 */
#include "broker/replica/raft_group_internal.h"

enum {
    AWAKE_PER_STEP = 1000,
    LOOK_US =
        500 * 1000, /* a slowed timer fires at least this often, because the load may have ended */
};

static uint8_t slowdown_of_core(const struct raft_group *g)
{
    uint32_t slowdown = 1 + g->core->raft.awake_count / AWAKE_PER_STEP;

    return g->config.persists_commit ? 1 : (uint8_t)MIN(slowdown, (uint32_t)RAFT_WIRE_SLOWDOWN_MAX);
}

static uint64_t now_us(const struct raft_group *g)
{
    const struct raft_group_clock *k = &g->clock;

    return k->us + (k->runs ? (g->core->now_us - k->real_us) / k->slowdown : 0);
}

uint64_t raft_group_now_ms(const struct raft_group *g)
{
    return now_us(g) / US_PER_MS;
}

void raft_group_clock_advance(struct raft_group *g)
{
    struct raft_group_clock *k = &g->clock;
    uint8_t own = slowdown_of_core(g);

    if (g->leader == g->config.replica_id) {
        k->slowdown = MIN(k->slowdown, own);
    } else {
        k->slowdown = g->leader == 0 ? own : MAX(own, k->announced);
    }
    k->us = now_us(g);
    k->real_us = g->core->now_us;
}

void raft_group_clock_start(struct raft_group *g)
{
    ASSERT(!g->clock.runs);
    g->core->raft.awake_count++;
    g->clock.runs = true;
    g->clock.real_us = g->core->now_us;
    g->clock.slowdown = 1;
}

void raft_group_clock_stop(struct raft_group *g)
{
    ASSERT(g->clock.runs);
    raft_group_clock_advance(g);
    g->core->raft.awake_count--;
    g->clock.runs = false;
}

uint8_t raft_group_clock_announce(struct raft_group *g)
{
    ASSERT(g->clock.real_us == g->core->now_us);
    g->clock.slowdown = g->core->feature_level >= FEATURE_LEVEL_1 ? slowdown_of_core(g) : 1;
    return g->clock.slowdown;
}

uint64_t raft_group_clock_wait_us(const struct raft_group *g, uint64_t due_ms)
{
    uint64_t now = now_us(g), left_us = MAX(due_ms * US_PER_MS, now) - now;

    return MIN(left_us * g->clock.slowdown, MAX(left_us, (uint64_t)LOOK_US));
}

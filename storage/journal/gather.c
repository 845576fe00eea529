/* storage/journal/gather.c: delays a group commit only for cores that are expected to add entries soon.
 *
 * AWAITED  These cores are known to end a turn soon: the cores that serve a request to several partitions, and the
 *          cores that the last group has woken.
 *          A core that keeps the others waiting for PATIENCE_US is late, and is not awaited again until it has run.
 * WAVES    A follower does not see the request: each of its cores gets the records over a connection of its own. A wave is a run of
 *          such parts from different members. If waves repeat with the same members, the first part of the next one waits for the rest.
 *          A wave counts only if its parts overlapped and the journal was idle afterwards. That excludes a producer that writes to one
 *          partition after the other, and a steady stream, which fills the groups without waiting.
 */
#include "storage/journal/gather.h"

enum {
    PATIENCE_US = 1000,       /* longest wait while no awaited member arrives */
    WAVE_US_PER_MEMBER = 200, /* bounds the whole wait for a wave */
    WAVE_GAP_US = 10 * 1000,  /* a pause of this length ends a wave */
    WAVE_MEMBERS_MIN = 3,
    TRUST_MAX = 3,
};

void gather_await(struct gather *g, uint64_t members, uint64_t now_us)
{
    g->awaited |= members & ~g->late;
    g->progress_us = now_us;
}

void gather_arrive(struct gather *g, uint64_t member, uint64_t now_us)
{
    if ((g->late & member) != 0) { /* the machine was busy, so expect the other late members soon */
        g->awaited |= g->late;
        g->late = 0;
    }
    if ((g->awaited & member) != 0) {
        g->awaited &= ~member;
        g->progress_us = now_us;
    }
}

static void begin_wave(struct gather *g, struct gather_part first, uint64_t now_us)
{
    const int count = __builtin_popcountll(g->wave);
    const bool was_idle = !first.overlaps && (g->awaited & first.member) == 0;
    const bool repeats =
        was_idle && count >= WAVE_MEMBERS_MIN && 2 * g->overlaps >= count && g->wave == g->usual;

    g->trust = repeats ? MIN(g->trust + 1, (int)TRUST_MAX) : MAX(g->trust - 1, 0);
    g->usual = g->trust == 0 ? g->wave : g->usual;
    g->predicted = g->trust > 0 && was_idle && (g->usual & first.member) != 0 ? g->usual : 0;
    g->wave = 0;
    g->wave_us = now_us;
    g->overlaps = 0;
    g->is_wave_over = false;
}

void gather_add(struct gather *g, struct gather_part part, uint64_t now_us)
{
    if (!part.is_copy) {
        g->predicted = 0;
        return;
    }
    if ((g->wave & part.member) != 0 || now_us - g->part_us > WAVE_GAP_US ||
        (g->is_wave_over && !part.overlaps)) {
        begin_wave(g, part, now_us);
    }
    g->wave |= part.member;
    g->predicted &= ~part.member;
    g->overlaps += part.overlaps;
    g->part_us = now_us;
}

uint64_t gather_due_us(const struct gather *g)
{
    const uint64_t due_us = g->awaited == 0 ? 0 : g->progress_us + PATIENCE_US;

    if (g->predicted == 0) {
        return due_us;
    }
    const uint64_t span_us = (uint64_t)__builtin_popcountll(g->usual) * WAVE_US_PER_MEMBER;
    return MAX(due_us, MIN(g->part_us + PATIENCE_US, g->wave_us + span_us));
}

void gather_end(struct gather *g)
{
    g->late |= g->awaited;
    g->is_wave_over = g->predicted != 0;
    g->awaited = g->predicted = 0;
}

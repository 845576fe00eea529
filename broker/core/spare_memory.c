/* broker/core/spare_memory.c: when to look, and the job that gives memory back.
 *
 * WHY      A helper does it: returning many pages takes milliseconds, and for that time only the arena in hand is
 *          locked.
 * STATES   quiet: no timer; SPARE_BUSY_TURNS turns since the last look make a core busy. busy: the timer looks
 *          again and again until the core is quiet, and then starts the job.
 * OWNER    A core its own struct core_spare.
 */
#include "broker/core/spare_memory.h"

#include "base/mem.h"
#include "broker/core/node.h"

static void give_back(struct env_job *job)
{
    (void)job;
    mem_trim();
}

static void given_back(struct core *c, struct core_job *job)
{
    (void)job;
    c->spare.giving = false;
    c->stats.memory_returns++;
}

static void look(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, spare.timer);
    struct core_spare *s = &c->spare;
    uint64_t turns = c->stats.turns - s->turns_seen;

    s->turns_seen = c->stats.turns;
    if (turns > SPARE_QUIET_TURNS) {
        core_timer(c, t, SPARE_LOOK_US);
    } else if (!s->giving && c->node->slow_pool != NULL) {
        s->giving = true;
        s->job =
            (struct core_job){.job = {.run = give_back, .home = c->poller}, .done = given_back};
        env_job_submit(c->env, c->node->slow_pool, &s->job.job);
    }
}

void spare_memory_turn(struct core *c)
{
    struct core_spare *s = &c->spare;

    if (timer_pending(&s->timer) || c->stats.turns - s->turns_seen < SPARE_BUSY_TURNS) {
        return;
    }
    s->turns_seen = c->stats.turns;
    s->timer.fire = look;
    core_timer(c, &s->timer, SPARE_LOOK_US);
}

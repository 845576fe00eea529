/* broker/core/spare_memory.c: the idle check, and the job that returns memory.
 *
 * WHY      A helper thread does the trimming, because it takes milliseconds. It locks only one arena at a time.
 * STATES   Idle: no timer is pending. After SPARE_BUSY_TURNS iterations since the last check, the core is busy.
 *          Busy: the timer repeats until the core is idle again, and then starts the job.
 * OWNER    Each core owns its struct core_spare.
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

bool spare_memory_return(struct core *c)
{
    struct core_spare *s = &c->spare;

    if (s->giving || c->node->slow_lane == NULL || c->stopping) {
        return false;
    }
    s->giving = true;
    s->job = (struct core_job){.job = {.run = give_back, .home = c->poller}, .done = given_back};
    env_job_submit(c->env, c->node->slow_lane, &s->job.job);
    return true;
}

static void look(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, spare.timer);
    struct core_spare *s = &c->spare;
    uint64_t turns = c->stats.turns - s->turns_seen;

    s->turns_seen = c->stats.turns;
    if (turns > SPARE_QUIET_TURNS) {
        core_timer(c, t, SPARE_LOOK_US);
    } else {
        (void)spare_memory_return(c);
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

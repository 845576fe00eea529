/* base/parallel.c: adds empty steps, so that env_each() starts enough threads.
 *
 * The real steps come first, so each thread takes one of them. The caller is one of the threads.
 */
#include "base/parallel.h"

struct padded {
    env_each_step *step;
    void *context;
    uint32_t count;
};

static void padded_step(void *context, uint32_t i)
{
    const struct padded *p = context;

    if (i < p->count) {
        p->step(p->context, i);
    }
}

void parallel_run(struct env *env, uint32_t count, env_each_step *step, void *context)
{
    ASSERT(count >= 1 && count <= EACH_WIDTH_MAX);
    env_each(env, 1 + (count - 1) * EACH_STEPS_MIN, padded_step,
             &(struct padded){step, context, count});
}

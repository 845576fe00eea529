/* base/parallel.h: runs a few long steps at the same time, each on a thread of its own. */
#pragma once

#include "base/env.h"

/* env_each() starts one thread for every EACH_STEPS_MIN steps, up to EACH_WIDTH_MAX. */
enum { EACH_STEPS_MIN = 4, EACH_WIDTH_MAX = 32 };

/* Blocks. Like env_each(), with a thread for each step. The steps run one after the other in the simulator, and if no thread can be
 * started. */
void parallel_run(struct env *env, uint32_t count, env_each_step *step, void *context);

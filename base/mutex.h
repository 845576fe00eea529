/* base/mutex.h: a lock for state that several cores change a few times per turn of their loops.
 *
 * Prefer messages. The holder must not block or run callbacks, so the simulator, which runs one step at a time, never finds a mutex locked.
 */
#pragma once

#include "base/base.h"

#include <pthread.h>

struct mutex {
    pthread_mutex_t inner;
};

/* A mutex holds no resources, so it needs no deinit. */
static inline void mutex_init(struct mutex *m)
{
    *m = (struct mutex){PTHREAD_MUTEX_INITIALIZER};
}

void mutex_lock(struct mutex *m);
void mutex_unlock(struct mutex *m);

/* base/mutex.c: locks and unlocks a POSIX mutex.
 *
 * The functions are not inline, so that tools/tidy.py can check that no other object file calls the thread library.
 */
#include "base/mutex.h"

void mutex_lock(struct mutex *m)
{
    (void)pthread_mutex_lock(&m->inner); /* a default mutex cannot fail */
}

void mutex_unlock(struct mutex *m)
{
    (void)pthread_mutex_unlock(&m->inner);
}

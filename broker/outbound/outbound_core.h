/* broker/outbound/outbound_core.h: a core's helper threads for work that waits for another system, and which its owner may abandon.
 *
 * OWNER    The core, except for run() and outbound_job_is_abandoned().
 */
#pragma once

#include "broker/core/core.h"

#include <stdatomic.h>

struct outbound_job {
    void (*run)(struct outbound_job *job); /* on a helper thread; may block */
    void (*done)(struct outbound_job *job);
    void (*release)(struct outbound_job *job); /* frees an abandoned job, also at shutdown */
    bool is_long; /* the job may take minutes, so it runs apart from logins and at a low priority */

    /* Private from here on. */
    struct core_job job;
    struct list_link link;
    _Atomic bool is_abandoned;
};

/* Memory that an event of the current poll may still point to. */
struct outbound_garbage {
    struct list_link link;
    void *memory;
};

/* Prepares the core for the other functions. outbound_new() calls it. Fails with ERR_NOMEM, or if
 * threads cannot be started. */
enum err outbound_core_open(struct core *c);
/* Returns false while too many jobs wait, as they do if all helper threads hang. */
bool outbound_has_room(const struct core *c);

void outbound_job_submit(struct core *c, struct outbound_job *job);
/* Calls release() instead of done(): at once if the job is not running, and otherwise when it returns. */
void outbound_job_abandon(struct outbound_job *job);
/* Call it from run(). If it returns true, run() should return soon, because a shutdown waits for
 * the job. */
bool outbound_job_is_abandoned(const struct outbound_job *job);

/* Calls mem_free(memory) after the current events. `g` lies in that memory. */
void outbound_free_later(struct core *c, struct outbound_garbage *g, void *memory);

/* broker/restore/cluster_cycles.c: schedules the runs of a cycle, and keeps the failure of the last one.
 *
 * A cycle's timer stops while the cluster does not use the store. The next change of the image starts it again.
 */
#include "broker/restore/cluster_cycles.h"

#include "base/log.h"
#include "broker/image/backup_state.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"

#include <stdio.h>

enum { RETRY_MS = 5000 };

bool cycles_have_folders(const struct image *image)
{
    return remote_folders_summarize(image).owned_count > 0;
}

bool cycles_use_store(const struct image *image)
{
    return cycles_have_folders(image) || image_owns_backup(image);
}

bool cycles_is_writer(const struct core *c)
{
    const struct image_topic *state = image_topic_by_name(c->image, REMOTE_STATE_TOPIC);

    return state != NULL && leader_of(state, 0).broker == c->node->broker_id;
}

struct cluster_backup *cycle_owner(struct task *t)
{
    struct cluster_backup *b = t->core->cluster_backup;

    ASSERT((t == &b->claim.store.task ? b->heartbeat.state : b->snapshot.state) != CYCLE_IDLE);
    return b;
}

void cycle_schedule(struct cluster_backup *b, struct cycle *cycle, int64_t ms)
{
    struct core *c = b->core;
    uint64_t us = (uint64_t)ms * US_PER_MS;

    if (cycle->state != CYCLE_IDLE) {
        cycle->state = CYCLE_OUTDATED;
    } else if (!timer_pending(&cycle->timer) || c->now_us + us < cycle->due_us) {
        timer_wheel_cancel(&c->timers, &cycle->timer);
        cycle->due_us = c->now_us + us;
        core_timer(c, &cycle->timer, us);
    }
}

void cycle_end(struct cluster_backup *b, struct cycle *cycle, struct task *t, int64_t ms)
{
    bool has_failed = t->err != OK, is_outdated = cycle->state == CYCLE_OUTDATED;

    if (has_failed && cycle->failure[0] == '\0') {
        log_warn("cannot back up the cluster's state to the object store, retrying", "cause=\"%s\"",
                 t->failure);
    }
    (void)snprintf(cycle->failure, sizeof(cycle->failure), "%.*s", (int)sizeof(cycle->failure) - 1,
                   has_failed ? t->failure : "");
    store_task_clear(t);
    cycle->state = CYCLE_IDLE;
    if (has_failed || !cycles_is_writer(b->core) ||
        store_access(b->core) != STORE_GRANTED) { /* poll: leader changes are not in the image */
        ms = MIN(ms, has_failed ? RETRY_MS : CYCLE_POLL_MS);
    }
    if (has_failed || is_outdated || cycles_use_store(b->core->image)) {
        cycle_schedule(b, cycle, is_outdated ? MIN(ms, CYCLE_SOON_MS) : ms);
    }
}

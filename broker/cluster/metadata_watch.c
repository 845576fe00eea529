/* broker/cluster/metadata_watch.c: polls the state of the metadata log.
 *
 * The controller cannot detect a node whose metadata has stopped, because that node still answers heartbeats and may still replicate.
 */
#include "broker/cluster/metadata_watch.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/rejoin.h"
#include "broker/controller/broker_watch.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/replica/raft_group_restore.h"

enum { POLL_US = 1000 * 1000, STALLED_POLLS = METADATA_STALL_US / POLL_US };

struct metadata_watch {
    struct core *core;
    struct timer timer;
    int64_t failures; /* consecutive polls that found the log failing */
    bool
        has_stalled; /* once set, each poll sends the state to the other nodes, because messages can be lost */
};

static void poll_log(struct timer *t)
{
    struct metadata_watch *w = CONTAINER_OF(t, struct metadata_watch, timer);
    struct core *c = w->core;
    const struct metadata *m = c->metadata;

    if (c->stop_begun) {
        return;
    }
    if (replica_is_inconsistent(&m->replica)) {
        rejoin_give_up(c,
                       "this node's metadata contradicts the controller's: start it with an empty "
                       "data directory, or see 'weir cluster restore --help'");
        return;
    }
    bool fails = m->cannot_apply || plog_state(m->replica.log) == ERR_IO;

    w->failures = fails ? w->failures + 1 : 0;
    if (w->failures == STALLED_POLLS) {
        w->has_stalled = true;
        log_error("this node's metadata has stopped, so the node is fenced",
                  "offset=%" PRId64 " advice=\"%s\"", image_version(c->image),
                  "check the disk and restart the node; if that does not help, replace the disk");
    }
    if (w->has_stalled) {
        broker_watch_request_fence(c, w->failures >= STALLED_POLLS);
    }
    core_timer(c, t, POLL_US);
}

enum err metadata_watch_open(struct core *c)
{
    if (c->index != 0 || c->peers == NULL || c->metadata == NULL ||
        c->cluster.metadata_watch != NULL) {
        return OK;
    }
    c->cluster.metadata_watch = mem_alloc(sizeof(*c->cluster.metadata_watch));
    if (c->cluster.metadata_watch == NULL) {
        return fail(ERR_NOMEM, "no memory to watch the metadata");
    }
    *c->cluster.metadata_watch = (struct metadata_watch){.core = c, .timer.fire = poll_log};
    core_timer(c, &c->cluster.metadata_watch->timer, POLL_US);
    return OK;
}

void metadata_watch_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    (void)metadata_watch_open(c); /* on failure, retried with the next image */
}

void metadata_watch_free(struct core *c)
{
    if (c->cluster.metadata_watch != NULL) {
        timer_wheel_cancel(&c->timers, &c->cluster.metadata_watch->timer);
        mem_free(c->cluster.metadata_watch);
        c->cluster.metadata_watch = NULL;
    }
}

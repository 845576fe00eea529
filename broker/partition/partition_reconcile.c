/* broker/partition/partition_reconcile.c: makes the partitions of a core match the metadata image.
 *
 * core_of_partition() assigns each partition to a core, and partitions never move between cores. A core looks only at the topics
 * that differ between two images. If a log could not be opened, it compares all of them after RETRY_US or with the next image.
 */
#include "broker/partition/partition_internal.h"

#include "base/log.h"
#include "broker/controller/registration.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/returned_disk.h"
#include "broker/partition/traffic.h"
#include "broker/peers/peer_history.h"
#include "broker/registry/validation/rejections.h"

enum { RETRY_US = 1000 * 1000 };

uint64_t partition_own_replica(const struct core *c, const struct image_topic *topic,
                               int32_t partition)
{
    const struct image_partition *p = &topic->partitions[partition];

    if (core_of_partition(c->node, &topic->id, partition) != c->index) {
        return 0;
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == c->node->broker_id) {
            return image_replica_id(p, i);
        }
    }
    return 0;
}

/* The state of one pass over the topics that differ between two images. */
struct following {
    struct core *core;
    bool is_new;       /* new partitions have no files yet */
    bool may_open;     /* new partitions may be opened */
    enum err err;      /* the first error */
    enum err open_err; /* the last error of a partition that may be opened */
};

/* Until this disk is registered, the metadata may list the replica ids of a lost disk. The node must not vote with those ids. */
bool partitions_may_open(const struct core *c, const struct image *image)
{
    const struct image_broker *b = image_broker_find(image, c->node->broker_id);

    return !directories_await_adoption(c->node) &&
           (b == NULL || b->epoch < 0 || uuid_equal(b->directory, c->node->directory_id));
}

int32_t partition_forced_term(const struct partition *p)
{
    const struct image_topic *t = image_topic_by_id(p->core->image, p->key.topic_id);

    return t != NULL && p->key.partition < t->partition_count
               ? t->partitions[p->key.partition].takeover.forced_term
               : 0;
}

/* A single node does not register, so it waits until it has counted the copy itself. */
static bool awaits_news_of_restore(const struct core *c)
{
    const struct node *n = c->node;

    return n->history != NULL && n->history->is_on_copy &&
           (c->peers != NULL ? registration_is_awaited(c) : !n->is_restoring);
}

bool partition_awaits_recovery(const struct partition *p)
{
    return !partitions_may_open(p->core, p->core->image) || awaits_news_of_restore(p->core) ||
           returned_disk_is_possible(p) || partition_holds_lost_end(p) ||
           p->replica.role.epoch < partition_forced_term(p);
}

static enum err open_new(struct following *f, const struct image_topic *topic, int32_t partition)
{
    const bool may_open =
        f->may_open || (!f->is_new && returned_disk_has_log(f->core, topic, partition));
    enum err e = may_open ? partition_open(f->core, topic, partition, f->is_new) : ERR_AGAIN;

    if (e != OK && may_open) {
        f->open_err = e;
        log_error("cannot open partition, retrying", "topic=%.*s partition=%d error=%s: %s",
                  BYTES_ARG(topic->name), partition, err_name(e), err_cause(e));
    }
    return e;
}

/* Opens a partition again whose log could not be opened at startup, because the disk was full. */
static enum err reopen(struct following *f, struct partition *p, const struct image_topic *topic)
{
    int32_t partition = p->key.partition;

    if (p->ops > 0) {
        return ERR_AGAIN; /* a partition_op still uses the placeholder log */
    }
    partition_enter(p);
    partition_remove(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
    replica_close(&p->replica);
    partition_leave(p);
    return open_new(f, topic, partition);
}

/* Opens, updates or removes this core's partitions of the topic. */
static enum err follow_topic(struct following *f, const struct image_topic *topic)
{
    enum err first = OK;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        uint64_t id = partition_own_replica(f->core, topic, i);
        struct partition *p = partition_find(f->core, &topic->id, i);

        if (p != NULL && p->replica.id == id) {
            partition_update(p, topic);
            enum err e = plog_can_reopen(p->log) ? reopen(f, p, topic) : OK;
            first = first == OK ? e : first;
            continue;
        }
        if (p != NULL) {
            traffic_keep(p);
            partition_remove(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
        }
        enum err e = id == 0 ? OK : open_new(f, topic, i);
        first = first == OK ? e : first;
    }
    return first;
}

static void follow(void *context, const struct image_topic *old, const struct image_topic *now)
{
    struct following *f = context;
    int32_t had = old == NULL ? 0 : old->partition_count;

    for (int32_t i = now == NULL ? 0 : now->partition_count; i < had; i++) {
        struct partition *p = partition_find(f->core, &old->id, i);
        if (p != NULL) {
            partition_remove(p, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
        }
    }
    if (old != NULL && now == NULL) {
        traffic_forget(f->core, &old->id);
        rejections_forget(f->core, &old->id);
    }
    enum err e = now == NULL ? OK : follow_topic(f, now);
    f->err = f->err == OK ? e : f->err;
}

static void try_again(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, partitions.retry_timer);

    partitions_reconcile(c, c->partitions.followed);
}

void partitions_reconcile_soon(struct core *c)
{
    c->partitions.is_incomplete = true;
    timer_wheel_cancel(&c->timers, &c->partitions.retry_timer);
    c->partitions.retry_timer.fire = try_again;
    core_timer(c, &c->partitions.retry_timer, 0);
}

static void followed(struct core *c, const struct image *image)
{
    const struct image *old = c->partitions.followed;

    c->partitions.followed = image_ref(image);
    image_unref(old);
}

void partitions_image_changed(struct core *c, const struct image *old)
{
    partitions_reconcile(c, c->image);
    maintenance_image_changed(c, old);
}

void partitions_reconcile(struct core *c, const struct image *image)
{
    struct following f = {.core = c, .is_new = true, .may_open = partitions_may_open(c, image)};

    ASSERT_ON_CORE(c);
    image_topics_changed(c->partitions.followed, image, follow, &f);
    if (c->partitions.is_incomplete) {
        f.err = OK;
        image_topics_changed(NULL, image, follow, &f);
    }
    followed(c, image);
    c->partitions.is_incomplete = f.err != OK;
    if (c->partitions.is_incomplete && !timer_pending(&c->partitions.retry_timer)) {
        c->partitions.retry_timer.fire = try_again;
        core_timer(c, &c->partitions.retry_timer, RETRY_US);
    }
}

enum err partitions_open(struct core *c)
{
    struct following f = {.core = c, .is_new = false, .may_open = partitions_may_open(c, c->image)};

    image_topics_changed(NULL, c->image, follow, &f);
    followed(c, c->image);
    maintenance_start(c);
    if (!f.may_open) { /* an unregistered disk keeps only its sole replicas */
        c->partitions.is_incomplete = true;
        return f.open_err;
    }
    return f.err;
}

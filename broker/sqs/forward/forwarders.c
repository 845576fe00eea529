/* broker/sqs/forward/forwarders.c: a host for each partition of an SNS topic or with move tasks, which follows its leadership.
 *
 * Events only mark a host. Its next run then compares the forwarders with the image and checks the waiters, once for all events of a turn.
 * A forwarder ends by itself, so a host outlives its partition until the last one has ended.
 */
#include "broker/sqs/forward/forwarders.h"

#include "base/mem.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "broker/sqs/forward/forwarder_status.h"

enum { NO_MEMORY_RETRY_US = US_PER_S, LOAD_POLL_US = US_PER_S };

struct sqs_forwarders {
    struct forwarder_pool pool;
    struct list hosts;
    uint64_t seed;
    struct timer retry; /* after there was no memory for a host */
    bool is_released;
};

struct host {
    struct sqs_forwarders *all;
    struct list_link link;
    struct partition *partition; /* NULL once it is closed */
    struct partition_observer observer;
    struct map forwarders; /* by id */
    struct list waiters;
    struct message message;
    struct timer timer; /* while the search for orphans waits for the state of the groups */
    bool is_scheduled;
    bool is_outdated; /* some forwardings may lack a forwarder */
    bool has_searched_orphans;
};

static void host_run(struct core *on, struct message *m);

static void host_schedule(struct host *h)
{
    if (!h->is_scheduled) {
        h->is_scheduled = true;
        h->message.run = host_run;
        core_later(h->all->pool.core, &h->message);
    }
}

static bool host_leads(const struct host *h)
{
    return h->partition != NULL && h->partition->replica.role.serving &&
           !h->all->pool.core->stopping;
}

static struct forwarder *forwarder_at(struct map_link *link)
{
    return link == NULL ? NULL : CONTAINER_OF(link, struct forwarder, link);
}

static uint64_t hash_of(const struct host *h, struct uuid id)
{
    return bytes_hash((struct bytes){id.at, sizeof(id.at)}, h->all->seed);
}

static bool has_id(const struct map_link *link, const void *id)
{
    return uuid_equal(CONTAINER_OF(link, const struct forwarder, link)->id,
                      *(const struct uuid *)id);
}

static struct forwarder *find_forwarder(const struct host *h, struct uuid id)
{
    return forwarder_at(map_find(&h->forwarders, hash_of(h, id), has_id, &id));
}

static bool is_of_sns(const struct partition *p)
{
    return bytes_starts_with(p->topic, BYTES(SNS_TOPIC_PREFIX));
}

static void retry_later(struct sqs_forwarders *all)
{
    if (!timer_pending(&all->retry)) {
        core_timer(all->pool.core, &all->retry, NO_MEMORY_RETRY_US);
    }
}

/* ---- forwarders ---- */

static bool has_work(const struct forwarding_record *r, int32_t partition)
{
    return r->kind == FORWARDING_SUBSCRIPTION ||
           (r->state == MOVE_RUNNING && !move_progress_of(r, partition).is_done);
}

static void add_forwarder(struct host *h, const struct forwarding_record *key)
{
    struct forwarder *f = forwarder_new(&h->all->pool, key, h->partition->key.partition);

    if (f == NULL) {
        retry_later(h->all);
        return;
    }
    f->host = h;
    map_add(&h->forwarders, hash_of(h, f->id), &f->link);
}

/* The tasks of a queue are members of one group under one name, so a task waits until the previous one has ended. */
static bool is_blocked(const struct host *h, const struct forwarding_record *r)
{
    return r->kind == FORWARDING_MOVE_TASK ? h->forwarders.len > 0
                                           : find_forwarder(h, r->id) != NULL;
}

static void add_forwarders(struct host *h)
{
    const struct partition *p = h->partition;
    const struct forwarding_record *r;

    h->is_outdated = false;
    for (int32_t i = 0; (r = image_forwarding_at(p->core->image, p->key.topic_id, i)) != NULL;
         i++) {
        if (has_work(r, p->key.partition) && !is_blocked(h, r)) {
            add_forwarder(h, r);
        }
    }
}

static bool is_loading(const struct partition *p)
{
    const struct share_leader *l = share_leader_of(p);

    return l != NULL && l->waiting_since_us != 0;
}

/* A subscription that was removed while the partition had no leader has left its group's state. A forwarder deletes it. */
static void search_orphans(struct host *h)
{
    const struct share_leader *l = share_leader_active(h->partition);

    h->has_searched_orphans = l != NULL || !is_of_sns(h->partition);
    if (!h->has_searched_orphans && is_loading(h->partition) && !timer_pending(&h->timer)) {
        core_timer(h->partition->core, &h->timer, LOAD_POLL_US);
    }
    if (l == NULL || !is_of_sns(h->partition)) {
        return;
    }
    share_for_each_group(l, sp)
    {
        struct forwarding_record key = {.source_topic_id = h->partition->key.topic_id,
                                        .kind = FORWARDING_SUBSCRIPTION,
                                        .group = share_partition_group(sp)};

        if (subscription_of_group(key.group, &key.id) &&
            image_forwarding(h->partition->core->image, key.source_topic_id, key.id) == NULL &&
            find_forwarder(h, key.id) == NULL) {
            add_forwarder(h, &key);
        }
    }
}

static void forwarder_changed(struct forwarder *f)
{
    struct host *h = f->host;

    if (!list_empty(&h->waiters) || !h->has_searched_orphans) {
        host_schedule(h);
    }
}

static void forwarder_ended(struct forwarder *f)
{
    struct host *h = f->host;

    map_remove(&h->forwarders, &f->link);
    h->is_outdated = h->is_outdated || f->kind == FORWARDING_MOVE_TASK ||
                     image_forwarding(f->pool->core->image, f->topic_id, f->id) != NULL;
    host_schedule(h);
}

/* ---- waiters ---- */

static void finish_waiter(struct forward_waiter *w, enum kafka_error error)
{
    struct host *h = w->host;
    const struct forwarder *f = find_forwarder(h, w->forwarding_id);

    if (f != NULL) {
        w->is_started = f->is_started;
        memcpy(w->paused, f->paused, sizeof(w->paused));
    }
    w->error = error;
    timer_wheel_cancel(&h->all->pool.core->timers, &w->timer);
    list_remove(&h->waiters, &w->link);
    partition_op_finish(&w->op);
}

static bool is_awaited(const struct forwarder *f)
{
    return f->kind == FORWARDING_SUBSCRIPTION && f->failures == 0 && !f->is_behind;
}

static void waiter_timed_out(struct timer *t)
{
    struct forward_waiter *w = CONTAINER_OF(t, struct forward_waiter, timer);
    struct host *h = w->host;

    map_for_each(&h->forwarders, link)
    {
        struct forwarder *f = forwarder_at(link);

        f->is_behind = f->is_behind || f->finished_end <= w->offset;
    }
    host_schedule(h);
    finish_waiter(w, KAFKA_REQUEST_TIMED_OUT);
}

/* Returns the offset below which all awaited subscriptions have finished, if that is not above `wanted`. */
static int64_t lowest_finished_end(const struct host *h, int64_t wanted)
{
    int64_t finished_end = INT64_MAX;

    map_for_each(&h->forwarders, link)
    {
        struct forwarder *f = forwarder_at(link);

        if (is_awaited(f) && f->finished_end <= wanted) {
            finished_end = MIN(finished_end, f->finished_end);
            forwarder_poll(f); /* a record that the group skips would not end its wait */
        }
    }
    return finished_end;
}

static void check_waiters(struct host *h)
{
    int64_t wanted = -1;

    list_for_each (&h->waiters, link) {
        wanted = MAX(wanted, CONTAINER_OF(link, struct forward_waiter, link)->offset);
    }
    const int64_t finished_end = wanted < 0 ? INT64_MAX : lowest_finished_end(h, wanted);

    list_for_each (&h->waiters, link) {
        struct forward_waiter *w = CONTAINER_OF(link, struct forward_waiter, link);
        const struct forwarder *f =
            uuid_is_zero(w->forwarding_id) ? NULL : find_forwarder(h, w->forwarding_id);

        if (!host_leads(h)) {
            finish_waiter(w, KAFKA_NOT_LEADER_OR_FOLLOWER);
        } else if (w->offset < finished_end && (f == NULL || f->is_started || f->paused[0] != 0)) {
            finish_waiter(w, KAFKA_NONE);
        }
    }
}

/* ---- hosts ---- */

static void host_run(struct core *on, struct message *m)
{
    struct host *h = CONTAINER_OF(m, struct host, message);

    if (host_leads(h) && h->is_outdated) {
        add_forwarders(h);
    }
    if (host_leads(h) && !h->has_searched_orphans) {
        search_orphans(h);
    }
    h->is_scheduled = false;
    if (!list_empty(&h->waiters)) {
        check_waiters(h);
    }
    if (h->partition == NULL && h->forwarders.len == 0 && !h->is_scheduled) {
        timer_wheel_cancel(&on->timers, &h->timer);
        list_remove(&h->all->hosts, &h->link);
        map_deinit(&h->forwarders);
        mem_free(h);
    }
}

static void timer_fired(struct timer *t)
{
    host_schedule(CONTAINER_OF(t, struct host, timer));
}

static void wake_all(struct host *h)
{
    h->is_outdated = true;
    h->has_searched_orphans = false;
    map_for_each(&h->forwarders, link)
    {
        forwarder_wake(forwarder_at(link));
    }
    host_schedule(h);
}

static void role_changed(struct partition_observer *o)
{
    wake_all(CONTAINER_OF(o, struct host, observer));
}

static void closed(struct partition_observer *o)
{
    struct host *h = CONTAINER_OF(o, struct host, observer);

    map_for_each(&h->forwarders, link)
    {
        forwarder_note_backlog(forwarder_at(link), host_leads(h) ? h->partition : NULL);
    }
    h->partition = NULL;
    wake_all(h);
}

static const struct partition_hooks hooks = {.role_changed = role_changed, .closed = closed};

static struct host *host_of(const struct partition *p)
{
    struct partition_observer *o = p == NULL ? NULL : partition_observer(p, &hooks);

    return o == NULL ? NULL : CONTAINER_OF(o, struct host, observer);
}

/* Returns NULL if out of memory. */
static struct host *attach(struct partition *p)
{
    struct sqs_forwarders *all = p->core->sqs_forwarders;
    struct host *h = host_of(p);

    if (h != NULL) {
        return h;
    }
    h = mem_zalloc(1, sizeof(*h));
    if (h == NULL) {
        retry_later(all);
        return NULL;
    }
    h->all = all;
    h->partition = p;
    h->is_outdated = true;
    h->timer.fire = timer_fired;
    list_add_last(&all->hosts, &h->link);
    partition_observe(p, &h->observer, &hooks);
    return h;
}

/* Makes the partition's forwarders follow a change of this forwarding. One subscription is started without a look at all others. */
static void follow(struct partition *p, struct uuid id)
{
    struct host *h = p == NULL || p->deleted ? NULL : attach(p);

    if (h == NULL) {
        return;
    }
    struct forwarder *f = find_forwarder(h, id);
    const struct forwarding_record *r = image_forwarding(p->core->image, p->key.topic_id, id);

    if (f != NULL) {
        forwarder_wake(f);
    } else if (r != NULL && r->kind == FORWARDING_SUBSCRIPTION && host_leads(h)) {
        add_forwarder(h, r);
    } else {
        h->is_outdated = true;
        h->has_searched_orphans = false;
    }
    host_schedule(h);
}

static void forwarding_changed(void *context, const void *old, const void *now)
{
    struct core *c = context;
    const struct forwarding_record *r = now != NULL ? now : old;
    const struct image_topic *topic = image_topic_by_id(c->image, r->source_topic_id);

    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        follow(partition_find(c, &topic->id, i), r->id);
    }
}

static void retry(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct sqs_forwarders, retry)->pool.core;

    image_records_changed(NULL, c->image, RECORDS_FORWARDING, forwarding_changed, c);
}

static void waiter_arrived(struct partition_op *op, struct partition *p)
{
    struct forward_waiter *w = CONTAINER_OF(op, struct forward_waiter, op);
    struct host *h = host_of(p);

    if (p == NULL || !p->replica.role.serving || p->core->stopping ||
        image_version(p->core->image) < w->metadata_version) {
        w->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    if (w->error != KAFKA_NONE || h == NULL) {
        partition_op_finish(op);
        return;
    }
    w->host = h;
    w->timer.fire = waiter_timed_out;
    core_timer(h->all->pool.core, &w->timer, w->timeout_us);
    list_add_last(&h->waiters, &w->link);
    host_schedule(h);
}

static void waiter_returned(struct partition_op *op)
{
    struct forward_waiter *w = CONTAINER_OF(op, struct forward_waiter, op);

    w->done(w);
}

void forward_waiter_start(struct core *from, struct forward_waiter *w)
{
    w->op = (struct partition_op){.topic_id = w->topic_id,
                                  .partition = w->partition,
                                  .run = waiter_arrived,
                                  .done = waiter_returned};
    partition_op_submit(from, &w->op);
}

/* ---- the core's events ---- */

enum err forwarders_open(struct core *c)
{
    struct sqs_forwarders *all = mem_zalloc(1, sizeof(*all));

    if (all == NULL) {
        return fail(ERR_NOMEM, "out of memory for the forwarders of SNS");
    }
    all->pool =
        (struct forwarder_pool){.core = c, .changed = forwarder_changed, .ended = forwarder_ended};
    forward_budget_init(&all->pool.budget, c);
    all->seed = env_random(c->env);
    all->retry.fire = retry;
    c->sqs_forwarders = all;
    return OK;
}

void forwarders_partition_configured(struct partition *p)
{
    if (p->core->sqs_forwarders != NULL && host_of(p) == NULL &&
        (is_of_sns(p) || image_forwarding_at(p->core->image, p->key.topic_id, 0) != NULL)) {
        follow(p, (struct uuid){0});
    }
}

void forwarders_image_changed(struct core *c, const struct image *old)
{
    if (c->sqs_forwarders != NULL) {
        image_records_changed(old, c->image, RECORDS_FORWARDING, forwarding_changed, c);
    }
}

void forwarders_stop(struct core *c)
{
    if (c->sqs_forwarders == NULL) {
        return;
    }
    list_for_each (&c->sqs_forwarders->hosts, link) {
        wake_all(CONTAINER_OF(link, struct host, link));
    }
}

void forwarders_release(struct core *c)
{
    struct sqs_forwarders *all = c->sqs_forwarders;

    if (all == NULL || all->is_released) {
        return;
    }
    all->is_released = true;
    timer_wheel_cancel(&c->timers, &all->retry);
    list_for_each (&all->hosts, link) {
        struct host *h = CONTAINER_OF(link, struct host, link);

        timer_wheel_cancel(&c->timers, &h->timer);
        if (h->partition != NULL) {
            partition_unobserve(h->partition, &h->observer);
        }
        while (!list_empty(&h->waiters)) {
            timer_wheel_cancel(
                &c->timers,
                &CONTAINER_OF(list_take(&h->waiters), struct forward_waiter, link)->timer);
        }
        map_for_each(&h->forwarders, at)
        {
            forwarder_release(forwarder_at(at));
        }
    }
    forward_budget_deinit(&all->pool.budget);
}

void forwarders_free(struct core *c)
{
    struct sqs_forwarders *all = c->sqs_forwarders;

    while (all != NULL && !list_empty(&all->hosts)) {
        struct host *h = CONTAINER_OF(list_take(&all->hosts), struct host, link);

        map_for_each(&h->forwarders, link)
        {
            map_remove(&h->forwarders, link);
            forwarder_free(forwarder_at(link));
        }
        map_deinit(&h->forwarders);
        mem_free(h);
    }
    mem_free(all);
    c->sqs_forwarders = NULL;
}

/* broker/tiering/tiering.c: attaches a tiered_log to each tiered partition, and shares a core's resources among them.
 *
 * TURNS  A partition runs one job at a time, and then queues behind the others. A manifest that a trim waits for goes first, and has
 *        extra places, because uploads may hold the others while they wait for the quota.
 * SPARE  Page faults for a new buffer cost more than filling it, so the buffers of full objects are kept for a moment. They
 *        share the memory limit with the running jobs.
 * QUOTA  One token bucket for the node. An upload waits until the earlier ones are paid for, so they go in order.
 */
#include "broker/tiering/tiering.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/backup_state.h"
#include "broker/image/config_view.h"
#include "broker/image/remote_folders.h"
#include "broker/security/quota_buckets.h"
#include "broker/tiering/pending_deletions.h"
#include "broker/tiering/remote_purge.h"
#include "broker/tiering/tiered_log.h"

enum {
    JOBS_MAX = 16,
    URGENT_JOBS_MAX = 2 * JOBS_MAX,
    MEMORY_BYTES_MAX = 64 << 20,
    SPARE_SLACK_PART = 8,
    SPARE_US = 2 * 1000 * 1000,
    RETRY_US = 1000 * 1000,
    BACKOFF_US_MIN = 250 * 1000,
    BACKOFF_US_MAX = 256 * 1000 * 1000,
    SECOND_SWEEP_TIMEOUTS = 2, /* after this many timeouts, a failed request has normally ended */
    FINAL_SWEEP_TIMEOUTS =
        20, /* for a process that was paused, or a request that was stuck in a proxy */
};

#define NS_PER_SECOND UINT64_C(1000000000)
#define NS_PER_US     UINT64_C(1000)

/* ---- memory and turns ---- */

static size_t memory_bytes(const struct core *c)
{
    return MIN(memory_shares_beside(c->node, c->memory_held).request_bytes / 2,
               (size_t)MEMORY_BYTES_MAX);
}

size_t tiering_object_bytes(const struct core *c)
{
    return MIN((size_t)config_i64(c->config, CONFIG_WEIR_REMOTE_OBJECT_BYTES), memory_bytes(c));
}

void tiering_wake_waiter(struct core *c)
{
    struct list_link *first = list_first(&c->tiering->waiting);

    if (first != NULL) {
        tiered_log_wake(CONTAINER_OF(first, struct tiered_log, waiting_link), 0);
    }
}

void tiering_leave_queue(struct tiered_log *t)
{
    struct core *c = t->partition->core;

    if (list_linked(&t->waiting_link)) {
        bool was_first = list_first(&c->tiering->waiting) == &t->waiting_link;

        list_remove(&c->tiering->waiting, &t->waiting_link);
        if (was_first) {
            tiering_wake_waiter(c);
        }
    }
}

bool tiering_take_turn(struct tiered_log *t, size_t bytes)
{
    struct core *c = t->partition->core;
    struct tiering *all = c->tiering;
    const bool is_urgent = bytes == 0 && tiered_log_delays_trim(t);

    if (is_urgent && list_linked(&t->waiting_link)) {
        list_remove(&all->waiting, &t->waiting_link);
    }
    if (is_urgent) {
        list_add_first(&all->waiting, &t->waiting_link);
    } else if (!list_linked(&t->waiting_link)) {
        list_add_last(&all->waiting, &t->waiting_link);
    }
    if (list_first(&all->waiting) != &t->waiting_link ||
        all->jobs.len >= (is_urgent ? URGENT_JOBS_MAX : JOBS_MAX) ||
        (all->reserved_bytes > 0 && bytes > 0 && all->reserved_bytes + bytes > memory_bytes(c))) {
        return false;
    }
    tiering_leave_queue(t);
    return true;
}

/* Frees spare buffers until the others hold at most `bytes_max`. */
static void limit_spares(struct tiering *all, size_t bytes_max)
{
    size_t bytes = 0;

    for (int i = 0; i < all->spare_count; i++) {
        bytes += all->spares[i].len;
    }
    while (bytes > bytes_max) {
        struct buf *last = &all->spares[--all->spare_count];

        bytes -= last->len;
        buf_deinit(last);
    }
}

static void free_spares(struct timer *timer)
{
    limit_spares(CONTAINER_OF(timer, struct tiering, spare_timer), 0);
}

void tiering_reuse_buffer(struct core *c, size_t bytes, struct buf *b)
{
    struct tiering *all = c->tiering;

    if (all->spare_count > 0 && bytes >= tiering_object_bytes(c)) {
        *b = all->spares[--all->spare_count];
        buf_reset(b);
    } else {
        limit_spares(all, memory_bytes(c) - MIN(all->reserved_bytes, memory_bytes(c)));
    }
}

void tiering_keep_buffer(struct core *c, size_t bytes, struct buf *b)
{
    struct tiering *all = c->tiering;

    /* A spare is counted by its length, so the length must be close to the reserved memory. */
    if (all->spare_count < TIERING_SPARES_MAX && !c->node->closing &&
        bytes == tiering_object_bytes(c) && b->len > bytes - bytes / SPARE_SLACK_PART &&
        b->len <= bytes + bytes / SPARE_SLACK_PART) {
        all->spares[all->spare_count++] = *b;
        *b = (struct buf){0};
        timer_wheel_cancel(&c->timers, &all->spare_timer);
        core_timer(c, &all->spare_timer, SPARE_US);
    }
}

/* ---- time ---- */

int64_t tiering_copy_rate(const struct core *c)
{
    struct config_view view = config_view_of(c->config, c->image);

    return config_view_i64(&view, CONFIG_REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND);
}

uint64_t tiering_charge(struct core *c, size_t bytes)
{
    int64_t rate = tiering_copy_rate(c);

    if (rate == INT64_MAX) {
        return 0;
    }
    uint64_t cost_ns = bytes * NS_PER_SECOND / (uint64_t)rate;
    struct quota_buckets *b = quota_buckets_of(c);

    if (b == NULL) {
        return cost_ns / NS_PER_US;
    }
    /* Each rate has its own bucket, so that the debt of a low rate ends with it. */
    uint64_t key = bytes_hash(BYTES("remote copy"), quota_buckets_seed(b) ^ (uint64_t)rate);
    uint64_t debt_ns = quota_bucket_charge(b, key, c->now_us * NS_PER_US, cost_ns, INT64_MAX / 2);

    return (debt_ns - MIN(debt_ns, cost_ns)) / NS_PER_US;
}

uint64_t tiering_timeout_us(const struct core *c)
{
    return (uint64_t)config_i64(c->config, CONFIG_WEIR_REMOTE_REQUEST_TIMEOUT_MS) * US_PER_MS;
}

uint64_t tiering_backoff_us(struct core *c, uint32_t failures)
{
    uint64_t us =
        backoff(BACKOFF_US_MIN, MIN((uint64_t)BACKOFF_US_MAX, tiering_timeout_us(c)), failures);

    return us / 2 + env_random(c->env) % MAX(us / 2, (uint64_t)1);
}

uint64_t tiering_next_sweep_us(const struct core *c, uint64_t incident_us, uint64_t swept_us)
{
    uint64_t second_us = incident_us + SECOND_SWEEP_TIMEOUTS * tiering_timeout_us(c);
    uint64_t final_us = incident_us + FINAL_SWEEP_TIMEOUTS * tiering_timeout_us(c);

    if (swept_us >= final_us) {
        return 0;
    }
    return swept_us < second_us ? second_us : final_us;
}

int64_t tiering_startup_version(const struct core *c)
{
    if (!c->node->options.clustered) {
        return c->tiering->opened_version;
    }
    return c->peers != NULL && registration_is_known(c)
               ? image_broker_find(c->image, c->node->broker_id)->epoch
               : INT64_MAX;
}

bool tiering_is_busy(const struct core *c)
{
    list_for_each (&c->tiering->logs, link) {
        const struct tiered_session *s = CONTAINER_OF(link, const struct tiered_log, link)->session;

        if (s != NULL && (s->phase != TIERED_LOADED || s->sweep_due_us != 0 ||
                          (s->state.sweep_from != REMOTE_NO_SWEEP && !s->awaits_replica))) {
            return true;
        }
    }
    return !list_empty(&c->tiering->jobs) || !list_empty(&c->tiering->waiting);
}

/* ---- hooks ---- */

static void retry(struct timer *timer)
{
    struct core *c = CONTAINER_OF(timer, struct tiering, retry)->core;

    map_for_each(&c->partitions.by_key, link)
    {
        tiering_configure(CONTAINER_OF(link, struct partition, link));
    }
    tiering_image_changed(c, NULL);
}

static void retry_later(struct core *c)
{
    if (!timer_pending(&c->tiering->retry)) {
        log_warn("out of memory for tiered storage, retrying", "core=%d", c->index);
        core_timer(c, &c->tiering->retry, RETRY_US);
    }
}

static enum err follow_deletions(struct core *c)
{
    if (c->index != 0) {
        return OK;
    }
    pending_deletions_follow(c);
    return remote_purge_follow(c);
}

enum err tiering_open(struct core *c)
{
    c->tiering = mem_zalloc(1, sizeof(*c->tiering));
    if (c->tiering == NULL) {
        return fail(ERR_NOMEM, "out of memory for tiered storage");
    }
    c->tiering->core = c;
    c->tiering->opened_version = c->image == NULL ? INT64_MAX : image_version(c->image);
    c->tiering->retry.fire = retry;
    c->tiering->spare_timer.fire = free_spares;
    return c->image != NULL ? follow_deletions(c) : OK;
}

void tiering_configure(struct partition *p)
{
    const struct remote_folder_record *folder =
        p->settings.remote.enabled ? remote_folder_of(p->core->image, p->key.topic_id) : NULL;

    if (tiered_log_configure(p, folder) != OK) {
        retry_later(p->core);
    }
}

void tiering_image_changed(struct core *c, const struct image *old)
{
    if (follow_deletions(c) != OK) {
        retry_later(c);
    }
    if (old != NULL && image_records_of(old, RECORDS_MIRROR_CHECKPOINT) !=
                           image_records_of(c->image, RECORDS_MIRROR_CHECKPOINT)) {
        list_for_each (&c->tiering->logs, link) {
            tiered_log_wake(CONTAINER_OF(link, struct tiered_log, link),
                            0); /* a mirror may upload more */
        }
    }
    /* Tiering may have been disabled and enabled again between the two images. */
    if (old != NULL && (image_backup(old).state != image_backup(c->image).state ||
                        image_records_of(old, RECORDS_REMOTE_FOLDER) !=
                            image_records_of(c->image, RECORDS_REMOTE_FOLDER))) {
        list_for_each (&c->tiering->logs, link) {
            tiering_configure(CONTAINER_OF(link, struct tiered_log, link)->partition);
        }
    }
}

void tiering_release(struct core *c)
{
    if (c->tiering != NULL) {
        remote_purge_free(c);
    }
}

void tiering_free(struct core *c)
{
    if (c->tiering != NULL) {
        ASSERT(list_empty(&c->tiering->logs));
        remote_purge_free(c);
        remote_jobs_free(c);
        timer_wheel_cancel(&c->timers, &c->tiering->retry);
        timer_wheel_cancel(&c->timers, &c->tiering->spare_timer);
        limit_spares(c->tiering, 0);
        mem_free(c->tiering);
        c->tiering = NULL;
    }
}

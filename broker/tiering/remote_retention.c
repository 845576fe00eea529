/* broker/tiering/remote_retention.c: moves the log start of a tiered partition, for retention and for DeleteRecords.
 *
 * ORDER  The new start is committed to the map first. Then the local start follows, then the manifest, and then the sweep deletes the
 *        objects. Followers delete only what the leader's start entries allow.
 * TRIM   DeleteRecords is acknowledged after the manifest, because a restore has only the bucket.
 * SIZE   Each offset counts once: the local log, plus the part of the objects that lies before it.
 */
#include "broker/tiering/tiered_log.h"

#include "base/log.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/topic_defaults.h"
#include "broker/partition/trim.h"
#include "storage/retention.h"
#include "storage/store.h"

struct retention_limits retention_defaults(const struct core *c, const struct image *image)
{
    struct retention_limits limits;

    topic_default_retention(c->config, image, &limits.ms, &limits.bytes);
    return limits;
}

bool retention_defaults_differ(const struct core *c, const struct image *a, const struct image *b)
{
    struct retention_limits x = retention_defaults(c, a), y = retention_defaults(c, b);

    return x.ms != y.ms || x.bytes != y.bytes;
}

bool retention_keeps_more(struct retention_limits a, struct retention_limits b)
{
    return (b.ms >= 0 && (a.ms < 0 || a.ms > b.ms)) ||
           (b.bytes >= 0 && (a.bytes < 0 || a.bytes > b.bytes));
}

static void move_start(struct tiered_log *t, int64_t offset)
{
    struct remote_range *range = &t->session->next.range;

    ASSERT(t->session->phase == TIERED_LOADED && range->start <= range->end);
    if (offset > range->start) {
        ASSERT(offset <= MAX(plog_end(t->partition->log), range->end));
        range->start = offset;
        range->end = MAX(range->end, offset);
        tiered_log_save(t);
    }
}

/* The approximate size of the entry's records before `offset`. */
static uint64_t bytes_before(const struct remote_entry *e, int64_t offset)
{
    int64_t base = e->summary.base_offset;

    if (offset >= e->end || offset <= base) {
        return offset <= base ? 0 : e->summary.data_bytes;
    }
    return (uint64_t)((double)e->summary.data_bytes * (double)(offset - base) /
                      (double)(e->end - base));
}

static uint64_t total_bytes(const struct remote_list *l, const struct plog *log)
{
    uint64_t bytes = l->data_bytes + plog_bytes_from(log, plog_start(log));

    for (size_t i = remote_list_find(l, plog_start(log)); i < l->count; i++) {
        bytes -= l->at[i].summary.data_bytes - bytes_before(&l->at[i], plog_start(log));
    }
    return bytes;
}

static int64_t age_ms(const struct remote_list *l, size_t i, const struct plog_retention *r,
                      struct expiry_time now)
{
    size_t later = i;

    /* A time from a wrong clock must not stop retention. The object is at least as old as the next one with a plausible time. */
    while (later + 1 < l->count &&
           expiry_stamp_checked(now, l->at[later].append_ms) != l->at[later].append_ms) {
        later++;
    }
    int64_t since_ms = expiry_stamp_checked(now, l->at[later].append_ms);

    if (r->from_record && l->at[i].summary.max_timestamp > 0) {
        since_ms = MIN(since_ms, l->at[i].summary.max_timestamp);
    }
    return now.earliest_ms - since_ms;
}

static bool is_old(const struct remote_list *l, size_t i, const struct plog_retention *r,
                   struct expiry_time now)
{
    return r->ms >= 0 && !(r->holds && l->at[i].end > r->held_from) && age_ms(l, i, r, now) > r->ms;
}

/* Would a log of `bytes` still reach the size limit without this object? */
static bool is_too_much(const struct remote_entry *e, uint64_t bytes,
                        const struct plog_retention *r)
{
    uint64_t own = e->summary.data_bytes;

    return r->bytes >= 0 && bytes >= own && bytes - own >= (uint64_t)r->bytes;
}

int64_t tiered_log_retained_ms(const struct tiered_log *t, bool *by_size)
{
    const struct topic_settings *s = &t->partition->settings;
    const struct plog_retention *r = &(struct plog_retention){
        .ms = restore_pauses_real_age(t->partition->core->image, t->partition->key.topic_id,
                                      s->retention_ms, t->partition->core->wall_ms),
        .bytes = s->retention_bytes,
        .from_record = s->retention_from_record};
    const struct remote_list *l = &t->session->list;
    struct expiry_time now = store_now(t->partition->core->store);

    *by_size = !is_old(l, 0, r, now) && is_too_much(l->at, total_bytes(l, t->partition->log), r);
    if (*by_size) {
        return 0;
    }
    return r->ms < 0 ? INT64_MAX : MAX(r->ms - MAX(age_ms(l, 0, r, now), 0), 0);
}

static int64_t retained_start(const struct tiered_log *t, const struct plog_retention *r)
{
    const struct partition *p = t->partition;
    const struct remote_list *l = &t->session->list;
    struct expiry_time now = store_now(p->core->store);
    uint64_t bytes = r->bytes < 0 ? 0 : total_bytes(l, p->log);
    int64_t start = t->session->state.range.start;
    size_t i = 0;

    for (; i < l->count; i++) {
        if (!is_too_much(&l->at[i], bytes, r) && !is_old(l, i, r, now)) {
            break;
        }
        bytes -= MIN(bytes, (uint64_t)l->at[i].summary.data_bytes);
        start = l->at[i].end;
    }
    if (i < l->count && l->at[i].end <= plog_start(p->log)) {
        return start;
    }
    /* The remaining records are all on disk. They expire even if they could not be uploaded. */
    int64_t local = plog_retained_from(p->log, r, partition_high_watermark(p));

    return local > plog_start(p->log) ? MAX(start, local) : start;
}

/* Returns false while the retention settings may come from a backup, and be shorter than the latest ones. */
static bool may_expire(const struct tiered_log *t)
{
    const struct tiered_session *s = t->session;
    enum store_access access = store_access(t->partition->core);

    if (tiered_log_is_owned(t) && object_store_exists(t->partition->core->node) &&
        (access == STORE_CHECKING || access == STORE_KEEPS_MORE || access == STORE_MOVED_COPY)) {
        return false;
    }
    return s->next.warnings.old_topic_crc != t->topic_crc && !s->must_close &&
           (!t->may_be_old || t->retries[WORK_LOAD].failures > 0);
}

/* A default limit may come from a backup. So it applies only after the node has compared it with the cluster's heartbeat. */
static struct plog_retention confirmed_limits(const struct tiered_log *t, struct plog_retention r)
{
    const struct core *c = t->partition->core;

    if (store_access(c) != STORE_GRANTED && tiered_log_is_owned(t) &&
        t->generation <= tiering_startup_version(c)) {
        const struct image_topic *topic = image_topic_by_id(c->image, t->partition->key.topic_id);
        struct own_configs own = {topic->configs, topic->config_count};

        r.ms = own_config(own, BYTES("retention.ms")).at != NULL ? r.ms : -1;
        r.bytes = own_config(own, BYTES("retention.bytes")).at != NULL ? r.bytes : -1;
    }
    return r;
}

int64_t tiered_log_retain(struct tiered_log *t, const struct plog_retention *total,
                          const struct plog_retention *local)
{
    const struct partition *p = t->partition;
    struct tiered_session *s = t->session;
    const struct plog_retention limits = confirmed_limits(t, *total);
    int64_t start = may_expire(t) ? retained_start(t, &limits) : 0;

    if (start > s->next.range.start) {
        log_info("old records deleted",
                 "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64 " retention.ms=%" PRId64
                 " retention.bytes=%" PRId64,
                 BYTES_ARG(p->topic), p->key.partition, s->next.range.start, start, total->ms,
                 total->bytes);
        move_start(t, start);
    }
    tiered_log_follow_start(t);
    s->expired_end = plog_retained_from(p->log, local, partition_high_watermark(p));
    if (s->expired_end > s->next.range.end) {
        tiered_log_wake(t, 0);
    }
    ASSERT(s->state.published.end <= s->state.range.end && s->state.range.end <= s->next.range.end);
    if (s->next.is_taken || s->is_folder_lost || !tiered_log_is_owned(t)) {
        return 0; /* the objects are no substitute for the local records */
    }
    return s->state.published.end;
}

bool tiered_log_trim(struct tiered_log *t, int64_t offset)
{
    struct tiered_session *s = t->session;
    bool is_loaded = tiered_log_is_loaded(t);

    if (t->generation == 0 || (is_loaded && s->state.range.start >= offset)) {
        return true;
    }
    if (is_loaded) {
        move_start(t, offset);
    }
    return false;
}

/* The objects of such a folder belong to another cluster, so a restore does not continue this one. */
static bool only_reads(const struct tiered_log *t)
{
    return !tiered_log_is_owned(t) || t->session->state.is_taken ||
           store_is_of_original(t->partition->core);
}

bool tiered_log_publish_start(struct tiered_log *t, int64_t offset)
{
    struct tiered_session *s = t->session;

    if (!tiered_log_is_loaded(t)) {
        return t->generation == 0;
    }
    if (s->state.published.start >= offset || only_reads(t)) {
        return true;
    }
    if (offset > s->trim_start) {
        s->trim_start = offset;
        /* The store may be back, or this trim may give up lost objects. */
        t->retries[WORK_LOAD].due_us = t->retries[WORK_WRITE].due_us = 0;
        tiered_log_wake(t, 0);
    }
    return false;
}

bool tiered_log_delays_trim(const struct tiered_log *t)
{
    return t->session->trim_start > t->session->next.published.start;
}

void tiered_log_follow_start(struct tiered_log *t)
{
    struct partition *p = t->partition;
    int64_t start = MIN(t->session->state.range.start, partition_high_watermark(p));
    uint64_t mark;

    ASSERT(t->session->state.range.start <= t->session->next.range.start);
    trims_advance(p, OK); /* a trim moves the local start itself, and waits until that is durable */
    if (start > plog_start(p->log)) {
        observers_start_may_move(p, false);
        (void)replica_start_set(&p->replica, start, &mark); /* the next retention check retries */
        observers_start_may_move(p, true);
    }
}

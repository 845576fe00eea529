/* broker/partition/remote_search.c: searches the objects and the local log, so that the answer does not depend on the tier.
 *
 * By time, the objects come first. Their summaries and then an index select one block, and a helper opens the batch.
 * For the largest timestamp, the local log comes first. The objects are searched only if their summaries reach its result, so the
 * usual case needs no download. If the local start moves during a local search, the records that it passed are searched again.
 */
#include "broker/partition/remote_search.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/partition/remote_cache_internal.h"
#include "broker/partition/remote_log.h"
#include "protocol/batch_search.h"

enum { CHECK_US = 250 * 1000 };

enum stage {
    STAGE_AWAIT,   /* only waits until the list of objects is known */
    STAGE_LOCAL,   /* searches the local log with plog_find_start() */
    STAGE_MEASURE, /* finds the largest timestamp in the objects */
    STAGE_REMOTE,  /* finds the first remote record whose timestamp reaches `target` */
    STAGE_DONE,
};

struct search {
    struct list_link link;
    struct core *core;
    struct partition *partition;
    struct plog_find *find;
    enum stage stage;
    uint64_t deadline_us;
    struct timer timer;
    struct remote_wait wait;

    int64_t cursor, target;
    struct plog_find local;
    int64_t local_start; /* the local log start offset when the local search began */

    struct core_job job;
    struct batch_search batch; /* used by the helper thread's job; points into `copy` */
    uint8_t *copy;
    int32_t batch_epoch;
    enum err job_err;
};

static void advance(struct search *s);

static void set_result(struct search *s, int64_t offset, int64_t timestamp, int32_t epoch)
{
    s->find->err = OK;
    s->find->offset = offset;
    s->find->timestamp = timestamp;
    s->find->leader_epoch = epoch;
}

static void search_free(struct core *c, struct search *s)
{
    list_remove(&c->partitions.remote_cache->searches, &s->link);
    timer_wheel_cancel(&c->timers, &s->timer);
    remote_wait_cancel(c, &s->wait);
    mem_free(s->copy);
    mem_free(s);
}

static void finish(struct search *s, enum err e)
{
    struct plog_find *f = s->find;

    f->err = e == OK ? f->err : e;
    search_free(s->partition->core, s);
    f->done(f);
}

/* ---- the local log ---- */

static enum err local_ended(struct search *s)
{
    const struct plog_find *local = &s->local;
    bool is_max = local->kind == PLOG_FIND_MAX_TIMESTAMP;

    if (plog_start(s->partition->log) != s->local_start) {
        s->stage = is_max ? STAGE_LOCAL : STAGE_REMOTE;
        return OK;
    }
    if (local->err == OK) {
        set_result(s, local->offset, local->timestamp, local->leader_epoch);
    }
    s->stage = is_max ? STAGE_MEASURE : STAGE_DONE;
    return local->err == ERR_NOT_FOUND ? OK : local->err;
}

static void local_done(struct plog_find *local)
{
    struct search *s = CONTAINER_OF(local, struct search, local);

    if (s->core->node->closing) {
        return;
    }
    enum err e = local_ended(s);

    if (e != OK) {
        finish(s, e);
    } else {
        advance(s);
    }
}

static enum err search_local(struct search *s)
{
    s->local_start = plog_start(s->partition->log);
    s->local = (struct plog_find){.log = s->partition->log,
                                  .kind = s->find->kind,
                                  .timestamp_ms = s->find->timestamp_ms,
                                  .offset_end = s->find->offset_end,
                                  .done = local_done};
    return plog_find_start(&s->local) ? local_ended(s) : ERR_AGAIN;
}

/* ---- the objects ---- */

static enum err block_at(struct search *s, const struct remote_object *object, int64_t offset,
                         struct bytes *out)
{
    struct remote_lookup l = {.offset = offset};

    TRY(remote_cache_find(s->core, object, &s->wait, &l));
    ASSERT(l.piece != NULL); /* the index has just named the block */
    TRY(remote_cache_block(s->core, &l, &s->wait, out));
    remote_cache_served(s->core, l.piece, NULL);
    return OK;
}

/* Raises *most to the largest timestamp of the batches that end after `start`. */
static enum err measure_object(struct search *s, size_t i, int64_t start, int64_t *most)
{
    char key[OBJECT_KEY_BYTES_MAX];
    struct remote_object object = partition_remote_object(s->partition, i, key);
    const struct remote_index *index;
    struct bytes block;
    struct batch b;

    TRY(remote_cache_index(s->core, &object, &s->wait, &index));
    uint32_t first = remote_index_find(index, start);

    for (uint32_t k = first + 1; k < index->block_count; k++) {
        *most = MAX(*most, remote_index_block(index, k).max_timestamp);
    }
    if (first == index->block_count || remote_index_block(index, first).max_timestamp <= *most) {
        return OK;
    }
    TRY(block_at(s, &object, start, &block));
    while (batch_next(&block, &b) == OK) {
        *most = batch_next_offset(&b.header) > start ? MAX(*most, b.header.max_timestamp) : *most;
    }
    return OK;
}

static enum err measure(struct search *s, const struct remote_log *log)
{
    const struct partition *p = s->partition;
    int64_t least = s->find->err == OK ? s->find->timestamp : 0, most = BATCH_NO_TIMESTAMP;
    size_t first = 0;

    if (log->start >= s->local_start) {
        s->stage = STAGE_DONE;
        return OK;
    }
    TRY(partition_remote_locate(p, log, log->start, &first));
    for (size_t i = first + 1; i < log->object_count; i++) {
        struct remote_summary summary = partition_remote_summary(p, i);

        most = summary.base_offset < s->local_start ? MAX(most, summary.max_timestamp) : most;
    }
    struct remote_summary oldest = partition_remote_summary(p, first);

    if (oldest.base_offset == log->start) {
        most = MAX(most, oldest.max_timestamp);
    } else if (oldest.max_timestamp > most && oldest.max_timestamp >= least) {
        TRY(measure_object(s, first, log->start, &most));
    }
    s->target = most;
    s->stage = most >= least ? STAGE_REMOTE : STAGE_DONE;
    return OK;
}

static void job_run(struct env_job *job)
{
    struct search *s = CONTAINER_OF(job, struct search, job.job);

    s->job_err = batch_search(&s->batch);
}

static void job_done(struct core *c, struct core_job *job)
{
    struct search *s = CONTAINER_OF(job, struct search, job);

    (void)c;
    mem_free(s->copy);
    s->copy = NULL;
    if (s->job_err == OK && s->batch.found && s->batch.offset < s->find->offset_end) {
        set_result(s, s->batch.offset, s->batch.timestamp, s->batch_epoch);
    }
    if (s->job_err != OK || s->batch.found) {
        finish(s, s->job_err);
    } else {
        advance(s);
    }
}

static enum err open_batch(struct search *s, const struct batch *b)
{
    struct core *c = s->core;

    if (c->partitions.remote_cache->search_lane == NULL) {
        TRY(env_lane_new(c->env, "remote-search", 1, &c->partitions.remote_cache->search_lane));
    }
    s->copy = mem_alloc(b->bytes.len);
    if (s->copy == NULL) {
        return fail(ERR_NOMEM, "out of memory for a timestamp lookup");
    }
    memcpy(s->copy, b->bytes.at, b->bytes.len);
    s->batch = (struct batch_search){
        .batch = {s->copy, b->bytes.len}, .timestamp_min = s->target, .offset_min = s->cursor};
    s->batch_epoch = b->header.leader_epoch;
    s->cursor = batch_next_offset(&b->header);
    s->job = (struct core_job){.job = {.run = job_run, .home = c->poller}, .done = job_done};
    env_job_submit(c->env, c->partitions.remote_cache->search_lane, &s->job.job);
    return ERR_AGAIN;
}

/* Opens the next batch of object `i` that may have the record, or else advances the cursor. */
static enum err search_object(struct search *s, size_t i)
{
    char key[OBJECT_KEY_BYTES_MAX];
    struct remote_object object = partition_remote_object(s->partition, i, key);
    const struct remote_index *index;
    struct bytes block;
    struct batch b;

    TRY(remote_cache_index(s->core, &object, &s->wait, &index));
    uint32_t k = remote_index_find(index, s->cursor);

    for (; k < index->block_count && remote_index_block(index, k).max_timestamp < s->target; k++) {
        s->cursor = remote_index_block(index, k).end_offset;
    }
    if (k == index->block_count) {
        s->cursor = object.summary.end_offset;
        return OK;
    }
    TRY(block_at(s, &object, s->cursor, &block));
    while (batch_next(&block, &b) == OK) {
        if (batch_next_offset(&b.header) > s->cursor && b.header.max_timestamp >= s->target) {
            return open_batch(s, &b);
        }
    }
    s->cursor = remote_index_block(index, k).end_offset;
    return OK;
}

static enum err search_remote(struct search *s, const struct remote_log *log)
{
    const struct partition *p = s->partition;
    size_t i = 0;

    s->cursor = MAX(s->cursor, log->start);
    if (s->cursor >= plog_start(p->log)) {
        s->stage = s->find->kind == PLOG_FIND_TIME ? STAGE_LOCAL : STAGE_DONE;
        return OK;
    }
    TRY(partition_remote_locate(p, log, s->cursor, &i));
    for (; i < log->object_count && s->cursor < plog_start(p->log); i++) {
        struct remote_summary summary = partition_remote_summary(p, i);

        if (summary.base_offset > s->cursor) {
            break; /* the next call reports the hole */
        }
        if (summary.data_bytes > 0 && summary.max_timestamp >= s->target) {
            return search_object(s, i);
        }
        s->cursor = summary.end_offset;
    }
    return OK;
}

/* ---- the stages ---- */

/* Runs the current stage of the search. Returns ERR_AGAIN if the search must wait. */
static enum err step(struct search *s)
{
    struct remote_log log;

    while (s->stage != STAGE_DONE) {
        if (s->partition->deleted || !s->partition->replica.role.serving) {
            return ERR_NOT_LEADER;
        }
        if (s->stage == STAGE_LOCAL) {
            TRY(search_local(s));
            continue;
        }
        if (s->stage == STAGE_AWAIT || plog_start(s->partition->log) > 0) {
            TRY(partition_remote_await(s->partition, &s->wait, &log));
        } else {
            log = (struct remote_log){0};
        }
        if (s->stage == STAGE_AWAIT) {
            s->find->err = OK;
            return OK;
        }
        TRY(s->stage == STAGE_MEASURE ? measure(s, &log) : search_remote(s, &log));
    }
    return OK;
}

static void advance(struct search *s)
{
    enum err e = step(s);

    if (e != ERR_AGAIN) {
        finish(s, e);
    }
}

static void woken(struct remote_wait *w)
{
    advance(CONTAINER_OF(w, struct search, wait));
}

/* A local search and a job cannot be cancelled, so the search ends here only while it waits for the remote tier. */
static void check(struct timer *t)
{
    struct search *s = CONTAINER_OF(t, struct search, timer);
    const struct partition *p = s->partition;
    bool is_waiting = s->wait.list != NULL;

    if (is_waiting && (p->deleted || !p->replica.role.serving)) {
        finish(s, ERR_NOT_LEADER);
    } else if (is_waiting && (s->core->now_us >= s->deadline_us || s->core->stopping)) {
        finish(s, ERR_AGAIN);
    } else {
        core_timer(s->core, &s->timer, CHECK_US);
    }
}

static bool start(struct partition *p, struct plog_find *f, uint64_t timeout_us, enum stage stage)
{
    struct core *c = p->core;
    struct search *s = remote_cache_of(c) == NULL ? NULL : mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        f->err = fail(ERR_NOMEM, "out of memory for a timestamp lookup");
        return true;
    }
    *s = (struct search){.core = c,
                         .partition = p,
                         .find = f,
                         .stage = stage,
                         .deadline_us = c->now_us + timeout_us,
                         .timer = {.fire = check},
                         .wait = {.wake = woken},
                         .target = f->timestamp_ms};
    f->err = ERR_NOT_FOUND;
    list_add_last(&c->partitions.remote_cache->searches, &s->link);
    core_timer(c, &s->timer, MIN(timeout_us, (uint64_t)CHECK_US));
    enum err e = step(s);

    if (e == ERR_AGAIN) {
        return false;
    }
    f->err = e == OK ? f->err : e;
    search_free(c, s);
    return true;
}

bool remote_search_start(struct partition *p, struct plog_find *f, uint64_t timeout_us)
{
    return start(p, f, timeout_us, f->kind == PLOG_FIND_TIME ? STAGE_REMOTE : STAGE_LOCAL);
}

bool remote_search_await_log(struct partition *p, struct plog_find *f, uint64_t timeout_us)
{
    return start(p, f, timeout_us, STAGE_AWAIT);
}

void remote_searches_release(struct core *c)
{
    if (c->partitions.remote_cache != NULL && c->partitions.remote_cache->search_lane != NULL) {
        env_lane_free(c->env, c->partitions.remote_cache->search_lane);
        c->partitions.remote_cache->search_lane = NULL;
    }
}

void remote_searches_free(struct core *c)
{
    if (c->partitions.remote_cache != NULL && !list_empty(&c->partitions.remote_cache->searches)) {
        core_jobs_drop(c);
        list_for_each (&c->partitions.remote_cache->searches, link) {
            search_free(c, CONTAINER_OF(link, struct search, link));
        }
    }
}

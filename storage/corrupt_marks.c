/* storage/corrupt_marks.c: creates and removes the marker files of corrupt segments.
 *
 * SPACE    A marker is empty, so it needs no data block and cannot be torn.
 * FAILURE  A failed update is repeated after RETRY_FAILED_US, and at shutdown.
 */
#include "storage/corrupt_marks.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/storage_internal.h"

#define SUFFIX ".corrupt"

enum { JOBS_MAX = 16, NAMES_BYTES_MAX = 64 << 20, RETRY_FAILED_US = 60 * US_PER_S };
enum { REREAD_FIRST_S = 10, REREAD_S_MAX = 3600 };

struct mark_job {
    struct store_job job;
    struct plog *log;
    struct segment *segment;
    struct segment_name name;
    bool creates;
    char dir[ENV_PATH_BYTES];
};

static enum err update_file(struct env *env, const char *dir, const struct segment_name *name,
                            bool creates)
{
    char path[ENV_PATH_BYTES];
    int file;

    segment_path(dir, name, SUFFIX, path);
    if (!creates) {
        return env_unlink(env, path);
    }
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    (void)env_close(env, file);
    return env_sync_dir(env, dir);
}

static void load_one(struct plog *l, const char *dir, const struct segment_name *name)
{
    struct segment *g = plog_segment_of(l, name->base);

    if (g == NULL || !segment_name_equal(&g->name, name)) {
        (void)update_file(l->store->env, dir, name, false); /* the next startup retries */
        return;
    }
    log_warn("a segment was corrupt before the restart; verifying it again",
             "log=%s-%" PRId32 " offset=%" PRId64, l->topic, l->key.partition, name->base);
    g->reported = g->marked = g->unverified = true;
    corrupt_marks_changed(l->store);
}

void corrupt_marks_load(struct plog *l)
{
    char dir[ENV_PATH_BYTES];
    struct segment_name name;
    struct buf files;

    if (list_empty(&l->segments)) {
        return;
    }
    plog_dir(l, dir);
    buf_init(&files, NAMES_BYTES_MAX);
    enum err e = env_list(l->store->env, dir, &files);
    for (size_t at = 0; e == OK && at < files.len; at += strlen((const char *)files.at + at) + 1) {
        if (segment_parse_name((const char *)files.at + at, SUFFIX, &name) == OK) {
            load_one(l, dir, &name);
        }
    }
    if (e != OK) {
        log_warn(
            "cannot read which segments were corrupt; reads and the scrubber will find them again",
            "dir=%s error=%s", dir, err_name(e));
    }
    buf_deinit(&files);
}

void corrupt_marks_review_in(struct store *s, uint64_t wait_us)
{
    struct corrupt_marks *m = &s->scrub.marks;
    uint64_t at_us = MAX(env_now_us(s->env) + wait_us, (uint64_t)1);

    m->due_us = m->due_us == 0 ? at_us : MIN(m->due_us, at_us);
}

void corrupt_marks_changed(struct store *s)
{
    corrupt_marks_review_in(s, 0);
}

void corrupt_marks_unreadable(struct segment *g)
{
    struct plog *l = g->log;
    const uint64_t pause_us = backoff(REREAD_FIRST_S, REREAD_S_MAX, g->rereads) * US_PER_S;

    if (l != NULL && g->reread_us == 0) {
        g->reread_us = env_now_us(l->store->env) + pause_us;
        corrupt_marks_review_in(l->store, pause_us);
    }
}

/* Forgets where the read failed, as a restart would, so that the scrubber may clear the mark. */
static void reread_if_due(struct store *s, struct segment *g)
{
    struct damage_met *met = &g->log->met;

    if (s->now_us < g->reread_us || met->busy) {
        corrupt_marks_review_in(s, met->busy ? RETRY_US : g->reread_us - s->now_us);
        return;
    }
    g->reread_us = 0;
    g->rereads++;
    g->unverified = g->unverified || g->reported;
    met->known = met->known && !segment_name_equal(&met->segment, &g->name);
}

static void mark_work(struct store_job *j)
{
    struct mark_job *x = CONTAINER_OF(j, struct mark_job, job);

    j->err = update_file(j->env, x->dir, &x->name, x->creates);
}

static void mark_drop(struct store_job *j)
{
    struct mark_job *x = CONTAINER_OF(j, struct mark_job, job);

    segment_unuse(x->segment, j->store);
    plog_unuse(x->log);
    mem_free(x);
}

static void mark_done(struct store *s, struct store_job *j)
{
    struct mark_job *x = CONTAINER_OF(j, struct mark_job, job);

    s->scrub.marks.jobs--;
    if (j->err == OK || j->err == ERR_NOT_FOUND) {
        x->segment->marked = x->creates;
        corrupt_marks_review_in(s, 0);
    } else {
        log_warn("cannot record whether a segment is corrupt; will retry", "dir=%s cause=\"%s\"",
                 x->dir, j->why);
        corrupt_marks_review_in(s, RETRY_FAILED_US);
    }
    mark_drop(j);
}

static void start_update(struct store *s, struct segment *g)
{
    struct mark_job *x = mem_zalloc(1, sizeof(*x));

    if (x == NULL) {
        corrupt_marks_review_in(s, RETRY_US);
        return;
    }
    *x = (struct mark_job){.job = {.work = mark_work, .done = mark_done, .drop = mark_drop},
                           .log = g->log,
                           .segment = g,
                           .name = g->name,
                           .creates = g->reported};
    plog_dir(g->log, x->dir);
    g->log->users++;
    segment_use(g);
    s->scrub.marks.jobs++;
    store_submit(s, s->config.slow_lane != NULL ? s->config.slow_lane : s->flush_lane, &x->job);
}

static void review_log(struct store *s, struct plog *l)
{
    list_for_each (&l->segments, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (g->reported != g->marked && s->scrub.marks.jobs < JOBS_MAX) {
            start_update(s, g);
        }
        if (g->reread_us != 0) {
            reread_if_due(s, g);
        }
        if (g->unverified && scrub_verify_when_idle(g)) {
            corrupt_marks_review_in(s, RETRY_US);
        }
    }
    const uint64_t pause_us = rescan_run(l);

    if (pause_us != UINT64_MAX) {
        corrupt_marks_review_in(s, pause_us);
    }
}

static void review(struct store *s)
{
    s->scrub.marks.due_us = 0;
    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);

        if (!l->gone && l->move.hold < HOLD_JOBS) {
            review_log(s, l);
        }
    }
}

void corrupt_marks_run(struct store *s)
{
    if (s->now_us >= corrupt_marks_deadline_us(s)) {
        review(s);
    }
}

uint64_t corrupt_marks_deadline_us(const struct store *s)
{
    const struct corrupt_marks *m = &s->scrub.marks;

    return m->jobs > 0 || m->due_us == 0 ? UINT64_MAX : m->due_us;
}

void corrupt_marks_close(struct store *s)
{
    ASSERT(s->inline_jobs);
    if (s->scrub.marks.due_us != 0) {
        review(s);
    }
}

/* broker/tiering/tiered_schedule.c: chooses and starts a partition's next job, and backs off after failures.
 *
 * The manifest comes first, because local deletion waits for it. Sweeps and rewrites come before uploads, because they are rare and an
 * upload can always be due. A trim gets an early manifest only if nothing else is due, so that many trims cannot stop the other jobs.
 */
#include "broker/tiering/tiered_log.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/registration.h"

#include <stdio.h>

enum { REGISTRATION_US = 200 * 1000, READ_ONLY_CHECK_US = 1000 * 1000 };

/* ---- failures ---- */

static void retry_clear(struct tiered_retry *retry)
{
    mem_free(retry->why);
    *retry = (struct tiered_retry){0};
}

void tiered_log_clear_retries(struct tiered_log *t)
{
    for (int work = 0; work < WORK_COUNT; work++) {
        retry_clear(&t->retries[work]);
    }
}

void tiered_log_report(struct tiered_log *t, enum tiered_work work, const char *what,
                       const char *failure)
{
    const struct partition *p = t->partition;
    struct tiered_retry *retry = &t->retries[work];

    if (failure == NULL) {
        retry_clear(retry);
        return;
    }
    /* Log only the 1st, 2nd, 4th, ... failure, because an outage affects every partition. */
    if ((retry->failures & (retry->failures + 1)) == 0) {
        log_warn("tiered storage failed, retrying",
                 "topic=%.*s partition=%d step=\"%s\" failures=%u cause=\"%s\"",
                 BYTES_ARG(p->topic), p->key.partition, what, retry->failures + 1, failure);
    }
    retry->since_us = retry->failures == 0 ? p->core->now_us : retry->since_us;
    retry->due_us = p->core->now_us + tiering_backoff_us(p->core, retry->failures++);
    retry->why = retry->why == NULL ? mem_alloc(TIERING_FAILURE_BYTES) : retry->why;
    if (retry->why != NULL) {
        (void)snprintf(retry->why, TIERING_FAILURE_BYTES, "cannot %s: %s", what, failure);
    }
}

void tiered_log_debug(const struct tiered_log *t, const char *state, const char *what)
{
    const struct partition *p = t->partition;

    log_debug("tiered storage",
              "topic=%.*s partition=%d step=\"%s\" state=\"%s\" uploaded_end=%" PRId64
              " last_stable=%" PRId64 " log_end=%" PRId64,
              BYTES_ARG(p->topic), p->key.partition, what, state, t->session->next.range.end,
              partition_last_stable(p), plog_end(p->log));
}

/* ---- jobs ---- */

struct choice {
    const struct remote_job_kind *kind; /* NULL: none is due */
    enum tiered_work work;
    size_t bytes;
    uint64_t wait_us;
    unsigned wanted; /* a bit for each tiered_work that is due, even if it is backing off */
};

static void consider(struct tiered_log *t, struct choice *best, struct choice job)
{
    uint64_t wait_us = MAX(job.wait_us, tiered_until_us(t, t->retries[job.work].due_us));

    best->wanted |= job.wait_us == 0 ? 1u << job.work : 0;
    if (wait_us < best->wait_us) {
        *best = (struct choice){wait_us == 0 ? job.kind : NULL, job.work, job.bytes, wait_us,
                                best->wanted};
    }
}

/* The owner of a read-only folder deletes and rewrites objects, so the list is imported again when a read misses an object. Returns
 * the microseconds until the next check. */
static uint64_t follow_owner(struct tiered_log *t)
{
    const struct remote_read_failure *f = &t->session->read_failure;

    if (f->end == 0 || !f->is_missing || t->refreshed_base == f->base + 1) {
        return READ_ONLY_CHECK_US;
    }
    t->refreshed_base = f->base + 1;
    t->reload = RELOAD_IMPORT;
    t->session->must_close = true;
    return 0;
}

static struct choice choose(struct tiered_log *t)
{
    struct choice best = {.wait_us = TIERED_NEVER};
    struct choice upload = {&remote_upload_job, WORK_WRITE, 0, 0, 0},
                  rewrite = {&remote_rewrite_job, WORK_REWRITE, 0, 0, 0};

    if (t->session->phase == TIERED_IMPORTING) {
        consider(t, &best, (struct choice){.kind = &remote_import_job, .work = WORK_LOAD});
        return best;
    }
    if (!tiered_log_is_owned(t)) {
        tiered_log_clear_retries(t);
        return (struct choice){.wait_us = follow_owner(t)};
    }
    upload.wait_us = remote_upload_due_us(t, &upload.bytes);
    rewrite.wait_us = remote_rewrite_due_us(t, &rewrite.bytes);
    consider(t, &best,
             (struct choice){.kind = &remote_publish_job,
                             .work = WORK_WRITE,
                             .wait_us = remote_publish_due_us(t)});
    consider(t, &best,
             (struct choice){
                 .kind = &remote_sweep_job, .work = WORK_SWEEP, .wait_us = remote_sweep_due_us(t)});
    consider(t, &best, rewrite);
    consider(t, &best, upload);
    consider(t, &best,
             (struct choice){.kind = &remote_publish_job,
                             .work = WORK_WRITE,
                             .wait_us = remote_publish_early_us(t)});
    if ((best.wanted != 0 || t->may_be_old) && !t->session->is_store_checked) {
        best = (struct choice){.wait_us = TIERED_NEVER};
        consider(t, &best, (struct choice){.kind = &remote_store_check_job, .work = WORK_LOAD});
    }
    for (int work = 0; work < WORK_COUNT; work++) {
        if ((best.wanted & (1u << work)) == 0) {
            retry_clear(&t->retries[work]);
        }
    }
    return best;
}

static bool changes_store(const struct choice *job)
{
    return job->work != WORK_LOAD;
}

static void start(struct tiered_log *t, const struct choice *job,
                  const struct remote_folder_record *folder);
static void job_ended(struct remote_job *j, const char *failure);

void tiered_log_start_job(struct tiered_log *t)
{
    const struct remote_folder_record *folder = tiered_log_folder(t);
    const struct core *c = t->partition->core;
    struct choice job = choose(t);

    /* The topic may have been deleted while this node was down, and its folder emptied. */
    if (job.kind != NULL && (folder == NULL || registration_is_awaited(c) ||
                             (changes_store(&job) && store_access(c) == STORE_CHECKING))) {
        tiered_log_debug(t, "waits for registration or for write access", job.kind->what);
        job = (struct choice){.wait_us = REGISTRATION_US};
    }
    if (job.kind == NULL) {
        tiering_leave_queue(t);
        tiered_log_wake(t, job.wait_us);
    } else if (tiering_take_turn(t, job.bytes)) {
        start(t, &job, folder);
    } else {
        tiered_log_debug(t, "waits for other partitions' jobs", job.kind->what);
    }
}

void tiered_log_start_probe(struct tiered_log *t)
{
    if (tiered_gate_needs_probe(t) && tiered_log_folder(t) != NULL) {
        start(t, &(struct choice){.kind = &remote_probe_job, .work = WORK_LOAD},
              tiered_log_folder(t));
    }
}

static void start(struct tiered_log *t, const struct choice *job,
                  const struct remote_folder_record *folder)
{
    struct core *c = t->partition->core;
    const char *refusal = object_store_exists(c->node) ? NULL : TIERED_NO_STORE;

    if (refusal == NULL && changes_store(job)) {
        refusal = store_access_failure(store_access(c));
    }
    if (t->session->next.is_taken && (changes_store(job) || job->kind == &remote_store_check_job)) {
        refusal = REMOTE_FOLDER_TAKEN;
    }
    struct remote_job *j = refusal == NULL ? remote_job_new(c, job->kind, folder) : NULL;

    if (j == NULL) {
        tiered_log_report(t, job->work, job->kind->what,
                          refusal == NULL ? "out of memory" : refusal);
        tiered_log_wake(t, 0);
        return;
    }
    j->log = t;
    j->ended = job_ended;
    ASSERT(t->session->job == NULL);
    tiered_log_debug(t, "started", job->kind->what);
    j->reserved_bytes = job->bytes;
    c->tiering->reserved_bytes += job->bytes;
    t->session->job = j;
    t->session->work = job->work;
    job->kind->start(j);
}

static void job_ended(struct remote_job *j, const char *failure)
{
    struct tiered_log *t = j->log;
    struct tiered_session *s = t->session;

    ASSERT(s->job == j);
    tiered_log_debug(t, failure == NULL ? "finished" : failure, j->kind->what);
    if (s->job_has_written) {
        tiered_log_plan_sweeps(t);
    }
    if (j->is_foreign && !s->must_close) {
        s->next.is_taken = true;
        tiered_log_save(t);
        t->may_be_old = false;
        tiered_gate_set(t, GATE_OPEN);
    }
    if (failure != NULL && t->gate == GATE_PROBING && j->kind == &remote_probe_job) {
        tiered_gate_probe_failed(t);
    }
    s->job = NULL;
    s->job_has_written = false;
    tiered_log_report(t, s->work, j->kind->what, failure);
    tiered_log_wake(t, 0);
}

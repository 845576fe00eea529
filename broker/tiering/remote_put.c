/* broker/tiering/remote_put.c: writes one object.
 *
 * The intention is committed after the object is built. So a deposed leader writes at most one more object, and the next leader knows
 * that it must sweep.
 */
#include "broker/tiering/remote_put.h"

#include "base/err_explain.h"

enum { QUOTA_CHECK_US = 1000 * 1000, INDEX_PART = 256, INDEX_BYTES_MIN = 1024 };

enum err remote_put_init(struct remote_put *put, int64_t base_offset, size_t bytes_max,
                         size_t bytes)
{
    const struct partition *p = put->job.log->partition;

    remote_writer_init(&put->writer, p->key.topic_id, p->key.partition, base_offset, bytes_max);
    tiering_reuse_buffer(put->job.core, bytes, &put->writer.bytes);
    return buf_reserve(&put->writer.bytes, bytes + bytes / INDEX_PART + INDEX_BYTES_MIN);
}

static remote_step await_quota, intend, write_object, written;

void remote_put_start(struct remote_put *put, const struct buf *aborted, remote_step *done)
{
    struct remote_job *j = &put->job;
    enum err e = remote_writer_finish(&put->writer, aborted);

    if (e != OK) {
        remote_job_fail(j, err_explain(e));
        return;
    }
    put->done = done;
    put->entry.summary = put->writer.summary;
    put->entry.end = put->writer.summary.end_offset;
    put->entry.history = j->log->session->next.range.history;
    put->entry.nonce = (uint32_t)env_random(j->core->env);
    await_quota(j);
}

/* Returns the microseconds until the quota allows the object. */
static uint64_t charge(struct tiered_log *t, size_t bytes)
{
    struct core *c = t->partition->core;
    struct tiered_quota *q = &t->session->quota;
    const int64_t rate = tiering_copy_rate(c);

    if (rate != q->rate) {
        *q = (struct tiered_quota){.rate = rate};
    }
    if (bytes > q->bytes) {
        q->until_us = c->now_us + tiering_charge(c, bytes - q->bytes);
        q->bytes = bytes;
    }
    return tiered_until_us(t, q->until_us);
}

/* An early manifest is no reason to yield, because the next job would be this upload again. */
static bool yields_to_trim(const struct tiered_log *t)
{
    return tiered_log_delays_trim(t) && remote_publish_due_us(t) == 0 &&
           tiered_until_us(t, t->retries[WORK_WRITE].due_us) == 0;
}

static void await_quota(struct remote_job *j)
{
    struct tiered_log *t = j->log;
    const uint64_t wait_us = charge(t, ((struct remote_put *)j)->writer.bytes.len);

    if (wait_us > 0 && yields_to_trim(t)) {
        remote_job_succeed(j); /* the object is built again after the manifest */
        return;
    }
    if (wait_us > 0) {
        tiered_log_debug(t, "waits for the upload quota", j->kind->what);
        remote_job_sleep(j, MIN(wait_us, (uint64_t)QUOTA_CHECK_US), await_quota);
        return;
    }
    t->session->quota = (struct tiered_quota){0};
    if (t->session->is_owner_checked) {
        intend(j);
    } else {
        remote_job_check_owner(j, intend);
    }
}

static void intend(struct remote_job *j)
{
    j->log->session->is_owner_checked = true;
    tiered_job_intend(j, ((struct remote_put *)j)->entry.summary.base_offset, write_object);
}

static void write_object(struct remote_job *j)
{
    struct remote_put *put = (struct remote_put *)j;

    put->content = buf_view(&put->writer.bytes);
    j->key = j->log->session->folder;
    remote_key_add_entry(&j->key, &put->entry);
    j->request = (struct object_request){.verb = OBJECT_PUT, .put = {&put->content, 1}};
    remote_job_submit(j, written);
}

static void written(struct remote_job *j)
{
    /* An earlier attempt may take effect late, and bring the object back after its deletion. */
    if (j->request.attempts > 1) {
        tiered_log_plan_sweeps(j->log);
    }
    ((struct remote_put *)j)->done(j);
}

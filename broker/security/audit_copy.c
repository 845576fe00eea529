/* broker/security/audit_copy.c: the copy loop: write a batch to the topic, remove its records from the metadata, and repeat.
 *
 * A step that fails is retried after RETRY_US. The batch is rebuilt for each attempt, so an idle controller holds no copy.
 */
#include "broker/security/audit_copy.h"

#include "broker/image/image_records.h"
#include "broker/security/audit.h"
#include "protocol/batch_builder.h"

enum { RETRY_US = 1000 * 1000 };

static const struct audit_record *stored_at(const struct image *image, int32_t at)
{
    return at < image_record_count(image, RECORDS_AUDIT) ? image_record_at(image, RECORDS_AUDIT, at)
                                                         : NULL;
}

static void step_ended(struct audit_copy *p, bool succeeded)
{
    p->is_busy = false;
    core_timer(p->core, &p->timer, succeeded ? 0 : RETRY_US);
}

/* ---- removing ---- */

static void decide_removal(struct metadata *m, struct metadata_change *change)
{
    const struct audit_copy *p = CONTAINER_OF(change, struct audit_copy, removal);
    const struct audit_record *r;

    for (int32_t i = 0;
         (r = stored_at(metadata_draft(m), i)) != NULL && r->sequence < p->copied_end; i++) {
        metadata_put_record(m, &remove_audit_record_message,
                            &(struct remove_audit_record){.sequence = r->sequence});
    }
}

static void removed(struct metadata_change *change)
{
    step_ended(CONTAINER_OF(change, struct audit_copy, removal), change->err == OK);
}

/* ---- writing ---- */

static void release_batch(struct audit_copy *p)
{
    buf_deinit(&p->batch);
    buf_init(&p->batch, AUDIT_QUEUE_BYTES + BATCH_HEADER_BYTES);
}

static void written(struct audit_writer *w, bool is_written)
{
    struct audit_copy *p = CONTAINER_OF(w, struct audit_copy, writer);

    if (is_written) {
        p->copied_end = p->batch_end;
        p->core->stats.audit_records += (uint64_t)p->batch_records;
    }
    release_batch(p);
    step_ended(p, is_written);
}

/* Builds a batch from the oldest stored records, as many as fit. */
static enum err make_batch(struct audit_copy *p)
{
    const struct batch_builder_options options = batch_builder_options_default();
    const struct audit_record *r;
    struct batch_builder b;

    batch_builder_init(&b, AUDIT_QUEUE_BYTES);
    while ((r = stored_at(p->core->image, b.count)) != NULL &&
           batch_builder_add(&b, &(struct batch_builder_record){.timestamp_ms = p->core->wall_ms,
                                                                .value = r->text}) == OK) {
        p->batch_end = r->sequence + 1;
    }
    p->batch_records = b.count;
    enum err e = b.count == 0 ? ERR_NOMEM : batch_builder_finish(&b, &options, &p->batch);
    batch_builder_deinit(&b);
    return e;
}

static void take_step(struct timer *t)
{
    struct audit_copy *p = CONTAINER_OF(t, struct audit_copy, timer);
    const struct audit_record *first = stored_at(p->core->image, 0);

    if (first == NULL || !metadata_decides(p->core)) {
        return; /* a new record or a new controller brings a new image, which restarts the loop */
    }
    p->is_busy = true;
    if (first->sequence < p->copied_end) {
        p->removal = (struct metadata_change){.decide = decide_removal, .done = removed};
        metadata_submit(p->core, &p->removal);
    } else if (make_batch(p) == OK) {
        audit_writer_start(&p->writer, buf_view(&p->batch));
    } else {
        audit_writer_fail(&p->writer, "out of memory");
    }
}

/* ---- lifecycle ---- */

void audit_copy_init(struct audit_copy *p, struct core *zero)
{
    *p = (struct audit_copy){.core = zero,
                             .timer.fire = take_step,
                             .writer = {.core = zero, .done = written},
                             .copied_end = INT64_MIN};
    release_batch(p);
}

void audit_copy_review(struct audit_copy *p)
{
    int32_t count = image_record_count(p->core->image, RECORDS_AUDIT);

    p->core->stats.audit_records_stored = (uint64_t)count;
    if (count > 0 && !p->is_busy && !timer_pending(&p->timer)) {
        core_timer(p->core, &p->timer, 0);
    }
}

void audit_copy_deinit(struct audit_copy *p)
{
    audit_writer_cancel(&p->writer);
    timer_wheel_cancel(&p->core->timers, &p->timer);
    buf_deinit(&p->batch);
}

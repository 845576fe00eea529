/* broker/security/audit_change.c: wraps a handler's metadata change in another change that also adds the audit record.
 *
 * A stored record's key, `sequence`, is its offset in the metadata log.
 */
#include "broker/security/audit_change.h"

#include "broker/image/image_records.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_memory.h"
#include "broker/security/access.h"
#include "broker/security/audit_json.h"

#define FULL_MESSAGE                                                                         \
    BYTES(                                                                                   \
        "Too many audit records are waiting for the topic __audit_log. Restore that topic; " \
        "a user with Alter on the cluster can still make small changes for a while.")
#define LARGE_MESSAGE BYTES("The change and its audit record are too large. Send smaller requests.")

/* The wrapper around the handler's change. It is allocated in the request's arena. */
struct audited_change {
    struct metadata_change change;
    struct metadata_change *inner;
    struct request *rq;
    int64_t stored_bytes_max; /* 0 if the request is not audited */
    struct bytes refusal;     /* the error message if the change was refused here, otherwise null */
    bool is_stored;
};

static const struct audit_record *last_stored(const struct image *image)
{
    int32_t count = image_record_count(image, RECORDS_AUDIT);

    return count == 0 ? NULL : image_record_at(image, RECORDS_AUDIT, count - 1);
}

int64_t audit_stored_bytes(const struct image *image)
{
    const struct audit_record *last = last_stored(image);

    if (last == NULL) {
        return 0;
    }
    const struct audit_record *first = image_record_at(image, RECORDS_AUDIT, 0);
    return (int64_t)((uint64_t)last->position + last->text.len - (uint64_t)first->position);
}

void audit_change_store(struct metadata *m, const struct request *rq)
{
    const struct audit_record *last =
        last_stored(image_edit_image(metadata_writer_edit(&m->writer)));
    struct audit_record record = {.sequence = image_version(metadata_draft(m)) +
                                              metadata_writer_record_count(&m->writer)};
    struct audit_parts parts = audit_parts_of(m->core, rq);
    struct audit_json j;

    if (last != NULL) {
        record.position = last->position + (int64_t)last->text.len;
    }
    audit_json_init(&j, AUDIT_RECORD_BYTES_MAX);
    while (m->writer.err == OK && audit_json_next_part(&j, &parts)) {
        record.text = buf_view(&j.text);
        if (j.out.err != OK) {
            m->writer.err = fail(ERR_NOMEM, "out of memory for an audit record");
        } else {
            metadata_put_record(m, &audit_record_message, &record);
        }
        record.sequence++;
        record.position += (int64_t)record.text.len;
    }
    buf_deinit(&j.text);
}

/* Runs the handler's decide(), checks that its result fits in memory, and adds the audit record. An error in m->writer fails the whole change. */
static void decide(struct metadata *m, struct metadata_change *change)
{
    struct audited_change *a = CONTAINER_OF(change, struct audited_change, change);

    a->inner->decide(m, a->inner);
    if (metadata_writer_error(&m->writer) != OK || metadata_writer_record_count(&m->writer) == 0) {
        return;
    }
    if (!metadata_memory_admits(m, a->rq)) {
        m->writer.err = fail(ERR_LIMIT, "the memory for metadata is full");
        a->refusal = METADATA_MEMORY_MESSAGE;
        return;
    }
    if (a->stored_bytes_max == 0 || !image_allows(metadata_draft(m), FEATURE_LEVEL_2)) {
        return;
    }
    if (audit_stored_bytes(metadata_draft(m)) >= a->stored_bytes_max) {
        m->writer.err = fail(ERR_LIMIT, "too many audit records are stored");
        a->refusal = FULL_MESSAGE;
        return;
    }
    audit_change_store(m, a->rq);
    a->is_stored = true;
    a->refusal = m->writer.err == ERR_LIMIT ? LARGE_MESSAGE : BYTES_NULL;
}

static void decided(struct metadata_change *change)
{
    struct audited_change *a = CONTAINER_OF(change, struct audited_change, change);
    struct request *rq = a->rq;

    rq->is_audited = a->is_stored && change->err == OK;
    a->inner->err = change->err;
    request_hold(rq);
    a->inner->done(a->inner);
    if (a->refusal.at != NULL) {
        audit_explain_refusal(rq, metadata_error_of(change->err), a->refusal);
    }
    request_release(rq);
}

int64_t audit_stored_bytes_max(const struct request *rq)
{
    if (!audit_covers(rq) && !audit_starts_with(rq)) {
        return 0;
    }
    if (rq->frame_bytes > AUDIT_SMALL_REQUEST_BYTES) {
        return AUDIT_STORED_BYTES_FOR_LARGE;
    }
    return access_whole_cluster(rq, ACL_ALTER) ? AUDIT_STORED_BYTES_FOR_ADMINS
                                               : AUDIT_STORED_BYTES_FOR_USERS;
}

void audit_change_submit(struct request *rq, struct metadata_change *change)
{
    struct audited_change *a = ARENA_NEW(rq->arena, struct audited_change);

    change->from = rq->core;
    if (a == NULL) {
        change->err = ERR_NOMEM;
        change->done(change);
        return;
    }
    *a = (struct audited_change){
        .change = {.decide = decide, .done = decided, .confirms = change->confirms},
        .inner = change,
        .rq = rq,
        .stored_bytes_max = audit_stored_bytes_max(rq)};
    metadata_submit(rq->core, &a->change);
}

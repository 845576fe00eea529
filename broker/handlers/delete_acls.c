/* broker/handlers/delete_acls.c: DeleteAcls: removes every ACL that a filter matches, in one metadata change.
 *
 * An ACL that several filters match is listed under each of them. Even if nothing matches, the controller confirms its leadership with
 * the voters before it responds. Otherwise a deposed controller with stale metadata could report that an ACL does not exist.
 */
#include "schema/delete_acls.h"
#include "broker/handlers/handler.h"

#include "broker/security/acl_change.h"
#include "broker/security/acl_index.h"
#include "broker/security/audit_change.h"

struct acl_deletion {
    struct metadata_change change;
    struct request *rq;
    const struct delete_acls_request *in;
    struct delete_acls_response *out;
    const struct acl_index *index; /* valid only during decide_delete_acls() */
    bool *matched;                 /* per ACL of the index */
    int32_t matched_count;
};

/* Sets the error on every filter that has no error of its own. */
static void refuse_filters(struct delete_acls_response *out, struct acl_refusal refusal)
{
    for (int32_t i = 0; i < out->filter_results.len; i++) {
        struct delete_acls_response_filter_result *result = &out->filter_results.at[i];

        if (result->error_code == KAFKA_NONE) {
            result->error_code = refusal.error;
            result->error_message = refusal.message;
            result->matching_acls.len = 0;
        }
    }
}

/* The response outlives the draft image, so the strings are copied. */
static struct delete_acls_response_matching_acl
describe_match(struct arena *arena, const struct access_control_entry_record *acl)
{
    return (struct delete_acls_response_matching_acl){
        .resource_type = acl->resource_type,
        .resource_name = arena_copy(arena, acl->resource_name),
        .pattern_type = acl->pattern_type,
        .principal = arena_copy(arena, acl->principal),
        .host = arena_copy(arena, acl->host),
        .operation = acl->operation,
        .permission_type = acl->permission_type};
}

static void match_filter(struct acl_deletion *d, const struct delete_acls_request_filter *in,
                         struct delete_acls_response_filter_result *out)
{
    const struct access_control_entry_record filter = {.resource_type = in->resource_type_filter,
                                                       .resource_name = in->resource_name_filter,
                                                       .pattern_type = in->pattern_type_filter,
                                                       .principal = in->principal_filter,
                                                       .host = in->host_filter,
                                                       .operation = in->operation,
                                                       .permission_type = in->permission_type};
    int32_t count = 0;

    out->error_message = BYTES_NULL;
    if (!acl_filter_is_valid(&filter)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        out->error_message = BYTES(
            "The filter has an unknown resource type, pattern type, operation or permission type.");
        return;
    }
    struct acl_cursor cursor = acl_cursor_of(d->index, &filter), counting = cursor;
    while (acl_cursor_next(&counting) >= 0) {
        count++;
    }
    out->matching_acls = delete_acls_response_matching_acls_new(d->rq->arena, count);
    for (int32_t i = 0; i < out->matching_acls.len; i++) {
        int32_t at = acl_cursor_next(&cursor);

        out->matching_acls.at[i] = describe_match(d->rq->arena, acl_index_at(d->index, at));
        d->matched_count += d->matched[at] ? 0 : 1;
        d->matched[at] = true;
    }
}

static void decide_delete_acls(struct metadata *m, struct metadata_change *change)
{
    struct acl_deletion *d = CONTAINER_OF(change, struct acl_deletion, change);
    struct arena *arena = d->rq->arena;

    d->index = acl_index_of(metadata_draft(m));
    if (d->index == NULL) {
        refuse_filters(d->out, acl_change_failure(ERR_NOMEM));
        return;
    }
    d->matched = ARENA_ARRAY(arena, bool, acl_index_count(d->index));
    for (int32_t i = 0;
         i < d->in->filters.len && !arena->exhausted && d->matched_count <= ACL_CHANGES_MAX; i++) {
        match_filter(d, &d->in->filters.at[i], &d->out->filter_results.at[i]);
    }
    if (d->matched_count > ACL_CHANGES_MAX) {
        refuse_filters(
            d->out,
            (struct acl_refusal){
                KAFKA_INVALID_REQUEST,
                arena_format(arena, "One request can delete at most %d ACLs. Use narrower filters.",
                             ACL_CHANGES_MAX)});
        return;
    }
    for (int32_t i = 0; i < acl_index_count(d->index) && !arena->exhausted; i++) {
        if (d->matched[i]) {
            metadata_put_record(
                m, &remove_access_control_entry_record_message,
                &(struct remove_access_control_entry_record){.id = acl_index_at(d->index, i)->id});
        }
    }
}

static void acls_deleted(struct metadata_change *change)
{
    struct acl_deletion *d = CONTAINER_OF(change, struct acl_deletion, change);

    if (change->err != OK) {
        refuse_filters(d->out, acl_change_failure(change->err));
    }
    request_release(d->rq);
}

void handle_delete_acls(struct request *rq, const struct delete_acls_request *in,
                        struct delete_acls_response *out)
{
    struct acl_refusal refusal = acl_change_check(rq);
    struct acl_deletion *d = ARENA_NEW(rq->arena, struct acl_deletion);

    out->filter_results = delete_acls_response_filter_results_new(rq->arena, in->filters.len);
    if (refusal.error == KAFKA_NONE && in->filters.len > ACL_CHANGES_MAX) {
        refusal = (struct acl_refusal){
            KAFKA_INVALID_REQUEST,
            arena_format(rq->arena, "One request can have at most %d filters.", ACL_CHANGES_MAX)};
    }
    if (refusal.error != KAFKA_NONE || rq->arena->exhausted) {
        refuse_filters(out, refusal);
        return;
    }
    *d = (struct acl_deletion){
        .change = {.decide = decide_delete_acls, .done = acls_deleted, .confirms = true},
        .rq = rq,
        .in = in,
        .out = out};
    request_hold(rq);
    audit_change_submit(rq, &d->change);
}

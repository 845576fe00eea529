/* broker/registry/api/delete.c: soft and hard deletion.
 *
 * A soft-deleted version is hidden, but its id still resolves. So the versions that it references can be soft-deleted,
 * but not deleted permanently.
 */
#include "broker/registry/api/delete.h"

#include "base/sort.h"
#include "broker/registry/api/ids.h"
#include "broker/registry/api/mode.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/subject.h"
#include "protocol/registry/client/copy_plan.h"

/* The order of schema_store_version_at(), and of schema_store_use_at() within one schema. */
static int compare(struct stored_version a, struct stored_version b)
{
    int order = bytes_compare(a.subject, b.subject);

    return order != 0 ? order : COMPARE(a.version, b.version);
}

static bool is_among(const struct rest_call *x, struct stored_version v, struct schema_range range)
{
    return compare(v, schema_store_version_at(x->store, range.first)) >= 0 &&
           compare(v, schema_store_version_at(x->store, range.end - 1)) <= 0;
}

/* Refuses the call if a version outside of `deleted` references `v`. */
static bool require_unreferenced(struct rest_call *x, struct stored_version v,
                                 struct schema_range deleted, bool is_permanent)
{
    struct schema_range referrers = schema_store_referrers(x->store, v.subject, v.version);

    for (int32_t i = referrers.first; i < referrers.end; i++) {
        struct stored_schema s = schema_store_referrer_at(x->store, i);
        struct schema_range uses = schema_store_uses(x->store, s.context, s.id);

        for (int32_t k = uses.first; k < uses.end; k++) {
            struct stored_version use = schema_store_use_at(x->store, k);

            if ((is_permanent || !use.is_deleted) && !is_among(x, use, deleted)) {
                return rest_refuse(x, REST_REFERENCED,
                                   "One or more references exist to the schema "
                                   "{magic=1,keytype=SCHEMA,subject=%.*s,version=%d}.",
                                   BYTES_ARG(v.subject), v.version);
            }
        }
    }
    return true;
}

bool rest_remove_versions(struct rest_call *x, struct schema_range versions)
{
    for (int32_t at = versions.first; at < versions.end; at++) {
        struct stored_version v = schema_store_version_at(x->store, at);
        struct stored_schema key = {.context = schema_subject_context(v.subject), .id = v.id};
        struct schema_range uses = schema_store_uses(x->store, key.context, key.id);
        bool is_last_use = compare(v, schema_store_use_at(x->store, uses.end - 1)) == 0 &&
                           is_among(x, schema_store_use_at(x->store, uses.first), versions);

        if (!require_unreferenced(x, v, versions, true) ||
            !rest_change(x, (struct schema_change){.kind = SCHEMA_VERSION_REMOVE, .version = v}) ||
            (is_last_use &&
             !rest_change(x, (struct schema_change){.kind = SCHEMA_REMOVE, .schema = key}))) {
            return false;
        }
    }
    /* No record uses a placeholder, and the real schema of its id may still arrive. */
    return bytes_equal(rest_subject_name(x->subject), BYTES(COPY_PLACEHOLDER_SUBJECT)) ||
           rest_retire_ids(x);
}

static bool hide_versions(struct rest_call *x, struct schema_range versions)
{
    for (int32_t at = versions.first; at < versions.end; at++) {
        struct stored_version v = schema_store_version_at(x->store, at);

        if (v.is_deleted) {
            continue;
        }
        v.is_deleted = true;
        if (!require_unreferenced(x, v, versions, false) ||
            !rest_change(x, (struct schema_change){.kind = SCHEMA_VERSION_PUT, .version = v})) {
            return false;
        }
    }
    return true;
}

/* A subject's settings are deleted with its last version. */
static bool delete_versions(struct rest_call *x, struct schema_range versions, bool is_permanent)
{
    struct schema_range all = schema_store_versions(x->store, x->subject);

    if (!is_permanent) {
        return hide_versions(x, versions);
    }
    if (!rest_remove_versions(x, versions)) {
        return false;
    }
    return versions.end - versions.first < all.end - all.first ||
           (rest_change_setting(x, SCHEMA_SETTING_CONFIG, x->subject, BYTES_NULL) &&
            rest_change_setting(x, SCHEMA_SETTING_MODE, x->subject, BYTES_NULL));
}

static struct schema_range position_of(const struct rest_call *x, struct stored_version v)
{
    int32_t at = schema_store_versions(x->store, v.subject).first;

    while (schema_store_version_at(x->store, at).version != v.version) {
        at++;
    }
    return (struct schema_range){at, at + 1};
}

bool rest_delete_version(struct rest_call *x)
{
    bool is_permanent = rest_target_flag(&x->target, "permanent");
    struct stored_version v;
    int32_t version = 0;

    if (!rest_require(x, REGISTRY_MAY_DELETE, x->subject) || !rest_read_version(x, &version) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        return false;
    }
    if (!rest_find_version(x, x->subject, version, true, &v)) {
        return rest_no_version(x, version, true);
    }
    if (v.is_deleted && !is_permanent) {
        return rest_refuse(x, REST_VERSION_DELETED,
                           "Subject '%.*s' Version %d was soft deleted. Set permanent=true to "
                           "delete permanently",
                           BYTES_ARG(x->subject), v.version);
    }
    if (!rest_require_writable(x, x->subject) ||
        !delete_versions(x, position_of(x, v), is_permanent)) {
        return false;
    }
    if (is_permanent && !v.is_deleted) {
        return rest_refuse(x, REST_VERSION_NOT_DELETED,
                           "Subject '%.*s' Version %d was not deleted first before being "
                           "permanently deleted",
                           BYTES_ARG(x->subject), v.version);
    }
    x->response->summary = arena_format(&x->response->arena, "%s version %d",
                                        is_permanent ? "permanently delete" : "delete", v.version);
    json_out_int(&x->out, v.version);
    return true;
}

bool rest_delete_subject(struct rest_call *x)
{
    bool is_permanent = rest_target_flag(&x->target, "permanent");
    struct schema_range all = schema_store_versions(x->store, x->subject);

    if (!rest_require(x, REGISTRY_MAY_DELETE, x->subject) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        return false;
    }
    if (all.first == all.end) {
        return rest_no_subject(x);
    }
    bool is_live = rest_has_subject(x, x->subject, false);

    if (!is_permanent && !is_live) {
        return rest_refuse(
            x, REST_SUBJECT_DELETED,
            "Subject '%.*s' was soft deleted.Set permanent=true to delete permanently",
            BYTES_ARG(x->subject));
    }
    if (!rest_require_writable(x, x->subject) || !delete_versions(x, all, is_permanent)) {
        return false;
    }
    if (is_permanent && is_live) {
        return rest_refuse(x, REST_SUBJECT_NOT_DELETED,
                           "Subject '%.*s' was not deleted first before being permanently deleted",
                           BYTES_ARG(x->subject));
    }
    json_out_open(&x->out, NULL, '[');
    for (int32_t at = all.first; at < all.end; at++) {
        struct stored_version v = schema_store_version_at(x->store, at);

        if (v.is_deleted == is_permanent) {
            json_out_int_member(&x->out, NULL, v.version);
        }
    }
    json_out_close(&x->out, ']');
    x->response->summary =
        is_permanent ? BYTES("permanently delete the subject") : BYTES("delete the subject");
    return true;
}

bool rest_delete_context(struct rest_call *x)
{
    enum { STATUS_NO_CONTENT = 204 };
    struct bytes name = schema_subject_context(x->subject);
    int32_t first = schema_store_versions(x->store, x->subject).first;

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject) ||
        !rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        return false;
    }
    if (x->subject.len == 0) {
        return rest_reject(x, REST_NOT_PERMITTED, "The default context cannot be deleted");
    }
    if (first < schema_store_version_count(x->store) &&
        bytes_starts_with(schema_store_version_at(x->store, first).subject, x->subject)) {
        return rest_refuse(x, REST_CONTEXT_NOT_EMPTY,
                           "The context '%.*s' is not empty. Delete its subjects permanently first",
                           BYTES_ARG(name));
    }
    for (int32_t at = 0; at < schema_store_context_count(x->store); at++) {
        struct schema_change change = {.kind = SCHEMA_CONTEXT_PUT,
                                       .context = schema_store_context_at(x->store, at)};

        if (bytes_equal(change.context.name, name) && !change.context.is_deleted) {
            change.context.is_deleted = true;
            if (!rest_change(x, change)) {
                return false;
            }
        }
    }
    x->response->summary = BYTES("delete the context");
    x->response->status = STATUS_NO_CONTENT;
    return true;
}

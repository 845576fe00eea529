/* broker/registry/api/by_subject.c: the routes that read the versions of one subject.
 *
 * Only a single version can be read through a reference. Its subject's list of versions needs the subject's own right.
 */
#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/schema_text.h"
#include "broker/registry/api/subject.h"

bool rest_get_versions(struct rest_call *x)
{
    bool negates = rest_target_flag(&x->target, "deletedAsNegative");
    bool only_deleted = rest_target_flag(&x->target, "deletedOnly");
    bool with_deleted = only_deleted || rest_target_flag(&x->target, "deleted");
    struct schema_range all = schema_store_versions(x->store, x->subject);
    struct rest_page page;

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE, x->subject)) {
        return false;
    }
    if (!rest_has_subject(x, x->subject, with_deleted)) {
        return rest_no_subject(x);
    }
    if (!rest_page_begin(x, &page)) {
        return false;
    }
    for (int32_t at = all.first; at < all.end && rest_page_is_open(x, &page); at++) {
        struct stored_version v = schema_store_version_at(x->store, at);

        if ((negates || (v.is_deleted ? with_deleted : !only_deleted)) &&
            rest_page_takes(x, &page)) {
            json_out_int(&x->out, negates && v.is_deleted ? -v.version : v.version);
        }
    }
    return rest_page_end(x);
}

/* True if the version exists and the caller may read it. */
static bool is_readable(struct rest_call *x, struct bytes subject, int32_t version,
                        bool with_deleted, struct stored_version *out)
{
    return rest_find_version(x, subject, version, with_deleted, out) &&
           rest_may_use(x, REGISTRY_MAY_DESCRIBE, subject, out->version);
}

/* Finds the path's version. A subject without a context also stands for its namesakes in other contexts. */
static bool find(struct rest_call *x, bool with_deleted, struct stored_version *out)
{
    int32_t version = 0;

    if (!rest_read_version(x, &version)) {
        return false;
    }
    if (rest_find_version(x, x->subject, version, with_deleted, out)) {
        return rest_may_use(x, REGISTRY_MAY_DESCRIBE, x->subject, out->version) ||
               rest_deny(x, REGISTRY_MAY_DESCRIBE, x->subject);
    }
    for (int32_t cursor = 0; rest_needs(x, REGISTRY_ON_CONTROLLER);) {
        struct bytes other = rest_next_namesake(x, x->subject, &cursor);

        if (other.at == NULL) {
            break;
        }
        if (is_readable(x, other, version, with_deleted, out)) {
            return true;
        }
    }
    return rest_require(x, REGISTRY_MAY_DESCRIBE, x->subject) &&
           rest_no_version(x, version, with_deleted);
}

bool rest_get_version(struct rest_call *x)
{
    struct stored_version v = {0};

    return find(x, rest_target_flag(&x->target, "deleted"), &v) &&
           rest_answer_version(x, v, rest_schema_of(x, v));
}

bool rest_get_version_text(struct rest_call *x)
{
    struct stored_version v = {0};

    return find(x, rest_target_flag(&x->target, "deleted"), &v) &&
           rest_answer_text(x, rest_schema_of(x, v));
}

/* True if the caller can see a version that uses the schema. */
static bool is_visible(struct rest_call *x, const struct stored_schema *s, bool with_deleted)
{
    struct schema_range uses = schema_store_uses(x->store, s->context, s->id);

    for (int32_t at = uses.first; at < uses.end && rest_spend(x, 1); at++) {
        struct stored_version v = schema_store_use_at(x->store, at);

        if ((with_deleted || !v.is_deleted) && rest_may(x, REGISTRY_MAY_DESCRIBE, v.subject)) {
            return true;
        }
    }
    return false;
}

bool rest_get_referrers(struct rest_call *x)
{
    bool with_deleted = rest_target_flag(&x->target, "deleted");
    struct stored_version v = {0};
    struct rest_page page;

    if (!find(x, true, &v) || !rest_page_begin(x, &page)) {
        return false;
    }
    struct schema_range all = schema_store_referrers(x->store, v.subject, v.version);

    for (int32_t at = all.first; at < all.end && rest_page_is_open(x, &page); at++) {
        struct stored_schema s = schema_store_referrer_at(x->store, at);

        if (is_visible(x, &s, with_deleted) && rest_page_takes(x, &page)) {
            json_out_int(&x->out, s.id);
        }
    }
    return rest_page_end(x);
}

/* True if the metadata has every pair of the parameters `key` and `value`. */
static bool has_properties(struct rest_call *x, struct bytes metadata)
{
    struct rest_target target = x->target;
    struct bytes keys = target.query, values = target.query;
    bool has_all = metadata.len > 0;
    struct arena arena;

    rest_arena_init(x, &arena);
    target.arena = &arena;
    while (has_all) {
        struct bytes key = rest_target_next(&target, &keys, "key");
        struct bytes value = rest_target_next(&target, &values, "value");

        if (key.at == NULL || value.at == NULL) {
            break;
        }
        struct bytes found = data_contract_property(&arena, metadata, key);

        has_all = found.at != NULL && bytes_equal(found, value);
    }
    rest_arena_deinit(x, &arena);
    return has_all;
}

bool rest_get_by_metadata(struct rest_call *x)
{
    bool with_deleted = rest_target_flag(&x->target, "deleted");
    struct schema_range all = schema_store_versions(x->store, x->subject);

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE, x->subject) || !rest_needs(x, REGISTRY_IN_JOB)) {
        return false;
    }
    for (int32_t at = all.end - 1; at >= all.first && !x->scratch->exhausted; at--) {
        struct stored_version v = schema_store_version_at(x->store, at);
        struct stored_schema s = rest_schema_of(x, v);

        if ((with_deleted || !v.is_deleted) && has_properties(x, s.metadata)) {
            return rest_answer_version(x, v, s);
        }
    }
    return rest_no_match(x, with_deleted);
}

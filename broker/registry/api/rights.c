/* broker/registry/api/rights.c: maps subjects to Kafka's resources, and follows references backwards.
 *
 * The search for referrers has no memory of what it has visited. Its depth and its number of steps bound it.
 */
#include "broker/registry/api/rights.h"

#include "broker/registry/api/subject.h"
#include "protocol/registry/schema_resolve.h"

enum {
    CHECK_STEPS = 4,              /* the cost of one check of the ACLs */
    REFERRER_STEPS_MAX = 4 << 20, /* past this, a call finds no more rights through references */
};

struct bytes rest_topic_of(struct bytes scope)
{
    const struct bytes suffixes[] = {BYTES("-key"), BYTES("-value")};

    if (rest_subject_name(scope).len == 0) {
        return BYTES_NULL;
    }
    for (size_t i = 0; i < COUNT_OF(suffixes) && rest_subject_prefix(scope).len == 0; i++) {
        if (scope.len > suffixes[i].len && bytes_ends_with(scope, suffixes[i])) {
            return bytes_slice(scope, 0, scope.len - suffixes[i].len);
        }
    }
    return scope;
}

bool rest_may(struct rest_call *x, enum registry_right right, struct bytes scope)
{
    const struct registry_rights *rights = &x->request->rights;

    return rights->allows == NULL ||
           (rest_spend(x, CHECK_STEPS) && rights->allows(rights->arg, right, rest_topic_of(scope)));
}

static bool may_keep_searching(struct rest_call *x)
{
    return rest_spend(x, 1) && x->steps < REFERRER_STEPS_MAX;
}

static bool is_referenced_with(struct rest_call *x, enum registry_right right, struct bytes subject,
                               int32_t version, int32_t depth)
{
    struct schema_range referrers = schema_store_referrers(x->store, subject, version);

    for (int32_t i = referrers.first; i < referrers.end && may_keep_searching(x); i++) {
        struct stored_schema s = schema_store_referrer_at(x->store, i);
        struct schema_range uses = schema_store_uses(x->store, s.context, s.id);

        for (int32_t k = uses.first; k < uses.end && may_keep_searching(x); k++) {
            struct stored_version v = schema_store_use_at(x->store, k);

            if (rest_may(x, right, v.subject) ||
                (depth < SCHEMA_REFERENCE_DEPTH_MAX &&
                 is_referenced_with(x, right, v.subject, v.version, depth + 1))) {
                return true;
            }
        }
    }
    return false;
}

bool rest_may_use(struct rest_call *x, enum registry_right right, struct bytes subject,
                  int32_t version)
{
    return rest_may(x, right, subject) || is_referenced_with(x, right, subject, version, 1);
}

static void note_denial(struct rest_call *x, enum registry_right right, struct bytes scope)
{
    struct registry_api_response *r = x->response;

    r->denied_right = right;
    r->denied_topic = rest_keep(x, rest_topic_of(scope));
    r->subject = scope.len > 0 ? rest_keep(x, scope) : BYTES_NULL;
    r->summary = rest_keep(x, x->request->method);
}

static bool deny_now(struct rest_call *x, enum registry_right right, struct bytes scope)
{
    static const char *const names[] = {[REGISTRY_MAY_DESCRIBE] = "Read, Write or Describe",
                                        [REGISTRY_MAY_WRITE] = "Write",
                                        [REGISTRY_MAY_DELETE] = "Delete",
                                        [REGISTRY_MAY_DESCRIBE_CONFIGS] = "DescribeConfigs",
                                        [REGISTRY_MAY_ALTER_CONFIGS] = "AlterConfigs"};
    /* Only a caller who may see an alias learns its target. */
    bool hides_target = x->alias.len > 0 && bytes_equal(scope, x->subject) &&
                        !rest_may(x, REGISTRY_MAY_DESCRIBE, x->alias);
    struct bytes shown = hides_target ? x->alias : scope, topic = rest_topic_of(shown);

    if (x->has_ended) {
        return false;
    }
    if (topic.at == NULL) {
        rest_reject(x, REST_FORBIDDEN, "Not authorized: this needs %s on the cluster",
                    names[right]);
    } else {
        rest_reject(x, REST_FORBIDDEN,
                    "Not authorized: subject '%.*s' needs %s on the topic resource '%.*s'",
                    BYTES_ARG(shown), names[right], BYTES_ARG(topic));
    }
    note_denial(x, right, scope);
    return false;
}

bool rest_require(struct rest_call *x, enum registry_right right, struct bytes scope)
{
    return rest_may(x, right, scope) || deny_now(x, right, scope);
}

bool rest_deny(struct rest_call *x, enum registry_right right, struct bytes subject)
{
    return rest_needs(x, REGISTRY_ON_CONTROLLER) && deny_now(x, right, subject);
}

bool rest_require_some_version(struct rest_call *x, enum registry_right right, struct bytes subject)
{
    if (rest_may(x, right, subject)) {
        return true;
    }
    struct schema_range all = schema_store_versions(x->store, subject);

    for (int32_t at = all.end - 1; at >= all.first && may_keep_searching(x); at--) {
        if (is_referenced_with(x, right, subject, schema_store_version_at(x->store, at).version,
                               1)) {
            return true;
        }
    }
    return rest_deny(x, right, subject);
}

bool rest_may_read_schema(struct rest_call *x, const struct stored_schema *s,
                          struct stored_version *out)
{
    struct schema_range uses = schema_store_uses(x->store, s->context, s->id);

    for (int32_t at = uses.first; at < uses.end && !x->has_ended; at++) {
        *out = schema_store_use_at(x->store, at);
        if (rest_may_use(x, REGISTRY_MAY_DESCRIBE, out->subject, out->version)) {
            return true;
        }
    }
    return false;
}

bool rest_deny_schema(struct rest_call *x, const struct stored_schema *s)
{
    struct schema_range uses = schema_store_uses(x->store, s->context, s->id);

    if (rest_needs(x, REGISTRY_ON_CONTROLLER)) {
        rest_reject(x, REST_FORBIDDEN,
                    "Not authorized: this needs Read, Write or Describe on the topic of a subject "
                    "that has the schema");
        note_denial(x, REGISTRY_MAY_DESCRIBE,
                    uses.first < uses.end ? schema_store_use_at(x->store, uses.first).subject
                                          : BYTES(""));
    }
    return false;
}

/* broker/registry/api/lookup.c: compares a candidate with stored schemas, and serves POST /subjects/S.
 *
 * Most searches find an equal text. But an imported text may be in another notation, and Avro ignores the order of properties, so
 * the newest versions are also parsed and compared.
 */
#include "broker/registry/api/lookup.h"

#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/schema_text.h"
#include "broker/registry/api/subject.h"

enum { PARSED_VERSIONS_MAX = 100, WORK_MAX = 8 << 20 }; /* in one search */

static bool has_same_references(const struct stored_schema *a, const struct stored_schema *b)
{
    bool is_same = a->reference_count == b->reference_count;

    for (int32_t i = 0; is_same && i < a->reference_count; i++) {
        const struct stored_reference *x = &a->references[i], *y = &b->references[i];

        is_same = x->version == y->version && bytes_equal(x->name, y->name) &&
                  bytes_equal(x->subject, y->subject);
    }
    return is_same;
}

static bool has_same_extras(const struct stored_schema *a, const struct stored_schema *b)
{
    return a->type == b->type && has_same_references(a, b) &&
           bytes_equal(a->metadata, b->metadata) && bytes_equal(a->rule_set, b->rule_set);
}

/* A stored schema that cannot be parsed or printed matches nothing. */
static bool has_same_meaning(struct rest_call *x, const struct rest_candidate *c,
                             const struct stored_schema *s)
{
    bool is_avro = s->type == SCHEMA_TYPE_AVRO;
    bool is_inlined = c->schema.reference_count < s->reference_count;
    enum schema_form form = !is_avro     ? SCHEMA_FORM_STORED
                            : is_inlined ? SCHEMA_FORM_RESOLVED
                                         : SCHEMA_FORM_NORMALIZED;
    struct bytes ours = c->schema.text, theirs = BYTES_NULL;
    const struct schema *parsed = NULL;
    struct arena arena;

    rest_arena_init(x, &arena);

    enum err e = rest_parse(x, &arena, s, false, &parsed);

    e = e == OK ? rest_print(&arena, parsed, form, &theirs) : e;
    if (e == OK && (form == SCHEMA_FORM_NORMALIZED || c->is_import)) {
        x->schema_work += (int64_t)ours.len;
        e = rest_print(&arena, c->parsed, form, &ours);
    }
    bool is_same = e == OK && bytes_equal(ours, theirs);

    x->scratch->exhausted |= e == ERR_NOMEM;
    arena_deinit(&arena);
    return is_same;
}

/* After a renumbering, one schema can be the target under two numbers. */
static bool has_same_targets(const struct rest_call *x, const struct stored_schema *a,
                             const struct stored_schema *b)
{
    bool is_same = a->reference_count == b->reference_count;

    for (int32_t i = 0; is_same && i < a->reference_count; i++) {
        const struct stored_reference *p = &a->references[i], *q = &b->references[i];
        struct stored_version v, w;

        is_same = bytes_equal(p->name, q->name) && bytes_equal(p->subject, q->subject) &&
                  schema_store_version(x->store, p->target, p->version, &v) &&
                  schema_store_version(x->store, q->target, q->version, &w) && v.id == w.id;
    }
    return is_same;
}

bool rest_is_same_schema(struct rest_call *x, const struct rest_candidate *c,
                         const struct stored_schema *s)
{
    struct stored_schema ours = c->schema;

    ours.references = has_same_targets(x, &ours, s) ? s->references : ours.references;
    return has_same_extras(&ours, s) &&
           (bytes_equal(c->schema.text, s->text) || has_same_meaning(x, c, s));
}

/* Different schemas can have one GUID, because the hash covers neither the type nor the boundaries between its parts. */
bool rest_find_id(struct rest_call *x, const struct rest_candidate *c, int32_t *out)
{
    struct schema_range all = schema_store_with_guid(x->store, c->schema.guid);

    for (int32_t at = all.end - 1; at >= all.first; at--) {
        struct stored_schema s = schema_store_guid_at(x->store, at);

        if (bytes_equal(s.context, c->schema.context) && has_same_extras(&c->schema, &s) &&
            bytes_equal(s.text, c->schema.text)) {
            *out = s.id;
            return true;
        }
    }
    return false;
}

/* Ignores the property confluent:version if only one side has it. If that side is the candidate, the value must equal `version`. */
static bool has_same_metadata(struct rest_call *x, struct bytes ours, struct bytes theirs,
                              int32_t version)
{
    if (bytes_equal(ours, theirs)) {
        return true;
    }
    struct arena arena;
    int64_t number = 0;

    rest_arena_init(x, &arena);
    x->schema_work += (int64_t)(ours.len + theirs.len);

    struct bytes our_version = data_contract_property(&arena, ours, BYTES(DATA_CONTRACT_VERSION));
    struct bytes their_version =
        data_contract_property(&arena, theirs, BYTES(DATA_CONTRACT_VERSION));
    bool is_comparable = our_version.at == NULL
                             ? their_version.at != NULL
                             : their_version.at == NULL &&
                                   bytes_to_i64(our_version, &number) == OK && number == version;
    bool is_same = is_comparable && data_contract_set_version(&arena, ours, 0, &ours) == OK &&
                   data_contract_set_version(&arena, theirs, 0, &theirs) == OK &&
                   bytes_equal(ours, theirs);

    rest_arena_deinit(x, &arena);
    return is_same;
}

/* A candidate without references also matches a version whose references it has inlined. */
static bool is_match(struct rest_call *x, const struct rest_candidate *c, struct stored_version v,
                     bool may_parse)
{
    struct stored_schema s = rest_schema_of(x, v);
    bool has_same_text = bytes_equal(c->schema.text, s.text);

    if (!may_parse) {
        return has_same_text && has_same_extras(&c->schema, &s);
    }
    return c->schema.type == s.type && bytes_equal(c->schema.rule_set, s.rule_set) &&
           (c->schema.reference_count == 0 || has_same_references(&c->schema, &s)) &&
           has_same_metadata(x, c->schema.metadata, s.metadata, v.version) &&
           (has_same_text || has_same_meaning(x, c, &s));
}

bool rest_find_match(struct rest_call *x, const struct rest_candidate *c, enum rest_search search,
                     struct stored_version *out)
{
    struct schema_range all = schema_store_versions(x->store, c->subject);
    int64_t work_before = x->schema_work;
    int32_t parsed = 0;

    if (search == REST_SEARCH_LATEST) {
        return rest_find_version(x, c->subject, REST_LATEST, false, out) &&
               is_match(x, c, *out, true);
    }
    for (int pass = 0; pass < 2; pass++) {
        for (int32_t at = all.end - 1; at >= all.first; at--) {
            *out = schema_store_version_at(x->store, at);
            if (out->is_deleted && search != REST_SEARCH_ALL) {
                continue;
            }
            if (pass == 1 &&
                (parsed++ == PARSED_VERSIONS_MAX || x->schema_work - work_before > WORK_MAX)) {
                return false;
            }
            if (is_match(x, c, *out, pass == 1)) {
                return true;
            }
        }
    }
    return false;
}

/* True if the subject has the body's schema, as it is or with the metadata and rules that a registration would add. */
static bool is_in_subject(struct rest_call *x, const struct json_node *body, struct bytes subject,
                          struct rest_candidate *c, struct stored_version *out)
{
    enum rest_search search =
        rest_target_flag(&x->target, "deleted") ? REST_SEARCH_ALL : REST_SEARCH_LIVE;

    if (!rest_candidate_read(x, body, subject, c) || !rest_candidate_parse(x, c) ||
        c->parsed == NULL) {
        return false;
    }
    if (rest_find_match(x, c, search, out)) {
        return true;
    }
    if (!rest_find_version(x, subject, REST_LATEST, false, out)) {
        return false;
    }
    struct stored_schema before = c->schema, latest = rest_schema_of(x, *out);

    return rest_candidate_inherit(x, c, &latest) && !has_same_extras(&before, &c->schema) &&
           rest_find_match(x, c, search, out);
}

/* True if a namesake in another context has the schema. */
static bool is_in_namesake(struct rest_call *x, const struct json_node *body,
                           struct stored_version *out)
{
    struct rest_candidate c;

    for (int32_t cursor = 0; rest_needs(x, REGISTRY_ON_CONTROLLER);) {
        struct bytes other = rest_next_namesake(x, x->subject, &cursor);

        if (other.at == NULL) {
            break;
        }
        if (rest_may(x, REGISTRY_MAY_DESCRIBE, other) && is_in_subject(x, body, other, &c, out)) {
            return true;
        }
    }
    return false;
}

bool rest_look_up(struct rest_call *x)
{
    const struct json_node *body = NULL;
    struct rest_candidate c = {0};
    struct stored_version v;

    if (!rest_require_some_version(x, REGISTRY_MAY_DESCRIBE, x->subject) ||
        !rest_read_body(x, &body)) {
        return false;
    }
    bool is_found = is_in_subject(x, body, x->subject, &c, &v);

    if (!is_found && !x->has_ended && c.parsed == NULL && c.schema.text.len > 0) {
        return rest_candidate_refuse(x, &c);
    }
    if ((is_found || is_in_namesake(x, body, &v)) &&
        rest_may_use(x, REGISTRY_MAY_DESCRIBE, v.subject, v.version)) {
        return rest_answer_version(x, v, rest_schema_of(x, v));
    }
    return rest_needs(x, REGISTRY_ON_CONTROLLER) &&
           rest_require(x, REGISTRY_MAY_DESCRIBE, x->subject) &&
           rest_no_match(x, rest_target_flag(&x->target, "deleted"));
}

/* broker/registry/api/register.c: POST /subjects/S/versions.
 *
 * Serializers register on every start, so a schema that the subject has already is answered on any node and in any mode. Everything
 * else is decided on the controller.
 */
#include "broker/registry/api/compatibility.h"
#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/ids.h"
#include "broker/registry/api/lookup.h"
#include "broker/registry/api/mode.h"
#include "broker/registry/api/renumber.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/schema_text.h"
#include "broker/registry/api/subject.h"
#include "broker/registry/api/topics.h"

static bool has_defaults_or_overrides(const struct rest_config *c)
{
    return c->values[REST_DEFAULT_METADATA].len > 0 || c->values[REST_OVERRIDE_METADATA].len > 0 ||
           c->values[REST_DEFAULT_RULES].len > 0 || c->values[REST_OVERRIDE_RULES].len > 0;
}

/* True if a live version is what the request asks for. */
static bool is_known(struct rest_call *x, const struct rest_candidate *c,
                     struct stored_version *out)
{
    int32_t id = c->schema.id;

    if (c->parsed == NULL) {
        return false;
    }
    if (c->version > 0) {
        if (!rest_find_version(x, c->subject, c->version, false, out) || out->id != id) {
            return false;
        }
        struct stored_schema s = rest_schema_of(x, *out);

        return rest_is_same_schema(x, c, &s);
    }
    return rest_find_match(x, c, c->version == 0 ? REST_SEARCH_LIVE : REST_SEARCH_LATEST, out) &&
           (id == REST_NO_ID || id == out->id);
}

static bool answer_known(struct rest_call *x, struct stored_version v)
{
    if (!rest_may_use(x, REGISTRY_MAY_WRITE, v.subject, v.version)) {
        return rest_deny(x, REGISTRY_MAY_WRITE, v.subject);
    }
    return rest_answer_version(x, v, rest_schema_of(x, v));
}

static bool check_mode(struct rest_call *x, const struct rest_candidate *c)
{
    bool has_id = c->schema.id != REST_NO_ID;

    if (!rest_require_writable(x, c->subject)) {
        return false;
    }
    if (has_id && !c->is_import) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Subject %.*s is not in import mode, so the request cannot have an id",
                           BYTES_ARG(c->subject));
    }
    if (!has_id && c->is_import) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Subject %.*s is not in read-write mode. In import mode the request "
                           "needs an id",
                           BYTES_ARG(c->subject));
    }
    return !has_id || rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, BYTES(""));
}

/* One more than the highest version, soft-deleted or not. It may exceed 32 bits. */
static int64_t next_version(const struct rest_call *x)
{
    struct schema_range all = schema_store_versions(x->store, x->subject);

    if (all.first == all.end) {
        return 1;
    }
    return (int64_t)schema_store_version_at(x->store, all.end - 1).version + 1;
}

/* Takes what the request leaves out from the latest version and from the settings. */
static bool complete(struct rest_call *x, struct rest_candidate *c)
{
    struct stored_schema previous = {0};
    struct stored_version latest;

    if (rest_find_version(x, c->subject, REST_LATEST, false, &latest)) {
        previous = rest_schema_of(x, latest);
    }
    if (c->schema.text.len == 0 && previous.text.len > 0) {
        c->schema.text = previous.text;
        c->schema.type = previous.type;
        c->schema.references = previous.references;
        c->schema.reference_count = previous.reference_count;
        c->unknown_type = BYTES_NULL;
        if (!rest_candidate_parse(x, c)) {
            return false;
        }
    }
    if (!rest_candidate_inherit(x, c, &previous)) {
        return false;
    }
    struct bytes *metadata = &c->schema.metadata;
    int32_t version = (int32_t)MIN(next_version(x), INT32_MAX);

    if (c->version == 0 &&
        data_contract_property(x->scratch, *metadata, BYTES(DATA_CONTRACT_VERSION)).at == NULL) {
        return true;
    }
    return rest_check(x, data_contract_set_version(x->scratch, *metadata, version, metadata),
                      REST_BAD_REQUEST);
}

static bool choose_version(struct rest_call *x, const struct rest_candidate *c, int32_t *out)
{
    struct schema_range all = schema_store_versions(x->store, c->subject);
    int64_t next = next_version(x);
    struct stored_version taken = {0};
    const bool is_taken = c->version > 0 &&
                          schema_store_version(x->store, c->subject, c->version, &taken) &&
                          taken.id != c->schema.id;

    if (c->version > 0 && !c->is_import && c->version != next) {
        return rest_refuse(x, REST_INVALID_SCHEMA,
                           "Version is not one more than previous version: the next is %" PRId64,
                           next);
    }
    if (is_taken && !(x->is_copied && rest_target_flag(&x->target, "renumber"))) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Version %d of subject '%.*s' already exists, with id %d", c->version,
                           BYTES_ARG(c->subject), taken.id);
    }
    if (all.end - all.first >= REST_SUBJECT_VERSIONS_MAX ||
        ((c->version <= 0 || is_taken) && next > INT32_MAX)) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Subject '%.*s' has no room for another version: the limit is %d, "
                           "numbered below 2^31. Delete versions permanently",
                           BYTES_ARG(c->subject), REST_SUBJECT_VERSIONS_MAX);
    }
    *out = c->version > 0 ? c->version : (int32_t)next;
    return !is_taken || rest_renumber(x, taken, c->schema.id, (int32_t)next);
}

/* Records carry the GUID of the registry that they were written with. If that is the hash of the text as it was sent, an import
 * keeps that text, even if this registry would print the schema differently. */
static bool choose_text(struct rest_call *x, struct rest_candidate *c, struct bytes sent_text)
{
    struct stored_schema as_sent = c->schema;
    struct uuid claimed;

    if (c->is_import && rest_parse_guid(c->claimed_guid, &claimed)) {
        as_sent.text = sent_text;
        if (!rest_compute_guid(x, &as_sent)) {
            return false;
        }
        c->schema.text = uuid_equal(as_sent.guid, claimed) ? sent_text : c->schema.text;
    }
    return rest_compute_guid(x, &c->schema);
}

static size_t bytes_of_schema(const struct stored_schema *s)
{
    size_t bytes = s->text.len + s->metadata.len + s->rule_set.len;

    for (int32_t i = 0; i < s->reference_count; i++) {
        bytes += s->references[i].name.len + s->references[i].subject.len;
    }
    return bytes;
}

static bool check_size(struct rest_call *x, const struct stored_schema *s)
{
    int64_t max = x->request->schema_bytes_max;

    max = max > 0 ? MIN(max, SCHEMA_TEXT_BYTES_MAX) : SCHEMA_TEXT_BYTES_MAX;
    return bytes_of_schema(s) <= (size_t)max ||
           rest_reject(x, REST_TOO_LARGE,
                       "The schema is too large: it takes %zu bytes, and %s allows %" PRId64,
                       bytes_of_schema(s),
                       x->request->memory_limits_schema ? "the node's memory limit"
                                                        : "weir.registry.schema.max.bytes",
                       max);
}

static bool put_schema(struct rest_call *x, struct stored_schema s)
{
    struct stored_reference *references =
        ARENA_ARRAY(&x->response->arena, struct stored_reference, s.reference_count);

    if (references == NULL) {
        return rest_out_of_memory(x);
    }
    for (int32_t i = 0; i < s.reference_count; i++) {
        const struct stored_reference *r = &s.references[i];

        references[i] = (struct stored_reference){rest_keep(x, r->name), rest_keep(x, r->subject),
                                                  rest_keep(x, r->target), r->version};
    }
    s.references = references;
    s.context = rest_keep(x, s.context);
    s.text = rest_keep(x, s.text);
    s.metadata = rest_keep(x, s.metadata);
    s.rule_set = rest_keep(x, s.rule_set);
    return rest_change(x, (struct schema_change){.kind = SCHEMA_PUT, .schema = s});
}

/* Gives the candidate its id, and stores the schema if the context does not have it yet. */
static bool choose_id(struct rest_call *x, struct rest_candidate *c)
{
    struct stored_schema *s = &c->schema, existing;
    const bool has_id = s->id != REST_NO_ID
                            ? rest_accept_id(x, s)
                            : rest_find_id(x, c, &s->id) || rest_assign_id(x, s->context, &s->id);

    if (!has_id) {
        return false;
    }
    if (!schema_store_schema(x->store, s->context, s->id, &existing)) {
        return rest_has_room(x, bytes_of_schema(s) + c->subject.len) && put_schema(x, *s);
    }
    if (!rest_is_same_schema(x, c, &existing)) {
        return rest_refuse(x, REST_NOT_PERMITTED,
                           "Overwrite new schema with id %d is not permitted: the id belongs to "
                           "another schema",
                           s->id);
    }
    *s = existing;
    return rest_has_room(x, c->subject.len);
}

/* A new version replaces the soft-deleted versions of the same schema, unless something references them. */
static bool remove_superseded(struct rest_call *x, struct stored_version v)
{
    struct schema_range uses = schema_store_uses_in(x->store, v.subject, v.id);

    for (int32_t at = uses.first; at < uses.end; at++) {
        struct stored_version old = schema_store_use_at(x->store, at);
        struct schema_range referrers = schema_store_referrers(x->store, old.subject, old.version);

        if (old.is_deleted && referrers.first == referrers.end &&
            !rest_change(x,
                         (struct schema_change){.kind = SCHEMA_VERSION_REMOVE, .version = old})) {
            return false;
        }
    }
    return true;
}

static bool require_compatible(struct rest_call *x, const struct rest_candidate *c)
{
    if (c->is_import) {
        return true;
    }
    if (rest_target_flag(&x->target, "force")) {
        return rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, c->subject);
    }
    const struct bytes obstacle = rest_validation_obstacle(x, c);

    return obstacle.at == NULL ? rest_require_compatible(x, c)
                               : rest_refuse(x, REST_INVALID_SCHEMA, "%.*s", BYTES_ARG(obstacle));
}

static bool add_version(struct rest_call *x, struct rest_candidate *c, struct bytes sent_text)
{
    struct stored_version v = {.subject = rest_keep(x, c->subject)};

    if (c->defect.at != NULL || c->parsed == NULL) {
        return rest_candidate_refuse(x, c);
    }
    if (!choose_text(x, c, sent_text) || !check_size(x, &c->schema) || !require_compatible(x, c) ||
        !choose_version(x, c, &v.version) || !choose_id(x, c)) {
        return false;
    }
    v.id = c->schema.id;
    if (!rest_change(x, (struct schema_change){.kind = SCHEMA_VERSION_PUT, .version = v}) ||
        (!c->is_import && !remove_superseded(x, v))) {
        return false;
    }
    x->response->summary = arena_format(&x->response->arena, "%s version %d with id %d",
                                        c->is_import ? "import" : "register", v.version, v.id);
    return rest_answer_version(x, v, c->schema);
}

bool rest_register(struct rest_call *x)
{
    const struct json_node *body = NULL;
    struct rest_candidate c;
    struct stored_version known;

    if (!rest_check_subject(x, x->subject) ||
        !rest_require_some_version(x, REGISTRY_MAY_WRITE, x->subject) ||
        !rest_read_body(x, &body) || !rest_candidate_read(x, body, x->subject, &c)) {
        return false;
    }
    struct stored_schema sent = c.schema;
    bool searches_first = c.is_import || !has_defaults_or_overrides(&c.config);

    /* An empty text stands for the latest version, which a right through a reference may not cover. */
    if ((sent.text.len == 0 && !rest_require(x, REGISTRY_MAY_WRITE, x->subject)) ||
        !rest_candidate_parse(x, &c)) {
        return false;
    }
    if (c.parsed == NULL && sent.text.len > 0) {
        return rest_candidate_refuse(x, &c);
    }
    if (searches_first && is_known(x, &c, &known)) {
        return answer_known(x, known);
    }
    if (!c.is_import && !complete(x, &c)) {
        return false;
    }
    bool has_changed = sent.text.len == 0 || !bytes_equal(sent.metadata, c.schema.metadata) ||
                       !bytes_equal(sent.rule_set, c.schema.rule_set);

    if ((has_changed || !searches_first) && c.version == 0 && is_known(x, &c, &known)) {
        return answer_known(x, known);
    }
    return rest_needs(x, REGISTRY_ON_CONTROLLER) &&
           rest_require(x, REGISTRY_MAY_WRITE, x->subject) && check_mode(x, &c) &&
           add_version(x, &c, sent.text);
}

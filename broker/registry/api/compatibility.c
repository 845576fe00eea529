/* broker/registry/api/compatibility.c: the levels, groups and reserved fields, and POST /compatibility.
 *
 * Versions are compared from the newest to the oldest, and the first incompatible one ends the check. The messages have the shape of
 * Confluent's, because tools parse them.
 */
#include "broker/registry/api/compatibility.h"

#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/schema_text.h"
#include "broker/registry/api/subject.h"
#include "broker/registry/api/topics.h"

enum {
    COMPARED_VERSIONS_MAX = 1000, /* the most versions that a transitive level compares */
    RESERVED_FIELDS_MAX = 1000,
    QUOTED_SCHEMA_BYTES_MAX = 10 << 10,
    MESSAGES_MAX = 3 * SCHEMA_FINDINGS_MAX,
};

struct check {
    struct rest_call *x;
    const struct rest_candidate *c;
    bool reads_old, is_read_by_old, is_transitive;
    int32_t message_count;
    struct bytes messages[MESSAGES_MAX]; /* none means compatible */
};

static void add_message(struct check *k, struct bytes message)
{
    if (k->message_count < MESSAGES_MAX) {
        k->messages[k->message_count++] = message.at != NULL ? message : BYTES("");
    }
}

static bool has_name(struct bytes list, struct bytes wanted)
{
    for (struct bytes name; bytes_take_item(&list, ',', &name);) {
        if (bytes_equal(name, wanted)) {
            return true;
        }
    }
    return false;
}

static bool check_reserved_fields(struct check *k, struct bytes previous_metadata)
{
    struct arena *scratch = k->x->scratch;
    struct bytes property = BYTES("confluent:reserved");
    struct bytes reserved = data_contract_property(scratch, k->c->schema.metadata, property);
    struct bytes old = data_contract_property(scratch, previous_metadata, property), own = reserved;
    struct bytes name;
    int32_t count = 0;

    while (bytes_take_item(&own, ',', &name)) {
        if (++count > RESERVED_FIELDS_MAX) {
            return rest_reject(k->x, REST_TOO_LARGE, "At most %d fields can be reserved",
                               RESERVED_FIELDS_MAX);
        }
        if (k->c->parsed->format->has_field(k->c->parsed, name)) {
            add_message(
                k, arena_format(scratch,
                                "The new schema has field that conflicts with the reserved field "
                                "%.*s.",
                                BYTES_ARG(name)));
        }
    }
    for (count = 0; count <= RESERVED_FIELDS_MAX && bytes_take_item(&old, ',', &name); count++) {
        if (!has_name(reserved, name)) {
            add_message(
                k, arena_format(scratch,
                                "The new schema has reserved field %.*s removed from its metadata.",
                                BYTES_ARG(name)));
        }
    }
    return true;
}

static enum err compare_one_way(struct check *k, struct arena *arena, const struct schema *old,
                                bool reader_is_newer)
{
    struct schema_comparison *c = ARENA_NEW(arena, struct schema_comparison);

    if (c == NULL) {
        return ERR_NOMEM;
    }
    c->reader = reader_is_newer ? k->c->parsed : old;
    c->writer = reader_is_newer ? old : k->c->parsed;
    c->reader_is_newer = reader_is_newer;
    c->is_lenient = rest_config_is(&k->c->config, REST_POLICY, "LENIENT");
    const enum err e = old->format->compare(c, arena);

    k->x->schema_work += (int64_t)k->c->schema.text.len + c->steps;
    TRY(e);
    for (int32_t i = 0; i < c->finding_count; i++) {
        const struct schema_finding *f = &c->findings[i];

        add_message(k, arena_format(k->x->scratch,
                                    "{errorType:'%s', description:'%.*s', additionalInfo:'%.*s'}",
                                    f->kind, BYTES_ARG(f->description), BYTES_ARG(f->path)));
    }
    return OK;
}

static enum err compare_parsed(struct check *k, struct arena *arena, const struct stored_schema *s)
{
    const struct schema *old = NULL;

    TRY(rest_parse(k->x, arena, s, false, &old));
    if (k->is_read_by_old) {
        TRY(compare_one_way(k, arena, old, false));
    }
    return k->reads_old ? compare_one_way(k, arena, old, true) : OK;
}

static bool compare_with(struct check *k, struct stored_version v, const struct stored_schema *s)
{
    struct arena *scratch = k->x->scratch, arena;
    int32_t before = k->message_count;

    if (s->type != k->c->schema.type) {
        add_message(k, BYTES("Incompatible because of different schema type"));
        return true;
    }
    rest_arena_init(k->x, &arena);

    enum err e = compare_parsed(k, &arena, s);

    arena_deinit(&arena);
    if (e == ERR_NOMEM) {
        return rest_out_of_memory(k->x);
    }
    if (e != OK) {
        return rest_refuse(k->x, e == ERR_LIMIT ? REST_TOO_LARGE : REST_INVALID_SCHEMA,
                           "The schema cannot be compared with version %d: %s", v.version,
                           err_reason());
    }
    if (k->message_count > before) {
        add_message(k, arena_format(scratch, "{oldSchemaVersion: %d}", v.version));
        add_message(k, arena_format(scratch, "{oldSchema: '%.*s%s'}",
                                    BYTES_ARG(bytes_slice(s->text, 0, QUOTED_SCHEMA_BYTES_MAX)),
                                    s->text.len > QUOTED_SCHEMA_BYTES_MAX ? "..." : ""));
    }
    return true;
}

/* With `compatibilityGroup`, only versions with the same value of that property are compared. */
static bool is_in_group(const struct check *k, struct bytes ours, const struct stored_schema *s)
{
    struct bytes group = k->c->config.values[REST_GROUP];
    struct arena arena;

    if (group.len == 0) {
        return true;
    }
    rest_arena_init(k->x, &arena);

    struct bytes theirs = data_contract_property(&arena, s->metadata, group);
    bool is_same = (ours.at == NULL) == (theirs.at == NULL) && bytes_equal(ours, theirs);

    rest_arena_deinit(k->x, &arena);
    return is_same;
}

/* Compares with the subject's live versions, or with `only` unless it is 0. */
static bool compare_all(struct check *k, int32_t only)
{
    struct rest_call *x = k->x;
    struct schema_range all = schema_store_versions(x->store, k->c->subject);
    struct bytes group =
        data_contract_property(x->scratch, k->c->schema.metadata, k->c->config.values[REST_GROUP]);
    int32_t compared = 0, before = k->message_count;

    for (int32_t at = all.end - 1; at >= all.first && k->message_count == before; at--) {
        struct stored_version v = schema_store_version_at(x->store, at);
        struct stored_schema s = rest_schema_of(x, v);

        if (v.is_deleted || (only != 0 && v.version != only) || !is_in_group(k, group, &s)) {
            continue;
        }
        if (++compared > COMPARED_VERSIONS_MAX) {
            return rest_refuse(
                x, REST_TOO_LARGE,
                "A transitive check covers at most %d versions. Delete old versions, "
                "or use a level that is not transitive",
                COMPARED_VERSIONS_MAX);
        }
        if (!compare_with(k, v, &s) || !k->is_transitive) {
            break;
        }
    }
    return !x->has_ended;
}

static bool run(struct check *k, int32_t only)
{
    const struct rest_config *config = &k->c->config;
    struct bytes level = config->values[REST_LEVEL];
    bool is_full = bytes_starts_with(level, BYTES("FULL"));
    bool validates_fields = rest_config_is(config, REST_VALIDATE_FIELDS, "true");
    struct stored_version previous;

    k->reads_old = is_full || bytes_starts_with(level, BYTES("BACKWARD"));
    k->is_read_by_old = is_full || bytes_starts_with(level, BYTES("FORWARD"));
    k->is_transitive = bytes_find(level, '_') >= 0;
    if (validates_fields) {
        bool has_previous = rest_find_version(k->x, k->c->subject, only != 0 ? only : REST_LATEST,
                                              false, &previous);

        if (!check_reserved_fields(k, has_previous ? rest_schema_of(k->x, previous).metadata
                                                   : BYTES_NULL)) {
            return false;
        }
    }
    if ((k->reads_old || k->is_read_by_old) && !compare_all(k, only)) {
        return false;
    }
    if (k->message_count > 0) {
        add_message(k, arena_format(k->x->scratch, "{validateFields: '%s', compatibility: '%.*s'}",
                                    validates_fields ? "true" : "false", BYTES_ARG(level)));
    }
    return true;
}

bool rest_require_compatible(struct rest_call *x, const struct rest_candidate *c)
{
    struct check k = {.x = x, .c = c};
    struct buf details;
    struct json_out o = json_out_jackson(&details);

    if (!run(&k, 0) || k.message_count == 0) {
        return !x->has_ended;
    }
    buf_init(&details, REGISTRY_API_RESPONSE_BYTES_MAX);
    for (int32_t i = 0; i < k.message_count; i++) {
        json_out_text(&o, i > 0 ? ", " : "");
        json_out_raw(&o, k.messages[i]);
    }
    rest_refuse(x, REST_INCOMPATIBLE,
                "Schema being registered is incompatible with an earlier schema for subject "
                "\"%.*s\", details: [%.*s]",
                BYTES_ARG(c->subject), BYTES_ARG(buf_view(&details)));
    buf_deinit(&details);
    return false;
}

static bool answer(struct rest_call *x, const struct check *k, bool is_verbose)
{
    json_out_open(&x->out, NULL, '{');
    json_out_bool_member(&x->out, "is_compatible", k->message_count == 0);
    if (is_verbose) {
        json_out_open(&x->out, "messages", '[');
        for (int32_t i = 0; i < k->message_count; i++) {
            json_out_string_member(&x->out, NULL, k->messages[i]);
        }
        json_out_close(&x->out, ']');
    }
    json_out_close(&x->out, '}');
    return true;
}

bool rest_test_compatibility(struct rest_call *x)
{
    bool is_verbose = rest_target_flag(&x->target, "verbose");
    const struct json_node *body = NULL;
    struct rest_candidate c;
    struct check k = {.x = x, .c = &c};
    struct stored_version v = {0};
    int32_t version = REST_LATEST;

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE, x->subject) ||
        (x->argument.at != NULL && !rest_read_version(x, &version)) || !rest_read_body(x, &body)) {
        return false;
    }
    if (!rest_find_version(x, x->subject, version, false, &v)) {
        if (version != REST_LATEST) {
            return rest_refuse(x, REST_NO_VERSION, "Version %d not found.", version);
        }
        v.version = 0;
        rest_needs(x, REGISTRY_ON_CONTROLLER); /* anything is compatible with no version */
    }
    if (x->has_ended || !rest_candidate_read(x, body, x->subject, &c) ||
        !rest_candidate_parse(x, &c)) {
        return false;
    }
    if (c.defect.at != NULL || c.parsed == NULL) {
        if (!is_verbose) {
            return rest_candidate_refuse(x, &c);
        }
        add_message(&k, c.defect);
        return (c.schema.reference_count == 0 || rest_needs(x, REGISTRY_ON_CONTROLLER)) &&
               answer(x, &k, true);
    }
    const struct bytes obstacle = rest_validation_obstacle(x, &c);

    if (obstacle.at != NULL) {
        add_message(&k, obstacle);
    }
    return run(&k, x->argument.at != NULL ? v.version : 0) && answer(x, &k, is_verbose);
}

/* broker/registry/api/config.c: reads, inherits and changes the settings under /config.
 *
 * As in Confluent, a scope with any setting of its own does not inherit the level: without one, it has the default level.
 */
#include "broker/registry/api/config.h"

#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/ids.h"
#include "broker/registry/api/mode.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/subject.h"

enum { STORED_DEPTH_MAX = 16, STORED_BYTES_MAX = 1 << 20 };

enum field_kind { TEXT, CHOICE, FLAG, METADATA, RULES };

static const char *const levels[] = {"NONE",
                                     "BACKWARD",
                                     "FORWARD",
                                     "FULL",
                                     "BACKWARD_TRANSITIVE",
                                     "FORWARD_TRANSITIVE",
                                     "FULL_TRANSITIVE",
                                     NULL};
static const char *const policies[] = {"STRICT", "LENIENT", NULL};

static const struct field {
    const char *name;
    enum field_kind kind;
    bool is_inherited; /* from the registry's settings, by a scope that has other settings */
} fields[REST_CONFIG_FIELD_COUNT] = {
    [REST_ALIAS] = {"alias", TEXT, false},
    [REST_ALIAS_FOR_DEKS] = {"aliasForDeks", TEXT, false},
    [REST_NORMALIZE] = {"normalize", FLAG, true},
    [REST_VALIDATE_FIELDS] = {"validateFields", FLAG, true},
    [REST_VALIDATE_NEW_SCHEMAS] = {"validateNewSchemas", FLAG, true},
    [REST_VALIDATE_RULES] = {"validateRules", FLAG, true},
    [REST_LEVEL] = {"compatibilityLevel", CHOICE, false},
    [REST_POLICY] = {"compatibilityPolicy", CHOICE, true},
    [REST_GROUP] = {"compatibilityGroup", TEXT, true},
    [REST_DEFAULT_METADATA] = {"defaultMetadata", METADATA, false},
    [REST_OVERRIDE_METADATA] = {"overrideMetadata", METADATA, false},
    [REST_DEFAULT_RULES] = {"defaultRuleSet", RULES, false},
    [REST_OVERRIDE_RULES] = {"overrideRuleSet", RULES, false},
};

/* PUT has another name for the level than GET. */
static const char *name_of(int field, bool is_update)
{
    return field == REST_LEVEL && is_update ? "compatibility" : fields[field].name;
}

static bool read_choice(struct rest_call *x, int field, struct bytes *value)
{
    for (const char *const *name = field == REST_LEVEL ? levels : policies; *name != NULL; name++) {
        if (bytes_equal_ignoring_case(*value, bytes_of(*name))) {
            *value = bytes_of(*name);
            return true;
        }
    }
    if (field == REST_POLICY) {
        return rest_reject(x, REST_INVALID_LEVEL,
                           "Invalid compatibility policy. Valid values are strict and lenient");
    }
    return rest_reject(x, REST_INVALID_LEVEL,
                       "Invalid compatibility level. Valid values are none, backward, forward, "
                       "full, backward_transitive, forward_transitive, and full_transitive");
}

static bool read_field(struct rest_call *x, const struct json_node *object, int field,
                       const char *name, struct bytes *out)
{
    enum field_kind kind = fields[field].kind;

    if (kind == METADATA || kind == RULES) {
        enum data_contract_part part = kind == RULES ? DATA_CONTRACT_RULES : DATA_CONTRACT_METADATA;

        return rest_check(x, data_contract_read(x->scratch, part, json_tree_get(object, name), out),
                          kind == RULES ? REST_INVALID_RULES : REST_BAD_REQUEST);
    }
    if (!rest_read_string(x, object, name, out)) {
        return false;
    }
    if (out->at == NULL || kind == TEXT) {
        return true;
    }
    if (kind == CHOICE) {
        return read_choice(x, field, out);
    }
    return bytes_equal(*out, BYTES("true")) || bytes_equal(*out, BYTES("false")) ||
           rest_reject(x, REST_BAD_REQUEST, "`%s` must be true or false", name);
}

/* Changes the fields that the object has. A null clears its field. */
static bool read_fields(struct rest_call *x, const struct json_node *object, bool is_update,
                        struct rest_config *c)
{
    for (int i = 0; i < REST_CONFIG_FIELD_COUNT; i++) {
        const char *name = name_of(i, is_update);

        if (json_tree_get(object, name) != NULL && !read_field(x, object, i, name, &c->values[i])) {
            return false;
        }
    }
    return true;
}

static void print(struct json_out *o, const struct rest_config *c, bool is_update)
{
    json_out_open(o, NULL, '{');
    for (int i = 0; i < REST_CONFIG_FIELD_COUNT; i++) {
        if (fields[i].kind == TEXT || fields[i].kind == CHOICE) {
            json_out_string_member(o, name_of(i, is_update), c->values[i]);
        } else {
            json_out_raw_member(o, name_of(i, is_update), c->values[i]);
        }
    }
    json_out_close(o, '}');
}

static struct bytes stored(const struct rest_call *x, struct bytes scope)
{
    return schema_store_setting(x->store, SCHEMA_SETTING_CONFIG, scope);
}

static bool parse(struct rest_call *x, struct bytes text, struct rest_config *out)
{
    enum { PARSE_COST = 8 }; /* compared to copying the text */
    struct json_tree_options options = {
        .bytes_max = STORED_BYTES_MAX, .depth_max = STORED_DEPTH_MAX, .borrows_text = true};
    const struct json_node *object = NULL;

    *out = (struct rest_config){0};
    if (text.at == NULL) {
        return true;
    }
    return rest_spend_bytes(x, PARSE_COST * text.len) &&
           rest_check(x, json_tree_parse(x->scratch, text, &options, &object), REST_INTERNAL) &&
           read_fields(x, object, false, out);
}

static bool parse_with_level(struct rest_call *x, struct bytes text, struct rest_config *out)
{
    if (!parse(x, text, out)) {
        return false;
    }
    if (out->values[REST_LEVEL].len == 0) {
        struct bytes level = x->request->default_level;

        out->values[REST_LEVEL] = level.len > 0 ? level : BYTES("BACKWARD");
    }
    return true;
}

bool rest_config_in_scope(struct rest_call *x, struct bytes scope, struct rest_config *out)
{
    struct bytes own = stored(x, scope);
    struct rest_config registry;

    if (own.at == NULL) {
        struct bytes context = stored(x, rest_subject_prefix(scope));

        return parse_with_level(x, context.at != NULL ? context : stored(x, REST_GLOBAL_SCOPE),
                                out);
    }
    if (!parse_with_level(x, own, out) || !parse(x, stored(x, BYTES("")), &registry)) {
        return false;
    }
    for (int i = 0; i < REST_CONFIG_FIELD_COUNT; i++) {
        if (fields[i].is_inherited && out->values[i].len == 0) {
            out->values[i] = registry.values[i];
        }
    }
    return true;
}

bool rest_config_is(const struct rest_config *c, enum rest_config_field field, const char *value)
{
    return bytes_equal(c->values[field], bytes_of(value));
}

bool rest_follow_alias(struct rest_call *x, struct bytes *subject)
{
    struct bytes text = rest_subject_name(*subject).len > 0 ? stored(x, *subject) : BYTES_NULL;
    struct rest_config c;

    if (!bytes_starts_with(text, BYTES("{\"alias\":"))) {
        return true;
    }
    if (!parse(x, text, &c)) {
        return false;
    }
    *subject = rest_qualify(x, rest_subject_prefix(*subject), c.values[REST_ALIAS]);
    return true;
}

/* The default context and the global scope have default settings even if nothing is stored. */
static bool has_config(const struct rest_call *x, struct bytes scope)
{
    return scope.len == 0 || bytes_equal(scope, REST_GLOBAL_SCOPE) || stored(x, scope).at != NULL;
}

bool rest_get_config(struct rest_call *x)
{
    bool inherits = rest_target_flag(&x->target, "defaultToGlobal");
    struct rest_config c;

    if (!rest_require(x, REGISTRY_MAY_DESCRIBE_CONFIGS, x->subject)) {
        return false;
    }
    if (!inherits && !has_config(x, x->subject)) {
        return rest_refuse(x, REST_NO_CONFIG,
                           "Subject '%.*s' does not have subject-level compatibility configured",
                           BYTES_ARG(x->subject));
    }
    if (inherits ? !rest_config_in_scope(x, x->subject, &c)
                 : !parse_with_level(x, stored(x, x->subject), &c)) {
        return false;
    }
    print(&x->out, &c, false);
    return true;
}

/* The text is in the response's arena. */
static bool print_for_store(struct rest_call *x, const struct rest_config *c, struct bytes *out)
{
    struct buf text;
    struct json_out o = json_out_jackson(&text);

    buf_init(&text, STORED_BYTES_MAX);
    print(&o, c, false);
    *out = rest_keep(x, buf_view(&text));
    buf_deinit(&text);
    if (o.err == ERR_LIMIT) {
        return rest_reject(x, REST_TOO_LARGE, "The settings of one subject are limited to %d bytes",
                           STORED_BYTES_MAX);
    }
    return (o.err == OK && out->at != NULL) || rest_out_of_memory(x);
}

/* An alias sends the writes and deletions of other users to its target, so the caller must control that subject too. */
static bool check_alias(struct rest_call *x, struct bytes old, struct bytes alias)
{
    if (alias.len == 0 || bytes_equal(alias, old)) {
        return true;
    }
    struct bytes target = rest_qualify(x, rest_subject_prefix(x->subject), alias);

    return rest_check_subject(x, target) && rest_require(x, REGISTRY_MAY_DESCRIBE, target) &&
           rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, target);
}

bool rest_put_config(struct rest_call *x)
{
    struct bytes old = stored(x, x->subject), text;
    const struct json_node *body = NULL;
    struct rest_config c;

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject) ||
        !rest_check_scope(x, x->subject) || !rest_read_body(x, &body) || !parse(x, old, &c)) {
        return false;
    }
    struct bytes old_alias = c.values[REST_ALIAS];

    if (!read_fields(x, body, true, &c) || !check_alias(x, old_alias, c.values[REST_ALIAS])) {
        return false;
    }
    if (!rest_require_writable(x, x->subject) || !rest_check_missing_entry(x) ||
        !print_for_store(x, &c, &text) ||
        (text.len > old.len && !rest_has_room(x, text.len - old.len)) ||
        !rest_change_setting(x, SCHEMA_SETTING_CONFIG, x->subject, text)) {
        return false;
    }
    x->response->summary = arena_format(
        &x->response->arena, "set the configuration, with compatibility %.*s",
        BYTES_ARG(c.values[REST_LEVEL].len > 0 ? c.values[REST_LEVEL] : BYTES("not set")));
    print(&x->out, &c, true);
    return true;
}

bool rest_delete_config(struct rest_call *x)
{
    struct rest_config c;

    if (!rest_require(x, REGISTRY_MAY_ALTER_CONFIGS, x->subject)) {
        return false;
    }
    if (!has_config(x, x->subject)) {
        return rest_no_subject(x);
    }
    if (!rest_require_writable(x, x->subject) || !parse_with_level(x, stored(x, x->subject), &c) ||
        !rest_change_setting(x, SCHEMA_SETTING_CONFIG, x->subject, BYTES_NULL)) {
        return false;
    }
    x->response->summary = BYTES("delete the configuration");
    print(&x->out, &c, false);
    return true;
}

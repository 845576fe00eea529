/* protocol/registry/json_schema/validate.c: applies subschemas to a value and to its items and members.
 *
 * Alternatives can make the work exponential in the depth of the value. Remembering the results of references avoids that for the
 * usual recursive schemas, and a budget of steps bounds every other case.
 */
#include "protocol/registry/json_schema/validate.h"

#include "protocol/registry/json_schema/validator.h"

enum {
    STEPS_PER_PAYLOAD = 1 << 20,
    STEPS_PER_BYTE = 64,
    NESTING_MAX = 2 * SCHEMA_DATA_NESTING_MAX + 8, /* takes up to 200 KiB of stack */
    RESULTS_MAX = 1 << 16,
    CONSTANT_PROPERTIES_MAX = 256,
    CONSTANT_DEPTH_MAX = 3, /* levels of `$ref` and `allOf` that are searched for constants */
    RESULT_STEPS_MIN = 64,  /* a cheaper check is repeated instead of remembered */
};

struct result {
    struct map_link link;
    const struct subschema *schema;
    const struct json_node *value;
    bool matches;
    struct mismatch mismatch;
};

static bool apply(struct validator *v, struct visit *at);

/* Applies another subschema to the same value. If that subschema matches, its marks are added to those of `at`. */
static bool apply_here(struct validator *v, const struct visit *at, const struct subschema *s)
{
    struct visit inner = {at, s, at->value, at->depth, at->marks};

    return apply(v, &inner);
}

/* Applies a subschema to an item or a member. */
static bool apply_to(struct validator *v, const struct visit *at, const struct subschema *s,
                     int32_t index)
{
    const struct json_node *value = at->value;

    value = value->kind == JSON_KIND_ARRAY ? &value->items[index] : &value->members[index].value;
    struct visit inner = {at, s, value, at->depth + 1, NO_MARKS};
    return apply(v, &inner);
}

static void mark(struct validator *v, const struct visit *at, int32_t index)
{
    if (at->marks != NO_MARKS) {
        v->marks.at[at->marks + index] = true;
    }
}

static bool evaluate(struct validator *v, const struct visit *at, const struct subschema *s,
                     int32_t index)
{
    mark(v, at, index);
    return apply_to(v, at, s, index);
}

static bool try_here(struct validator *v, const struct visit *at, const struct subschema *s)
{
    v->trials++;
    bool matches = apply_here(v, at, s);
    v->trials--;
    return matches;
}

/* ---- arrays ---- */

static bool check_prefix(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < MIN(rule->value->count, at->value->count); i++) {
        ok = evaluate(v, at, rule->children[i], i);
    }
    return ok;
}

static bool check_items(struct validator *v, const struct visit *at, const struct rule *rule)
{
    const struct rule *prefix = json_schema_rule(at->schema, KEYWORD_PREFIX_ITEMS);
    bool ok = true;

    if (prefix == NULL && rule->keyword == KEYWORD_ADDITIONAL_ITEMS) {
        return true;
    }
    for (int32_t i = prefix == NULL ? 0 : prefix->value->count; ok && i < at->value->count; i++) {
        ok = evaluate(v, at, rule->children[0], i);
    }
    return ok;
}

static bool check_contains(struct validator *v, const struct visit *at, const struct rule *rule)
{
    const struct rule *least = json_schema_rule(at->schema, KEYWORD_MIN_CONTAINS);
    const struct rule *most = json_schema_rule(at->schema, KEYWORD_MAX_CONTAINS);
    int64_t found = 0;

    for (int32_t i = 0; i < at->value->count && v->err == OK; i++) {
        bool matches = apply_to(v, at, rule->children[0], i);

        found += matches;
        if (matches && at->schema->resource->draft == DRAFT_2020) {
            mark(v, at, i);
        }
    }
    if (found < (least == NULL ? 1 : least->count)) {
        return validator_reject(v, at, least == NULL ? rule : least, found);
    }
    return most == NULL || found <= most->count || validator_reject(v, at, most, found);
}

/* ---- objects ---- */

static bool spend_on_name(struct validator *v, struct bytes name)
{
    return validator_spend(v, 1 + (int64_t)name.len / JSON_SCHEMA_STEP_BYTES);
}

static bool check_properties(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < at->value->count; i++) {
        struct bytes name = at->value->members[i].name;
        const struct subschema *s = json_schema_member(rule, name);

        ok = spend_on_name(v, name) && (s == NULL || evaluate(v, at, s, i));
    }
    return ok;
}

static bool check_pattern_properties(struct validator *v, const struct visit *at,
                                     const struct rule *rule)
{
    bool ok = true;

    for (int32_t k = 0; ok && at->value->count > 0 && k < rule->value->count; k++) {
        for (int32_t i = 0; ok && i < at->value->count; i++) {
            ok = validator_search(v, rule->patterns[k], at->value->members[i].name)
                     ? evaluate(v, at, rule->children[k], i)
                     : v->err == OK;
        }
    }
    return ok;
}

static bool is_declared(struct validator *v, const struct subschema *s, struct bytes name)
{
    const struct rule *patterns = json_schema_rule(s, KEYWORD_PATTERN_PROPERTIES);
    bool found = json_schema_member(json_schema_rule(s, KEYWORD_PROPERTIES), name) != NULL;

    for (int32_t k = 0; !found && patterns != NULL && k < patterns->value->count; k++) {
        found = validator_search(v, patterns->patterns[k], name);
    }
    return found;
}

static bool check_additional(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < at->value->count; i++) {
        struct bytes name = at->value->members[i].name;

        ok = spend_on_name(v, name) &&
             (is_declared(v, at->schema, name) || evaluate(v, at, rule->children[0], i));
    }
    return ok;
}

static bool check_names(struct validator *v, const struct visit *at, const struct rule *rule)
{
    for (int32_t i = 0; i < at->value->count; i++) {
        const struct json_node name = {.kind = JSON_KIND_STRING,
                                       .text = at->value->members[i].name};
        struct visit inner = {at, rule->children[0], &name, at->depth + 1, NO_MARKS};

        if (!apply(v, &inner)) {
            (void)validator_reject(v, at, rule, 0);
            v->mismatch.name = name.text;
            return false;
        }
    }
    return true;
}

static bool check_dependencies(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < at->value->count; i++) {
        struct bytes name = at->value->members[i].name;
        const struct json_node *dependency = json_tree_find(rule->value, name);

        ok = spend_on_name(v, name);
        if (ok && dependency != NULL) {
            ok = dependency->kind == JSON_KIND_ARRAY
                     ? validator_has_all(v, at, rule, dependency)
                     : apply_here(v, at, json_schema_member(rule, name));
        }
    }
    return ok;
}

static bool check_unevaluated(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < at->value->count; i++) {
        ok = v->marks.at[at->marks + i] || evaluate(v, at, rule->children[0], i);
    }
    return ok;
}

/* ---- references ---- */

/* The anchor of this name in the outermost resource that validation has entered. */
static const struct subschema *dynamic_target(struct validator *v, const struct visit *at,
                                              const struct rule *rule)
{
    const struct subschema *target = rule->children[0];

    for (; at != NULL && validator_spend(v, 1); at = at->outer) {
        const struct schema_resource *resource = at->schema->resource;
        bool is_entry = at->outer == NULL || at->outer->schema->resource != resource;
        const struct dynamic_anchor *a = is_entry ? resource->dynamic_anchors : NULL;

        for (; a != NULL && spend_on_name(v, a->name); a = a->next) {
            target = bytes_equal(a->name, rule->dynamic_anchor) ? a->subschema : target;
        }
    }
    return target;
}

static bool is_result_of(const struct map_link *link, const void *key)
{
    const struct result *a = CONTAINER_OF(link, const struct result, link), *b = key;

    return a->schema == b->schema && a->value == b->value;
}

static bool apply_and_remember(struct validator *v, const struct visit *at,
                               const struct subschema *s)
{
    const struct result key = {.schema = s, .value = at->value};
    uint64_t hash = map_hash_u64((uintptr_t)s, (uintptr_t)at->value);
    const struct map_link *link = map_find(&v->results, hash, is_result_of, &key);
    int64_t steps = v->search.steps;

    if (link != NULL) {
        const struct result *known = CONTAINER_OF(link, const struct result, link);

        v->mismatch = known->mismatch;
        return known->matches;
    }
    bool matches = apply_here(v, at, s);
    if (steps - v->search.steps < RESULT_STEPS_MIN || v->results.len == RESULTS_MAX) {
        return matches;
    }
    struct result *r = ARENA_NEW(v->scratch, struct result);
    if (r == NULL) {
        v->err = ERR_NOMEM;
        return false;
    }
    *r = (struct result){
        .schema = s, .value = at->value, .matches = matches, .mismatch = v->mismatch};
    map_add(&v->results, hash, &r->link);
    return matches;
}

static bool check_reference(struct validator *v, const struct visit *at, const struct rule *rule)
{
    if (rule->dynamic_anchor.at != NULL) {
        return apply_here(v, at, dynamic_target(v, at, rule));
    }
    /* A result that depends on marks or on the dynamic scope cannot be reused. */
    if (v->trials > 0 && at->value->count > 0 && at->marks == NO_MARKS &&
        !v->schema->has_dynamic_references) {
        return apply_and_remember(v, at, rule->children[0]);
    }
    return apply_here(v, at, rule->children[0]);
}

/* ---- combinations ---- */

static bool check_all(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool ok = true;

    for (int32_t i = 0; ok && i < rule->value->count; i++) {
        ok = apply_here(v, at, rule->children[i]);
    }
    return ok;
}

/* How likely it is that the producer meant the alternative that failed in this way. A wrong type, or a wrong constant in a
 * property that tells the alternatives apart, suggests that it did not. */
static int32_t closeness(const struct mismatch *m, const struct visit *at)
{
    enum keyword keyword = m->rule == NULL ? KEYWORD_COUNT : m->rule->keyword;
    int32_t below = m->depth - at->depth;

    if (keyword == KEYWORD_TYPE && below == 0) {
        return 0;
    }
    return (keyword == KEYWORD_CONST || keyword == KEYWORD_ENUM) && below <= 1 ? 1 : 2 + below;
}

static bool check_constant_properties(struct validator *v, const struct visit *at,
                                      const struct rule *rule)
{
    const uint64_t constants = UINT64_C(1) << KEYWORD_CONST | UINT64_C(1) << KEYWORD_ENUM;
    bool ok = true;

    for (int32_t i = 0; ok && i < MIN(rule->value->count, (int32_t)CONSTANT_PROPERTIES_MAX); i++) {
        if ((rule->children[i]->keywords & constants) == 0) {
            continue;
        }
        struct bytes name = rule->value->members[i].name;
        struct visit inner = {at, rule->children[i], json_tree_find(at->value, name), at->depth + 1,
                              NO_MARKS};

        ok = spend_on_name(v, name) &&
             (inner.value == NULL || inner.value->count > 0 || apply(v, &inner));
    }
    return ok;
}

/* Alternatives usually differ in a property with a constant, which is much cheaper to check than their patterns and formats. Returns
 * false, with the mismatch, if such a property rules out `s`. */
static bool check_constants(struct validator *v, const struct visit *at, const struct subschema *s,
                            int depth)
{
    const struct rule *properties = json_schema_rule(s, KEYWORD_PROPERTIES);
    const struct rule *reference = json_schema_rule(s, KEYWORD_REF),
                      *all = json_schema_rule(s, KEYWORD_ALL_OF);
    bool ok = properties == NULL || check_constant_properties(v, at, properties);

    if (depth == CONSTANT_DEPTH_MAX) {
        return ok;
    }
    for (int32_t i = 0; ok && all != NULL && i < all->value->count; i++) {
        ok = validator_spend(v, 1) && check_constants(v, at, all->children[i], depth + 1);
    }
    return ok && (reference == NULL || check_constants(v, at, reference->children[0], depth + 1));
}

static bool try_alternative(struct validator *v, const struct visit *at, const struct subschema *s)
{
    bool may_look_ahead = at->value->kind == JSON_KIND_OBJECT && !v->schema->has_dynamic_references;

    return (!may_look_ahead || check_constants(v, at, s, 0)) && try_here(v, at, s);
}

/* If no alternative matches and one is closer than all others, its mismatch is the one reported. */
static bool check_alternatives(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool is_one = rule->keyword == KEYWORD_ONE_OF, is_tied = true;
    int32_t enough = is_one ? 2 : 1, found = 0, best = -1;
    struct mismatch closest = {0};

    if (!is_one && at->marks != NO_MARKS) {
        enough = INT32_MAX; /* every alternative that matches evaluates something */
    }
    for (int32_t i = 0; i < rule->value->count && found < enough && v->err == OK; i++) {
        if (try_alternative(v, at, rule->children[i])) {
            found++;
        } else if (closeness(&v->mismatch, at) >= best) {
            is_tied = closeness(&v->mismatch, at) == best;
            best = closeness(&v->mismatch, at);
            closest = v->mismatch;
        }
    }
    if (found == 0 && !is_tied) {
        v->mismatch = closest;
        return false;
    }
    return found == 1 || (found > 1 && !is_one) || validator_reject(v, at, rule, found);
}

static bool check_not(struct validator *v, const struct visit *at, const struct rule *rule)
{
    struct visit unmarked = *at;

    unmarked.marks = NO_MARKS;
    return !try_here(v, &unmarked, rule->children[0]) || validator_reject(v, at, rule, 0);
}

static bool check_condition(struct validator *v, const struct visit *at, const struct rule *rule)
{
    const struct subschema *branch = json_schema_child(
        at->schema, try_here(v, at, rule->children[0]) ? KEYWORD_THEN : KEYWORD_ELSE);

    return branch == NULL || apply_here(v, at, branch);
}

/* ---- subschemas ---- */

static bool check_rules(struct validator *v, const struct visit *at)
{
    static rule_check *const checks[KEYWORD_COUNT] = {
        [KEYWORD_PREFIX_ITEMS] = check_prefix,
        [KEYWORD_ITEMS] = check_items,
        [KEYWORD_ADDITIONAL_ITEMS] = check_items,
        [KEYWORD_CONTAINS] = check_contains,
        [KEYWORD_PROPERTIES] = check_properties,
        [KEYWORD_PATTERN_PROPERTIES] = check_pattern_properties,
        [KEYWORD_ADDITIONAL_PROPERTIES] = check_additional,
        [KEYWORD_PROPERTY_NAMES] = check_names,
        [KEYWORD_DEPENDENCIES] = check_dependencies,
        [KEYWORD_DEPENDENT_REQUIRED] = check_dependencies,
        [KEYWORD_DEPENDENT_SCHEMAS] = check_dependencies,
        [KEYWORD_REF] = check_reference,
        [KEYWORD_RECURSIVE_REF] = check_reference,
        [KEYWORD_DYNAMIC_REF] = check_reference,
        [KEYWORD_ALL_OF] = check_all,
        [KEYWORD_ANY_OF] = check_alternatives,
        [KEYWORD_ONE_OF] = check_alternatives,
        [KEYWORD_NOT] = check_not,
        [KEYWORD_IF] = check_condition,
        [KEYWORD_UNEVALUATED_ITEMS] = check_unevaluated,
        [KEYWORD_UNEVALUATED_PROPERTIES] = check_unevaluated,
    };
    const struct rule *rule = at->schema->rules;

    for (uint64_t left = at->schema->keywords; left != 0; left &= left - 1, rule++) {
        rule_check *check = checks[rule->keyword];

        if ((json_schema_keyword(rule->keyword)->applies_to & 1U << at->value->kind) == 0) {
            continue;
        }
        check = check != NULL ? check : validator_value_check(rule->keyword);
        if (check != NULL && !(validator_spend(v, 1) && check(v, at, rule))) {
            return false;
        }
    }
    return true;
}

/* The subschema starts with clear marks of its own, and adds them to the outer ones only if it matches. */
static bool check_with_marks(struct validator *v, struct visit *at)
{
    size_t count = (size_t)at->value->count, own = v->marks.len;
    ptrdiff_t outer = at->marks;

    if (!validator_spend(v, (int64_t)count / JSON_SCHEMA_STEP_BYTES)) {
        return false;
    }
    if (buf_reserve(&v->marks, count) != OK) {
        v->err = ERR_NOMEM;
        return false;
    }
    memset(v->marks.at + own, 0, count);
    v->marks.len += count;
    at->marks = (ptrdiff_t)own;
    bool matches = check_rules(v, at);
    for (size_t i = 0; matches && outer != NO_MARKS && i < count; i++) {
        v->marks.at[(size_t)outer + i] |= v->marks.at[own + i];
    }
    v->marks.len = own;
    return matches;
}

static bool apply(struct validator *v, struct visit *at)
{
    const uint64_t unevaluated =
        UINT64_C(1) << KEYWORD_UNEVALUATED_ITEMS | UINT64_C(1) << KEYWORD_UNEVALUATED_PROPERTIES;

    if (v->nesting == NESTING_MAX) {
        v->err = ERR_LIMIT;
    }
    if (!validator_spend(v, 1) || json_schema_is_false(at->schema)) {
        return validator_reject(v, at, NULL, 0);
    }
    bool needs_marks = at->value->count > 0 &&
                       (at->marks != NO_MARKS || (at->schema->keywords & unevaluated) != 0);

    v->nesting++;
    bool matches = needs_marks ? check_with_marks(v, at) : check_rules(v, at);
    v->nesting--;
    return matches;
}

enum err json_schema_validate(const struct json_schema *schema, const struct json_node *value,
                              size_t text_bytes, struct arena *scratch)
{
    struct validator v = {.schema = schema,
                          .scratch = scratch,
                          .search.steps = STEPS_PER_PAYLOAD + STEPS_PER_BYTE * (int64_t)text_bytes};
    struct visit root = {.schema = schema->root, .value = value, .marks = NO_MARKS};

    ASSERT(schema->unsupported.at == NULL);
    buf_init(&v.marks, scratch->bytes_max);
    bool matches = apply(&v, &root);
    buf_deinit(&v.marks);
    map_deinit(&v.results);
    schema_search_deinit(&v.search);

    if (v.err == ERR_NOMEM) {
        return fail(ERR_NOMEM, "not enough memory to validate the value");
    }
    if (v.err != OK) {
        return fail(
            ERR_LIMIT, "%s",
            v.search.steps < 0
                ? "validation takes too long; simplify the schema's patterns or alternatives"
                : "validation nests too deeply: the value is too deep, a `$ref` leads back to "
                  "itself, or a pattern repeats a group over a long string");
    }
    return matches ? OK : json_schema_explain(&v.mismatch, value);
}

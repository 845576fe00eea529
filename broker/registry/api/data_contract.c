/* broker/registry/api/data_contract.c: checks, merges and prints metadata and rule sets.
 *
 * One printer serves both reading and merging: an upper value overrides a lower one, and either may be missing. The canonical form
 * has its fields in the order in which Confluent hashes them, and its maps and sets sorted.
 */
#include "broker/registry/api/data_contract.h"

#include <stdlib.h>

#include "base/json/json_out.h"
#include "base/text.h"

enum { DEPTH_MAX = 8, RULE_NAME_BYTES_MAX = 256 };

/* A member of a map, or an item of a set or list. Of entries with one name, that with the highest rank counts. */
struct entry {
    struct bytes name;
    const struct json_node *value;
    int32_t rank;
};

struct entries {
    struct entry *at;
    int32_t count;
};

enum shape { MAP, SET, RULE_LIST };

struct printer {
    struct arena *arena;
    struct json_out out;
};

static const char *const rule_lists[] = {"migrationRules", "domainRules", "encodingRules"};
static const char *const migration_modes[] = {"UPGRADE", "DOWNGRADE", "UPDOWN", NULL};
static const char *const record_modes[] = {"WRITE", "READ", "WRITEREAD", NULL};
static const char *const kinds[] = {"TRANSFORM", "CONDITION", NULL};
static const char *const environments[] = {"ALL", "CLIENT", "GATEWAY", "SERVER", "NONE", NULL};

static bool is_missing(const struct json_node *n)
{
    return n == NULL || n->kind == JSON_KIND_NULL;
}

static enum err expect(const struct json_node *n, enum json_kind kind, const char *field)
{
    if (is_missing(n) || n->kind == kind) {
        return OK;
    }
    return fail(ERR_MALFORMED, "`%s` must be %s, not %s", field, json_tree_kind_name(kind),
                json_tree_kind_name(n->kind));
}

/* Numbers and booleans count as their text. */
static enum err text_of(const struct json_node *n, const char *field, struct bytes *out)
{
    *out = BYTES_NULL;
    if (is_missing(n)) {
        return OK;
    }
    if (n->kind == JSON_KIND_ARRAY || n->kind == JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED, "`%s` has %s where a string is expected", field,
                    json_tree_kind_name(n->kind));
    }
    *out = n->kind == JSON_KIND_BOOLEAN ? bytes_of(n->is_true ? "true" : "false") : n->text;
    return OK;
}

static int by_name(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = json_tree_compare_names(x->name, y->name);

    return order != 0 ? order : x->rank - y->rank;
}

static int by_rank(const void *a, const void *b)
{
    return ((const struct entry *)a)->rank - ((const struct entry *)b)->rank;
}

/* Sorts by name and keeps one entry per name. */
static void keep_distinct(struct entries *e)
{
    int32_t kept = 0;

    qsort(e->at, (size_t)e->count, sizeof(*e->at), by_name);
    for (int32_t i = 0; i < e->count; i++) {
        if (i + 1 == e->count || !bytes_equal(e->at[i].name, e->at[i + 1].name)) {
            e->at[kept++] = e->at[i];
        }
    }
    e->count = kept;
}

/* Collects the members or items of both values. An item of a set is its own name. */
static enum err collect(struct printer *p, const struct json_node *const layers[2],
                        enum shape shape, const char *field, struct entries *out)
{
    enum json_kind kind = shape == MAP ? JSON_KIND_OBJECT : JSON_KIND_ARRAY;
    int32_t counts[2] = {0};

    for (int32_t i = 0; i < 2; i++) {
        TRY(expect(layers[i], kind, field));
        counts[i] = layers[i] != NULL ? layers[i]->count : 0;
    }
    *out = (struct entries){ARENA_ARRAY(p->arena, struct entry, counts[0] + counts[1]), 0};
    if (out->at == NULL) {
        return ERR_NOMEM;
    }
    for (int32_t i = 0; i < counts[0] + counts[1]; i++) {
        const struct json_node *layer = layers[i >= counts[0]];
        int32_t at = i < counts[0] ? i : i - counts[0];
        struct entry e = {.rank = i};

        if (kind == JSON_KIND_OBJECT) {
            e = (struct entry){layer->members[at].name, &layer->members[at].value, i};
        } else {
            e.value = &layer->items[at];
            TRY(text_of(shape == RULE_LIST ? json_tree_get(e.value, "name") : e.value, field,
                        &e.name));
        }
        out->at[out->count++] = e;
    }
    return OK;
}

static enum err collect_field(struct printer *p, const struct json_node *const objects[2],
                              const char *field, enum shape shape, struct entries *out)
{
    const struct json_node *layers[] = {json_tree_get(objects[0], field),
                                        json_tree_get(objects[1], field)};
    int32_t kept = 0;

    TRY(collect(p, layers, shape, field, out));
    keep_distinct(out);
    for (int32_t i = 0; i < out->count; i++) {
        if (!is_missing(out->at[i].value)) {
            out->at[kept++] = out->at[i];
        }
    }
    out->count = kept;
    return OK;
}

static void print_names(struct printer *p, struct entries set)
{
    json_out_open(&p->out, NULL, '[');
    for (int32_t i = 0; i < set.count; i++) {
        if (!is_missing(set.at[i].value)) {
            json_out_string_member(&p->out, NULL, set.at[i].name);
        }
    }
    json_out_close(&p->out, ']');
}

static enum err print_set(struct printer *p, const struct json_node *lower,
                          const struct json_node *upper, const char *field)
{
    struct entries set;

    TRY(collect_field(p, (const struct json_node *[]){lower, upper}, field, SET, &set));
    if (set.count > 0) {
        json_out_key(&p->out, field);
        print_names(p, set);
    }
    return OK;
}

/* A map to strings or to sets. A null value in `upper` removes the name. */
static enum err print_map(struct printer *p, const struct json_node *lower,
                          const struct json_node *upper, const char *field, bool has_sets)
{
    struct entries map;

    TRY(collect_field(p, (const struct json_node *[]){lower, upper}, field, MAP, &map));
    if (map.count == 0) {
        return OK;
    }
    json_out_open(&p->out, field, '{');
    for (int32_t i = 0; i < map.count; i++) {
        const struct json_node *layers[] = {NULL, map.at[i].value};
        struct entries set;
        struct bytes text;

        json_out_escaped_key(&p->out, map.at[i].name);
        if (has_sets) {
            TRY(collect(p, layers, SET, field, &set));
            keep_distinct(&set);
            print_names(p, set);
        } else {
            TRY(text_of(map.at[i].value, field, &text));
            json_out_string(&p->out, text);
        }
    }
    json_out_close(&p->out, '}');
    return OK;
}

static enum err print_metadata(struct printer *p, const struct json_node *lower,
                               const struct json_node *upper)
{
    TRY(expect(upper, JSON_KIND_OBJECT, "metadata"));
    TRY(print_map(p, lower, upper, "tags", true));
    TRY(print_map(p, lower, upper, "properties", false));
    return print_set(p, lower, upper, "sensitive");
}

/* Prints a string field of a rule, and returns its value. */
static enum err print_text(struct printer *p, const struct json_node *rule, const char *field,
                           const char *fallback, struct bytes *out)
{
    TRY(text_of(json_tree_get(rule, field), field, out));
    *out = out->at == NULL ? bytes_of(fallback) : *out;
    json_out_string_member(&p->out, field, *out);
    return OK;
}

static enum err check_rule_name(struct bytes name)
{
    if (name.len == 0 || name.len > RULE_NAME_BYTES_MAX) {
        return fail(ERR_MALFORMED, "a rule needs a `name` of 1 to %d bytes", RULE_NAME_BYTES_MAX);
    }
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.at[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || c > 0x7f;

        if (!is_letter && (i == 0 || (c != '-' && (c < '0' || c > '9')))) {
            return fail(ERR_MALFORMED,
                        "the rule name `%.*s` must begin with a letter or _, followed by letters, "
                        "digits, _ and -",
                        BYTES_ARG(name));
        }
    }
    return OK;
}

static enum err print_rule(struct printer *p, const struct json_node *rule, const char *list)
{
    const char *const *modes = list == rule_lists[0] ? migration_modes : record_modes;
    const struct json_node *disabled = json_tree_get(rule, "disabled");
    struct bytes name, kind, mode, type, on_success, on_failure, unchecked;

    json_out_open(&p->out, NULL, '{');
    TRY(print_text(p, rule, "name", "", &name));
    TRY(print_text(p, rule, "doc", "", &unchecked));
    TRY(print_text(p, rule, "kind", "TRANSFORM", &kind));
    TRY(print_text(p, rule, "mode", "WRITEREAD", &mode));
    TRY(print_text(p, rule, "type", "", &type));
    TRY(print_set(p, NULL, rule, "tags"));
    TRY(print_map(p, NULL, rule, "params", false));
    TRY(print_text(p, rule, "expr", "", &unchecked));
    TRY(print_text(p, rule, "onSuccess", "", &on_success));
    TRY(print_text(p, rule, "onFailure", "", &on_failure));
    TRY(expect(disabled, JSON_KIND_BOOLEAN, "disabled"));
    json_out_bool_member(&p->out, "disabled", !is_missing(disabled) && disabled->is_true);
    json_out_close(&p->out, '}');

    TRY(check_rule_name(name));
    if (!text_is_one_of(kind, kinds)) {
        return fail(ERR_MALFORMED, "the `kind` of rule `%.*s` must be TRANSFORM or CONDITION",
                    BYTES_ARG(name));
    }
    if (!text_is_one_of(mode, modes)) {
        return fail(ERR_MALFORMED, "the `mode` of rule `%.*s` in %s must be %s, %s or %s",
                    BYTES_ARG(name), list, modes[0], modes[1], modes[2]);
    }
    if (type.len == 0) {
        return fail(ERR_MALFORMED, "rule `%.*s` has no `type`", BYTES_ARG(name));
    }
    if (!bytes_equal(mode, bytes_of(modes[2])) &&
        (bytes_find(on_success, ',') >= 0 || bytes_find(on_failure, ',') >= 0)) {
        return fail(ERR_MALFORMED, "rule `%.*s` has two actions, which needs the mode %s",
                    BYTES_ARG(name), modes[2]);
    }
    return OK;
}

/* Rule names are unique across the three lists of one rule set. */
static enum err check_distinct_rules(struct printer *p, const struct json_node *set)
{
    struct entries lists[COUNT_OF(rule_lists)], all = {0};
    int32_t total = 0;

    for (size_t i = 0; i < COUNT_OF(rule_lists); i++) {
        const struct json_node *layers[] = {NULL, json_tree_get(set, rule_lists[i])};

        TRY(collect(p, layers, RULE_LIST, rule_lists[i], &lists[i]));
        total += lists[i].count;
    }
    all.at = ARENA_ARRAY(p->arena, struct entry, total);
    if (all.at == NULL) {
        return ERR_NOMEM;
    }
    for (size_t i = 0; i < COUNT_OF(rule_lists); i++) {
        memcpy(all.at + all.count, lists[i].at, (size_t)lists[i].count * sizeof(*all.at));
        all.count += lists[i].count;
    }
    qsort(all.at, (size_t)all.count, sizeof(*all.at), by_name);
    for (int32_t i = 1; i < all.count; i++) {
        if (all.at[i].name.len > 0 && bytes_equal(all.at[i - 1].name, all.at[i].name)) {
            return fail(ERR_MALFORMED, "two rules have the name `%.*s`", BYTES_ARG(all.at[i].name));
        }
    }
    return OK;
}

static enum err print_rules(struct printer *p, const struct json_node *lower,
                            const struct json_node *upper)
{
    const struct json_node *enable_at = json_tree_get(upper, "enableAt");
    struct bytes environment;

    TRY(expect(upper, JSON_KIND_OBJECT, "ruleSet"));
    for (size_t i = 0; i < COUNT_OF(rule_lists); i++) {
        const char *list = rule_lists[i];
        const struct json_node *layers[] = {json_tree_get(lower, list), json_tree_get(upper, list)};
        struct entries rules;

        TRY(collect(p, layers, RULE_LIST, list, &rules));
        if (rules.count == 0) {
            continue;
        }
        keep_distinct(&rules);
        qsort(rules.at, (size_t)rules.count, sizeof(*rules.at), by_rank);
        json_out_open(&p->out, list, '[');
        for (int32_t k = 0; k < rules.count; k++) {
            TRY(print_rule(p, rules.at[k].value, list));
        }
        json_out_close(&p->out, ']');
    }
    TRY(print_text(p, is_missing(enable_at) ? lower : upper, "enableAt", "", &environment));
    if (environment.len > 0 && !text_is_one_of(environment, environments)) {
        return fail(ERR_MALFORMED, "`enableAt` must be ALL, CLIENT, GATEWAY, SERVER or NONE");
    }
    return OK;
}

static enum err print(struct arena *arena, enum data_contract_part part,
                      const struct json_node *lower, const struct json_node *upper,
                      struct bytes *out)
{
    struct buf text;
    struct printer p = {arena, json_out_jackson(&text)};

    buf_init(&text, DATA_CONTRACT_BYTES_MAX);
    json_out_open(&p.out, NULL, '{');

    enum err e = part == DATA_CONTRACT_METADATA ? print_metadata(&p, lower, upper)
                                                : print_rules(&p, lower, upper);

    json_out_close(&p.out, '}');
    *out = arena_copy(arena, buf_view(&text));
    buf_deinit(&text);
    if (e == OK && p.out.err == ERR_LIMIT) {
        return fail(ERR_LIMIT, "metadata and rule sets are limited to %d bytes each",
                    DATA_CONTRACT_BYTES_MAX);
    }
    arena->exhausted |= p.out.err == ERR_NOMEM;
    return arena->exhausted ? ERR_NOMEM : e;
}

/* Yields NULL for an empty text. */
static enum err parse(struct arena *arena, struct bytes text, const struct json_node **out)
{
    struct json_tree_options options = {
        .bytes_max = DATA_CONTRACT_BYTES_MAX, .depth_max = DEPTH_MAX, .borrows_text = true};

    *out = NULL;

    enum err e = text.len == 0 ? OK : json_tree_parse(arena, text, &options, out);

    arena->exhausted |= e == ERR_NOMEM;
    return e;
}

enum err data_contract_read(struct arena *arena, enum data_contract_part part,
                            const struct json_node *value, struct bytes *out)
{
    struct printer p = {.arena = arena};

    *out = BYTES_NULL;
    if (is_missing(value)) {
        return OK;
    }
    if (part == DATA_CONTRACT_RULES) {
        TRY(check_distinct_rules(&p, value));
    }
    return print(arena, part, NULL, value, out);
}

enum err data_contract_merge(struct arena *arena, enum data_contract_part part, struct bytes lower,
                             struct bytes upper, struct bytes *out)
{
    const struct json_node *a, *b;

    if (lower.len == 0 || upper.len == 0) {
        *out = lower.len == 0 ? upper : lower;
        return OK;
    }
    TRY(parse(arena, lower, &a));
    TRY(parse(arena, upper, &b));
    return print(arena, part, a, b, out);
}

/* The hash covers all values and the keys of maps, but not the names of fields. Only fields hold maps. */
static enum err add_to_hash(const struct json_node *n, int32_t depth, int32_t map_depth,
                            struct buf *out)
{
    if (n->kind == JSON_KIND_STRING) {
        return buf_add(out, n->text);
    }
    if (n->kind == JSON_KIND_BOOLEAN) {
        return n->is_true ? buf_add_u8(out, 1) : OK;
    }
    for (int32_t i = 0; i < n->count; i++) {
        bool is_object = n->kind == JSON_KIND_OBJECT;

        if (is_object && depth == map_depth) {
            TRY(buf_add(out, n->members[i].name));
        }
        TRY(add_to_hash(is_object ? &n->members[i].value : &n->items[i], depth + 1, map_depth,
                        out));
    }
    return OK;
}

enum err data_contract_add_to_hash(struct arena *arena, enum data_contract_part part,
                                   struct bytes text, struct buf *out)
{
    enum { PROPERTIES_DEPTH = 1, RULE_PARAMETERS_DEPTH = 3 };
    const struct json_node *value;

    TRY(parse(arena, text, &value));
    if (value == NULL) {
        return OK;
    }
    TRY(buf_add_u8(out, 1));
    return add_to_hash(
        value, 0, part == DATA_CONTRACT_METADATA ? PROPERTIES_DEPTH : RULE_PARAMETERS_DEPTH, out);
}

struct bytes data_contract_property(struct arena *arena, struct bytes metadata, struct bytes name)
{
    const struct json_node *value;

    if (parse(arena, metadata, &value) != OK) {
        return BYTES_NULL;
    }
    return json_tree_string(json_tree_find(json_tree_get(value, "properties"), name));
}

enum err data_contract_set_version(struct arena *arena, struct bytes metadata, int32_t version,
                                   struct bytes *out)
{
    struct bytes change =
        version == 0
            ? BYTES("{\"properties\":{\"" DATA_CONTRACT_VERSION "\":null}}")
            : arena_format(arena, "{\"properties\":{\"" DATA_CONTRACT_VERSION "\":%d}}", version);

    if (change.at == NULL) {
        return ERR_NOMEM;
    }
    return data_contract_merge(arena, DATA_CONTRACT_METADATA,
                               metadata.len > 0 ? metadata : BYTES("{}"), change, out);
}

bool data_contract_has_rule_type(struct arena *arena, struct bytes rules, struct bytes type)
{
    const struct json_node *set;

    if (parse(arena, rules, &set) != OK) {
        return false;
    }
    for (size_t i = 0; i < COUNT_OF(rule_lists); i++) {
        const struct json_node *list = json_tree_get(set, rule_lists[i]);

        for (int32_t k = 0; list != NULL && list->kind == JSON_KIND_ARRAY && k < list->count; k++) {
            if (bytes_equal(json_tree_string(json_tree_get(&list->items[k], "type")), type)) {
                return true;
            }
        }
    }
    return false;
}

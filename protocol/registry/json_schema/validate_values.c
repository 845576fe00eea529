/* protocol/registry/json_schema/validate_values.c: the keywords that look at one value and have no subschemas.
 *
 * Each check pays for its work in steps before it starts.
 */
#include "base/json/json_number.h"
#include "protocol/registry/json_schema/string_format.h"
#include "protocol/registry/json_schema/validator.h"

#include "base/mem.h"

static bool spend_on_text(struct validator *v, size_t bytes)
{
    return validator_spend(v, 1 + (int64_t)bytes / JSON_SCHEMA_STEP_BYTES);
}

/* Returns how many comparisons a binary search of `count` items needs. */
static int64_t probes(int32_t count)
{
    return 32 - __builtin_clz((uint32_t)count | 1);
}

static bool check_type(struct validator *v, const struct visit *at, const struct rule *rule)
{
    const struct json_node *value = at->value;

    if ((rule->types & 1U << value->kind) != 0) {
        return true;
    }
    if (value->kind != JSON_KIND_NUMBER || (rule->types & 1U << TYPE_INTEGER) == 0) {
        return validator_reject(v, at, rule, 0);
    }
    /* From draft 6 on, 1.0 is an integer. */
    return value->is_integer ||
           (at->schema->resource->draft > DRAFT_4 && spend_on_text(v, value->text.len) &&
            json_number_is_whole(value->text)) ||
           validator_reject(v, at, rule, 0);
}

/* A comparison stops at the end of the smaller value, except that it reads both numbers whole. */
static bool check_listed(struct validator *v, const struct visit *at, const struct rule *rule)
{
    int64_t weight = rule->heaviest;

    if (at->value->kind == JSON_KIND_NUMBER) {
        weight += json_schema_weight(at->value);
    } else if (at->value->count == 0) {
        weight = MIN(weight, json_schema_weight(at->value));
    }
    return validator_spend(v, weight * probes(rule->sorted_count)) &&
           (json_schema_lists(rule, at->value) || validator_reject(v, at, rule, 0));
}

static bool check_bound(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool is_lower = rule->keyword == KEYWORD_MINIMUM || rule->keyword == KEYWORD_EXCLUSIVE_MINIMUM;
    bool is_exclusive = rule->keyword >= KEYWORD_EXCLUSIVE_MINIMUM;
    const struct rule *limit = rule;

    if (rule->value->kind == JSON_KIND_BOOLEAN) { /* draft 4 */
        limit = json_schema_rule(at->schema, is_lower ? KEYWORD_MINIMUM : KEYWORD_MAXIMUM);
        if (limit == NULL || !rule->value->is_true) {
            return true;
        }
    }
    if (!spend_on_text(v, at->value->text.len + limit->value->text.len)) {
        return false;
    }
    int order = json_number_compare(at->value->text, limit->value->text);
    return (order == 0 ? !is_exclusive : (order > 0) == is_lower) ||
           validator_reject(v, at, rule, 0);
}

static bool check_multiple(struct validator *v, const struct visit *at, const struct rule *rule)
{
    return validator_spend(v, (int64_t)(at->value->text.len + rule->value->text.len)) &&
           (json_number_is_multiple(at->value->text, rule->value->text) ||
            validator_reject(v, at, rule, 0));
}

static bool check_size(struct validator *v, const struct visit *at, const struct rule *rule)
{
    bool is_lower = rule->keyword == KEYWORD_MIN_LENGTH || rule->keyword == KEYWORD_MIN_ITEMS ||
                    rule->keyword == KEYWORD_MIN_PROPERTIES;
    int64_t size = at->value->count;

    if (at->value->kind == JSON_KIND_STRING && spend_on_text(v, at->value->text.len)) {
        for (size_t i = 0; i < at->value->text.len; i++) {
            size += (at->value->text.at[i] & 0xc0) != 0x80;
        }
    }
    return (is_lower ? size >= rule->count : size <= rule->count) ||
           validator_reject(v, at, rule, size);
}

bool validator_search(struct validator *v, const struct schema_pattern *pattern, struct bytes text)
{
    bool found = false;

    if (v->err == OK) {
        v->err = schema_pattern_search(pattern, text, &v->search, &found);
    }
    return found;
}

static bool check_pattern(struct validator *v, const struct visit *at, const struct rule *rule)
{
    return validator_search(v, rule->patterns[0], at->value->text) ||
           validator_reject(v, at, rule, 0);
}

static bool check_format(struct validator *v, const struct visit *at, const struct rule *rule)
{
    return rule->format == NULL ||
           (validator_spend(v, (int64_t)at->value->text.len) &&
            (rule->format->matches(at->value->text) || validator_reject(v, at, rule, 0)));
}

static bool check_unique(struct validator *v, const struct visit *at, const struct rule *rule)
{
    int32_t count = at->value->count;
    bool is_unique = true;

    if (!rule->value->is_true || count < 2) {
        return true;
    }
    if (!validator_spend(v, json_schema_weight(at->value) * probes(count))) {
        return false;
    }
    const struct json_node **sorted = mem_zalloc((size_t)count, sizeof(const struct json_node *));
    if (sorted == NULL) {
        v->err = ERR_NOMEM;
        return false;
    }
    for (int32_t i = 0; i < count; i++) {
        sorted[i] = &at->value->items[i];
    }
    json_schema_sort(sorted, count);
    for (int32_t i = 1; i < count && is_unique; i++) {
        is_unique = !json_tree_equal(sorted[i - 1], sorted[i]);
    }
    mem_free(sorted);
    return is_unique || validator_reject(v, at, rule, 0);
}

bool validator_has_all(struct validator *v, const struct visit *at, const struct rule *rule,
                       const struct json_node *names)
{
    for (int32_t i = 0; i < names->count; i++) {
        struct bytes name = names->items[i].text;

        if (!spend_on_text(v, name.len) || json_tree_find(at->value, name) == NULL) {
            (void)validator_reject(v, at, rule, 0);
            v->mismatch.name = name;
            return false;
        }
    }
    return true;
}

static bool check_required(struct validator *v, const struct visit *at, const struct rule *rule)
{
    return validator_has_all(v, at, rule, rule->value);
}

rule_check *validator_value_check(enum keyword keyword)
{
    static rule_check *const checks[KEYWORD_COUNT] = {
        [KEYWORD_TYPE] = check_type,
        [KEYWORD_CONST] = check_listed,
        [KEYWORD_ENUM] = check_listed,
        [KEYWORD_MINIMUM] = check_bound,
        [KEYWORD_MAXIMUM] = check_bound,
        [KEYWORD_EXCLUSIVE_MINIMUM] = check_bound,
        [KEYWORD_EXCLUSIVE_MAXIMUM] = check_bound,
        [KEYWORD_MULTIPLE_OF] = check_multiple,
        [KEYWORD_MIN_LENGTH] = check_size,
        [KEYWORD_MAX_LENGTH] = check_size,
        [KEYWORD_PATTERN] = check_pattern,
        [KEYWORD_FORMAT] = check_format,
        [KEYWORD_MIN_ITEMS] = check_size,
        [KEYWORD_MAX_ITEMS] = check_size,
        [KEYWORD_UNIQUE_ITEMS] = check_unique,
        [KEYWORD_MIN_PROPERTIES] = check_size,
        [KEYWORD_MAX_PROPERTIES] = check_size,
        [KEYWORD_REQUIRED] = check_required,
    };

    return checks[keyword];
}

/* broker/sqs/forward/sns_filter_compile.c: validates a filter policy and turns it into conditions and tests.
 *
 * The error texts and the limits on keys and combinations are Amazon's. The other limits bound the work for one message.
 */
#include "broker/sqs/forward/sns_filter_internal.h"

#include "base/network.h"

enum {
    KEYS_MAX = 5,
    COMBINATIONS_MAX = 150,
    DEPTH_MAX = 32,
    PATH_BYTES_MAX = 1024,
    WILDCARDS_MAX = 3,
    NUMBER_MAX = 1000 * 1000 * 1000,
    BYTES_SHOWN = 40,
};

#define REFUSE(...)   fail(ERR_MALFORMED, "FilterPolicy: " __VA_ARGS__)
#define SHOWN(text)   BYTES_ARG(bytes_slice((text), 0, BYTES_SHOWN))
#define NO_MEMORY()   fail(ERR_NOMEM, "out of memory for a filter policy")
#define TOO_COMPLEX() REFUSE("Filter policy is too complex")

struct compiler {
    struct arena *arena;
    enum sns_filter_scope scope;
    int32_t test_count;
};

/* ---- tests ---- */

static enum err new_tests(struct compiler *c, int32_t count, struct sns_test **out)
{
    if (count == 0) {
        return REFUSE("Empty arrays are not allowed");
    }
    if (count > SNS_FILTER_TESTS_MAX - c->test_count) {
        return TOO_COMPLEX();
    }
    c->test_count += count;
    *out = ARENA_ARRAY(c->arena, struct sns_test, count);
    return *out == NULL ? NO_MEMORY() : OK;
}

static enum err read_number(const struct json_node *node, int64_t *out)
{
    double number = json_tree_to_double(node);

    if (number < -NUMBER_MAX || number > NUMBER_MAX) {
        return REFUSE("Numbers must be between -%d and %d", NUMBER_MAX, NUMBER_MAX);
    }
    *out = sns_millionths(number);
    return OK;
}

static enum err compile_literal(const struct json_node *node, struct sns_test *out)
{
    switch (node->kind) {
    case JSON_KIND_NULL:
        out->op = SNS_IS_NULL;
        return OK;
    case JSON_KIND_BOOLEAN:
        *out = (struct sns_test){.op = SNS_IS_BOOLEAN, .is_true = node->is_true};
        return OK;
    case JSON_KIND_STRING:
        *out = (struct sns_test){.op = SNS_EQUALS, .text = node->text};
        return OK;
    case JSON_KIND_NUMBER:
        TRY(read_number(node, &out->low));
        out->op = SNS_IN_RANGE;
        out->high = out->low;
        return OK;
    case JSON_KIND_ARRAY:
    case JSON_KIND_OBJECT:
        break;
    }
    return REFUSE("Match value must be String, number, true, false, or null");
}

/* Compiles an operator that takes a string. */
static enum err compile_pattern(struct bytes name, const struct json_node *operand,
                                struct sns_test *out)
{
    int stars = 0;

    if (bytes_equal(name, BYTES("prefix"))) {
        out->op = SNS_PREFIX;
    } else if (bytes_equal(name, BYTES("suffix"))) {
        out->op = SNS_SUFFIX;
    } else if (bytes_equal(name, BYTES("wildcard"))) {
        out->op = SNS_WILDCARD;
    } else if (bytes_equal(name, BYTES("equals-ignore-case"))) {
        out->op = SNS_EQUALS_IGNORING_CASE;
    } else {
        return REFUSE("Unrecognized match type %.*s", SHOWN(name));
    }
    if (operand->kind != JSON_KIND_STRING) {
        return REFUSE("%.*s match pattern must be a string", BYTES_ARG(name));
    }
    out->text = operand->text;
    for (size_t i = 0; i < out->text.len; i++) {
        stars += out->text.at[i] == '*';
    }
    if (out->op == SNS_WILDCARD && (stars > WILDCARDS_MAX || bytes_find(out->text, '\\') >= 0)) {
        return REFUSE("A wildcard pattern can have %d asterisks and no backslash", WILDCARDS_MAX);
    }
    return OK;
}

static enum err compile_anything_but(struct compiler *c, const struct json_node *operand,
                                     struct sns_test *out)
{
    struct bytes pattern = BYTES_NULL;
    struct sns_test *excluded = NULL;

    if (operand->kind == JSON_KIND_OBJECT) {
        if (operand->count != 1) {
            return REFUSE("Only one key allowed in match expression");
        }
        pattern = operand->members[0].name;
        operand = &operand->members[0].value;
    }
    const struct json_node *items = operand->kind == JSON_KIND_ARRAY ? operand->items : operand;
    int32_t count = operand->kind == JSON_KIND_ARRAY ? operand->count : 1;

    TRY(new_tests(c, count, &excluded));
    for (int32_t i = 0; i < count; i++) {
        if (pattern.at != NULL) {
            TRY(compile_pattern(pattern, &items[i], &excluded[i]));
        } else if (items[i].kind == JSON_KIND_STRING || items[i].kind == JSON_KIND_NUMBER) {
            TRY(compile_literal(&items[i], &excluded[i]));
        } else {
            return REFUSE("Value of anything-but must be an array or single string/number value.");
        }
    }
    *out = (struct sns_test){.op = SNS_ANYTHING_BUT, .excluded = excluded, .excluded_count = count};
    return OK;
}

/* Narrows the range by the comparison at position `at` of a numeric expression. */
static enum err compile_bound(const struct json_node *list, int32_t at, struct sns_test *out)
{
    struct bytes op = json_tree_string(&list->items[at]);
    bool is_lower = bytes_equal(op, BYTES(">")) || bytes_equal(op, BYTES(">="));
    bool is_upper = bytes_equal(op, BYTES("<")) || bytes_equal(op, BYTES("<="));
    int64_t bound = 0;

    if (op.at == NULL) {
        return REFUSE("Invalid member in numeric match: %s",
                      json_tree_kind_name(list->items[at].kind));
    }
    if (at > 0 && !is_upper) {
        return REFUSE("Bad numeric range operator: %.*s", SHOWN(op));
    }
    if (!is_lower && !is_upper && !bytes_equal(op, BYTES("="))) {
        return REFUSE("Unrecognized numeric range operator: %.*s", SHOWN(op));
    }
    if (at + 1 == list->count || list->items[at + 1].kind != JSON_KIND_NUMBER) {
        return REFUSE("Value of %.*s must be numeric", BYTES_ARG(op));
    }
    if (!is_lower && list->count > at + 2) {
        return REFUSE("Too many elements in numeric expression");
    }
    TRY(read_number(&list->items[at + 1], &bound));
    if (at > 0 && bound <= sns_millionths(json_tree_to_double(&list->items[1]))) {
        return REFUSE("Bottom must be less than top");
    }
    out->low = is_upper ? out->low : bound + bytes_equal(op, BYTES(">"));
    out->high = is_lower ? out->high : bound - bytes_equal(op, BYTES("<"));
    return OK;
}

static enum err compile_numeric(const struct json_node *list, struct sns_test *out)
{
    if (list->kind != JSON_KIND_ARRAY) {
        return REFUSE("Value of numeric must be an array.");
    }
    if (list->count == 0) {
        return REFUSE("Invalid member in numeric match: ]");
    }
    *out = (struct sns_test){.op = SNS_IN_RANGE, .low = INT64_MIN, .high = INT64_MAX};
    for (int32_t at = 0; at < list->count; at += 2) {
        TRY(compile_bound(list, at, out));
    }
    return OK;
}

static enum err compile_network(struct bytes cidr, struct sns_test *out)
{
    ptrdiff_t slash = cidr.len == 0 ? -1 : bytes_find(cidr, '/');
    int64_t bits = 0;

    if (slash < 0) {
        return REFUSE("Malformed CIDR, one '/' required");
    }
    struct bytes address = bytes_slice(cidr, 0, (size_t)slash);
    int bits_max = address_shared_bits(address, address);

    if (bits_max < 0) {
        return REFUSE("Nonstandard IP address: %.*s", SHOWN(address));
    }
    if (bytes_to_i64(bytes_slice(cidr, (size_t)slash + 1, cidr.len), &bits) != OK || bits < 0 ||
        bits > bits_max) {
        return REFUSE("Malformed CIDR, mask bits must be an integer from 0 to %d", bits_max);
    }
    *out = (struct sns_test){.op = SNS_IN_NETWORK, .text = address, .prefix_bits = (int)bits};
    return OK;
}

static enum err compile_test(struct compiler *c, const struct json_node *node, struct sns_test *out)
{
    if (node->kind != JSON_KIND_OBJECT) {
        return compile_literal(node, out);
    }
    if (node->count != 1) {
        return REFUSE("Only one key allowed in match expression");
    }
    struct bytes name = node->members[0].name;
    const struct json_node *operand = &node->members[0].value;

    if (bytes_equal(name, BYTES("anything-but"))) {
        return compile_anything_but(c, operand, out);
    }
    if (bytes_equal(name, BYTES("numeric"))) {
        return compile_numeric(operand, out);
    }
    if (bytes_equal(name, BYTES("cidr"))) {
        return compile_network(json_tree_string(operand), out);
    }
    if (!bytes_equal(name, BYTES("exists"))) {
        return compile_pattern(name, operand, out);
    }
    if (operand->kind != JSON_KIND_BOOLEAN) {
        return REFUSE("exists match pattern must be either true or false.");
    }
    *out = (struct sns_test){.op = SNS_EXISTS, .is_true = operand->is_true};
    return OK;
}

/* ---- conditions ---- */

/* Where in the policy an object is. */
struct place {
    struct bytes path; /* null at the top */
    int depth;         /* from 1 */
};

static enum err compile_object(struct compiler *c, const struct json_node *object, struct place at,
                               struct sns_condition *out, int64_t *combinations);

/* As at Amazon, "$or" is an ordinary key unless it has at least two alternatives. */
static bool is_choice(const struct json_member *m)
{
    return bytes_equal(m->name, BYTES("$or")) && m->value.kind == JSON_KIND_ARRAY &&
           m->value.count > 1 && m->value.items[0].kind == JSON_KIND_OBJECT;
}

static enum err compile_choice(struct compiler *c, const struct json_node *list, struct place at,
                               struct sns_condition *out, int64_t *combinations)
{
    struct sns_condition *parts = ARENA_ARRAY(c->arena, struct sns_condition, list->count);

    if (parts == NULL) {
        return NO_MEMORY();
    }
    *combinations = 0;
    for (int32_t i = 0; i < list->count; i++) {
        int64_t more = 0;

        if (list->items[i].kind != JSON_KIND_OBJECT || list->items[i].count == 0) {
            return REFUSE("Each alternative of $or must be an object that is not empty");
        }
        TRY(compile_object(c, &list->items[i], at, &parts[i], &more));
        *combinations += more;
    }
    *out = (struct sns_condition){.kind = SNS_ANY_OF, .parts = parts, .count = list->count};
    return OK;
}

static enum err compile_member(struct compiler *c, const struct json_member *m, struct place at,
                               struct sns_condition *out, int64_t *combinations)
{
    struct sns_test *tests = NULL;

    if (is_choice(m)) {
        return compile_choice(c, &m->value, at, out, combinations);
    }
    if (m->name.len == 0 || bytes_find(m->name, 0) >= 0 ||
        at.path.len + m->name.len > PATH_BYTES_MAX) {
        return REFUSE("A key must have 1 to %d characters, with its parents", PATH_BYTES_MAX);
    }
    struct bytes path = at.path.at == NULL ? m->name
                                           : arena_format(c->arena, "%.*s.%.*s", BYTES_ARG(at.path),
                                                          BYTES_ARG(m->name));

    if (path.at == NULL) {
        return NO_MEMORY();
    }
    if (m->value.kind == JSON_KIND_OBJECT && c->scope == SNS_FILTER_ATTRIBUTES) {
        return fail(ERR_MALFORMED,
                    "Filter policy scope MessageAttributes does not support nested filter policy");
    }
    if (m->value.kind == JSON_KIND_OBJECT) {
        return m->value.count == 0
                   ? REFUSE("Empty objects are not allowed")
                   : compile_object(c, &m->value, (struct place){path, at.depth + 1}, out,
                                    combinations);
    }
    if (m->value.kind != JSON_KIND_ARRAY) {
        return REFUSE("\"%.*s\" must be an object or an array", SHOWN(m->name));
    }
    TRY(new_tests(c, m->value.count, &tests));
    for (int32_t i = 0; i < m->value.count; i++) {
        TRY(compile_test(c, &m->value.items[i], &tests[i]));
    }
    *out = (struct sns_condition){
        .kind = SNS_KEY, .path = path, .tests = tests, .count = m->value.count};
    *combinations = (int64_t)m->value.count * at.depth;
    return OK;
}

static enum err compile_object(struct compiler *c, const struct json_node *object, struct place at,
                               struct sns_condition *out, int64_t *combinations)
{
    struct sns_condition *parts = ARENA_ARRAY(c->arena, struct sns_condition, object->count);

    if (parts == NULL) {
        return NO_MEMORY();
    }
    *combinations = 1;
    for (int32_t i = 0; i < object->count; i++) {
        int64_t factor = 0;

        TRY(compile_member(c, &object->members[i], at, &parts[i], &factor));
        *combinations *= factor;
        if (*combinations > COMBINATIONS_MAX) {
            return TOO_COMPLEX();
        }
    }
    *out = (struct sns_condition){.kind = SNS_ALL_OF, .parts = parts, .count = object->count};
    return OK;
}

enum err sns_filter_compile(struct arena *arena, struct bytes text, enum sns_filter_scope scope,
                            const struct sns_filter **out)
{
    const struct json_tree_options options = {.bytes_max = SNS_FILTER_BYTES_MAX,
                                              .depth_max = DEPTH_MAX};
    struct compiler c = {.arena = arena, .scope = scope};
    struct sns_filter *filter = ARENA_NEW(arena, struct sns_filter);
    const struct json_node *policy = NULL;
    int64_t combinations = 0;
    enum err e = json_tree_parse(arena, text, &options, &policy);

    if (filter == NULL || e == ERR_NOMEM) {
        return NO_MEMORY();
    }
    if (e != OK) {
        return e == ERR_LIMIT ? REFUSE("The policy can have at most %d bytes and %d levels",
                                       SNS_FILTER_BYTES_MAX, DEPTH_MAX)
                              : REFUSE("failed to parse JSON.");
    }
    if (policy->kind != JSON_KIND_OBJECT) {
        return REFUSE("Filter is not an object");
    }
    if (policy->count > KEYS_MAX) {
        return REFUSE("Filter policy can not have more than %d keys", KEYS_MAX);
    }
    TRY(compile_object(&c, policy, (struct place){.depth = 1}, &filter->root, &combinations));
    filter->scope = scope;
    *out = filter;
    return OK;
}

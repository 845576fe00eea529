/* broker/sqs/forward/sns_filter_match.c: applies a compiled filter policy to a message.
 *
 * Attributes are converted to a JSON object, so both scopes use the same code. A key's path selects the scalars of a document. Arrays
 * on the way are searched item by item, and the path "a.b" selects both {"a": {"b": 1}} and {"a.b": 1}, as at Amazon.
 */
#include "broker/sqs/forward/sns_filter_internal.h"

#include "base/network.h"

#include <stdlib.h>

enum {
    DOCUMENT_DEPTH_MAX = 100,
    NUMBER_BYTES_MAX = 200,
    ESCAPE_BYTES = 6,
    /* A step is one visit of a value or one test, and takes a few nanoseconds. */
    STEPS_MAX = 4 * 1000 * 1000,
    NETWORK_STEPS = 30,
    BYTES_PER_STEP = 8,
    NUMBER_WORK = 8, /* for a conversion; each step is a unit of work too */
};

/* One call. After a pause it takes the results of earlier keys from `progress`, and skips the scalars that have failed already. */
struct run {
    struct sns_progress *progress;
    int64_t steps;
    int64_t work, pause_at; /* it pauses when `steps` reaches pause_at */
    int32_t key, scalar;    /* how many keys, and scalars of this key, are finished */
    bool is_resuming, is_paused;
};

/* An asterisk stands for any text. Taking the first occurrence of each part between asterisks never loses a match. */
static bool matches_wildcard(struct bytes text, struct bytes pattern)
{
    ptrdiff_t star = bytes_find(pattern, '*');

    if (star < 0) {
        return bytes_equal(text, pattern);
    }
    if (!bytes_starts_with(text, bytes_slice(pattern, 0, (size_t)star))) {
        return false;
    }
    text = bytes_slice(text, (size_t)star, text.len);
    pattern = bytes_slice(pattern, (size_t)star + 1, pattern.len);
    while ((star = bytes_find(pattern, '*')) >= 0) {
        const uint8_t *found = memmem(text.at, text.len, pattern.at, (size_t)star);

        if (found == NULL) {
            return false;
        }
        text = bytes_slice(text, (size_t)(found - text.at) + (size_t)star, text.len);
        pattern = bytes_slice(pattern, (size_t)star + 1, pattern.len);
    }
    return bytes_ends_with(text, pattern);
}

/* A value of the message. A number is converted once for all tests. */
struct scalar {
    const struct json_node *node;
    int64_t millionths;
};

static int64_t steps_of(const struct sns_test *t, const struct json_node *node)
{
    const size_t len = node->kind == JSON_KIND_STRING ? node->text.len : 0;
    const size_t compared = t->op == SNS_WILDCARD ? len : MIN(len, t->text.len);

    return t->op == SNS_IN_NETWORK ? NETWORK_STEPS : 1 + (int64_t)(compared / BYTES_PER_STEP);
}

static bool passes(const struct sns_test *t, const struct scalar *value, int64_t *steps)
{
    const struct json_node *node = value->node;
    bool is_string = node->kind == JSON_KIND_STRING;

    *steps += steps_of(t, node);
    switch (t->op) {
    case SNS_IS_NULL:
        return node->kind == JSON_KIND_NULL;
    case SNS_IS_BOOLEAN:
        return node->kind == JSON_KIND_BOOLEAN && node->is_true == t->is_true;
    case SNS_EQUALS:
        return is_string && bytes_equal(node->text, t->text);
    case SNS_EQUALS_IGNORING_CASE:
        return is_string && bytes_equal_ignoring_case(node->text, t->text);
    case SNS_PREFIX:
        return is_string && bytes_starts_with(node->text, t->text);
    case SNS_SUFFIX:
        return is_string && bytes_ends_with(node->text, t->text);
    case SNS_WILDCARD:
        return is_string && matches_wildcard(node->text, t->text);
    case SNS_IN_RANGE:
        return node->kind == JSON_KIND_NUMBER && value->millionths >= t->low &&
               value->millionths <= t->high;
    case SNS_IN_NETWORK:
        return is_string && address_shared_bits(node->text, t->text) >= t->prefix_bits;
    case SNS_EXISTS:
        return t->is_true && node->kind != JSON_KIND_NULL && (!is_string || node->text.len > 0);
    case SNS_ANYTHING_BUT:
        break; /* passes_any() takes it apart */
    }
    UNREACHABLE();
}

static bool pauses(struct run *r, int32_t test, int32_t excluded)
{
    if (r->steps < r->pause_at) {
        return false;
    }
    r->progress->steps = r->steps;
    r->progress->key = r->key;
    r->progress->scalar = r->scalar;
    r->progress->test = test;
    r->progress->excluded = excluded;
    r->is_paused = true;
    return true;
}

/* Returns true if the scalar passes one of the key's tests, or at a pause. */
static bool passes_any(const struct sns_condition *key, const struct json_node *node, struct run *r)
{
    struct scalar value = {node, 0};
    int32_t i = 0, k = 0;

    if (node->kind == JSON_KIND_NUMBER) {
        value.millionths = sns_millionths(json_tree_to_double(node));
        r->pause_at -= NUMBER_WORK + (int64_t)(node->text.len / BYTES_PER_STEP);
    }
    if (r->is_resuming) {
        r->is_resuming = false;
        r->steps = r->progress->steps;
        r->pause_at = r->steps + r->work;
        i = r->progress->test;
        k = r->progress->excluded;
    }
    for (; i < key->count; i++, k = 0) {
        const struct sns_test *t = &key->tests[i];
        bool is_excluded = false;

        for (; t->op == SNS_ANYTHING_BUT && k < t->excluded_count && !is_excluded; k++) {
            if (pauses(r, i, k)) {
                return true;
            }
            r->steps += k == 0 ? steps_of(t, node) : 0;
            is_excluded = passes(&t->excluded[k], &value, &r->steps);
        }
        if (t->op == SNS_ANYTHING_BUT ? !is_excluded
                                      : pauses(r, i, 0) || passes(t, &value, &r->steps)) {
            return true;
        }
    }
    return false;
}

/* Returns true if a scalar at `path` below `node` passes one of the key's tests, at a pause, or after STEPS_MAX steps. Sets *exists if
 * there is such a scalar. */
static bool search(const struct sns_condition *key, const struct json_node *node, struct bytes path,
                   bool *exists, struct run *r)
{
    bool found = false;

    r->steps += node->kind == JSON_KIND_OBJECT ? node->count + 1 : 1;
    if (r->steps > STEPS_MAX) {
        return true;
    }
    if (node->kind == JSON_KIND_ARRAY) {
        for (int32_t i = 0; i < node->count && !found; i++) {
            found = search(key, &node->items[i], path, exists, r);
        }
    } else if (node->kind == JSON_KIND_OBJECT) {
        for (int32_t i = 0; i < node->count && path.len > 0 && !found; i++) {
            const struct json_member *m = &node->members[i];

            found = bytes_starts_with(path, m->name) &&
                    (path.len == m->name.len || path.at[m->name.len] == '.') &&
                    search(key, &m->value, bytes_slice(path, m->name.len + 1, path.len), exists, r);
        }
    } else if (path.len == 0) {
        *exists = true;
        found = (!r->is_resuming || r->scalar == r->progress->scalar) && passes_any(key, node, r);
        r->scalar++;
    }
    return found;
}

/* The result means nothing after a pause. */
static bool holds(const struct sns_condition *c, const struct json_node *document, struct run *r)
{
    if (c->kind != SNS_KEY) {
        for (int32_t i = 0; i < c->count && !r->is_paused; i++) {
            if (holds(&c->parts[i], document, r) == (c->kind == SNS_ANY_OF)) {
                return c->kind == SNS_ANY_OF;
            }
        }
        return c->kind == SNS_ALL_OF;
    }
    ASSERT(r->key < SNS_FILTER_TESTS_MAX); /* every key has a test */
    uint8_t *held = &r->progress->held[r->key / 8];
    const uint8_t bit = (uint8_t)(1U << (r->key % 8));

    if (r->key < r->progress->key) {
        r->key++;
        return (*held & bit) != 0;
    }
    bool exists = false;
    bool found = search(c, document, c->path, &exists, r);

    for (int32_t i = 0; i < c->count && !exists && !found; i++) {
        found = c->tests[i].op == SNS_EXISTS && !c->tests[i].is_true;
    }
    if (found && !r->is_paused) {
        *held |= bit;
    }
    r->key++;
    r->scalar = 0;
    return found;
}

/* Does the text have the escape of a surrogate at `at`, with one of these second digits? */
static bool has_surrogate(struct bytes text, size_t at, struct bytes digits)
{
    return at + ESCAPE_BYTES <= text.len &&
           (memcmp(text.at + at, "\\ud", 3) == 0 || memcmp(text.at + at, "\\uD", 3) == 0) &&
           bytes_find(digits, text.at[at + 3]) >= 0;
}

/* JSON allows half of a surrogate pair, as left by a truncated string, but the tree does not. Replaces each by U+FFFD. */
static struct bytes without_half_pairs(struct arena *arena, struct bytes text)
{
    const struct bytes high = BYTES("89abAB"), low = BYTES("cdefCDEF"),
                       replacement = BYTES("\\ufffd");
    uint8_t *copy = NULL;

    for (size_t i = 0; i < text.len; i += text.at[i] == '\\' ? 2 : 1) {
        if (has_surrogate(text, i, high) && has_surrogate(text, i + ESCAPE_BYTES, low)) {
            i += ESCAPE_BYTES;
        } else if (has_surrogate(text, i, high) || has_surrogate(text, i, low)) {
            if (copy == NULL && (copy = arena_alloc(arena, text.len)) != NULL) {
                memcpy(copy, text.at, text.len);
            }
            if (copy != NULL) {
                memcpy(copy + i, replacement.at, replacement.len);
            }
        }
    }
    return copy == NULL ? BYTES_NULL : (struct bytes){copy, text.len};
}

/* Leaves *out unchanged if the text is not JSON. */
static enum err parse(struct arena *arena, struct bytes text, struct json_node *out)
{
    const struct json_tree_options options = {
        .bytes_max = SIZE_MAX, .depth_max = DOCUMENT_DEPTH_MAX, .borrows_text = true};
    const struct json_node *node = NULL;
    enum err e = json_tree_parse(arena, text, &options, &node);

    if (e == ERR_MALFORMED && (text = without_half_pairs(arena, text)).at != NULL) {
        e = json_tree_parse(arena, text, &options, &node);
    }
    if (e == OK) {
        *out = *node;
    }
    return e == ERR_NOMEM ? e : OK;
}

/* A Number attribute can be written in ways that JSON forbids, such as +1, 007 or .5. */
static enum err parse_number(struct arena *arena, struct bytes text, struct json_node *out)
{
    char copy[NUMBER_BYTES_MAX];
    char *end = NULL;

    if (bytes_to_cstr(text, copy, sizeof(copy)) != OK) {
        return OK;
    }
    double number = strtod(copy, &end);

    return end == copy || *end != '\0' ? OK
                                       : parse(arena, arena_format(arena, "%.17g", number), out);
}

static enum err read_attributes(struct arena *arena, const struct sqs_message *message,
                                struct json_node *out)
{
    struct json_member *members = ARENA_ARRAY(arena, struct json_member, message->attribute_count);

    *out = (struct json_node){.kind = JSON_KIND_OBJECT, .members = members};
    for (int32_t i = 0; i < message->attribute_count && members != NULL; i++) {
        const struct sqs_attribute *a = &message->attributes[i];

        if (bytes_starts_with(a->type, BYTES("Binary"))) {
            continue;
        }
        struct json_member *m = &members[out->count++];

        *m = (struct json_member){.name = a->name,
                                  .value = {.kind = JSON_KIND_STRING, .text = a->value}};
        if (bytes_starts_with(a->type, BYTES("Number"))) {
            TRY(parse_number(arena, a->value, &m->value));
        } else if (bytes_equal(a->type, BYTES("String.Array"))) {
            TRY(parse(arena, a->value, &m->value));
        }
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a message's attributes") : OK;
}

static enum err parse_scope(struct sns_document *d, enum sns_filter_scope scope)
{
    struct json_node *root = ARENA_NEW(d->arena, struct json_node);

    if (root != NULL) {
        TRY(scope == SNS_FILTER_BODY ? parse(d->arena, d->message->body, root)
                                     : read_attributes(d->arena, d->message, root));
    }
    if (d->arena->exhausted) {
        return fail(ERR_NOMEM, "out of memory for filtering a message");
    }
    d->scopes[scope] = root;
    return OK;
}

enum err sns_filter_apply(const struct sns_filter *filter, struct sns_document *document,
                          enum sns_verdict *out)
{
    return sns_filter_continue(filter, document, &(struct sns_progress){0}, INT64_MAX, out);
}

enum err sns_filter_continue(const struct sns_filter *filter, struct sns_document *document,
                             struct sns_progress *progress, int64_t work, enum sns_verdict *out)
{
    struct run r = {
        .progress = progress, .work = work, .pause_at = work, .is_resuming = progress->steps > 0};

    *out = SNS_MATCH;
    if (filter->root.count == 0) {
        return OK;
    }
    TRY(document->scopes[filter->scope] == NULL ? parse_scope(document, filter->scope) : OK);
    const struct json_node *root = document->scopes[filter->scope];

    if (root == NULL || root->kind != JSON_KIND_OBJECT) {
        *out = SNS_UNPARSED;
    } else if (!holds(&filter->root, root, &r)) {
        *out = SNS_NO_MATCH;
    } else if (r.steps > STEPS_MAX) {
        *out = SNS_UNDECIDED;
    }
    return r.is_paused ? ERR_AGAIN : OK;
}

/* base/json/json_tree.c: looks up, compares and prints values.
 *
 * Members are found by binary search, which needs no random seed and has no bad case that a client could choose.
 */
#include "base/json/json_tree.h"

#include "base/json/json_number.h"
#include "base/json/json_text.h"
#include "base/sort.h"

/* In UTF-16, U+E000 to U+FFFF sort after the characters that need a surrogate pair. */
static int utf16_rank(uint8_t c)
{
    return c == 0xee || c == 0xef ? c + UINT8_MAX : c;
}

int json_tree_compare_names(struct bytes a, struct bytes b)
{
    for (size_t i = 0; i < MIN(a.len, b.len); i++) {
        if (a.at[i] != b.at[i]) {
            return utf16_rank(a.at[i]) - utf16_rank(b.at[i]);
        }
    }
    return COMPARE(a.len, b.len);
}

const struct json_node *json_tree_find(const struct json_node *object, struct bytes name)
{
    int32_t low = 0, high = object != NULL && object->kind == JSON_KIND_OBJECT ? object->count : 0;

    while (low < high) {
        int32_t middle = low + (high - low) / 2;
        int order = json_tree_compare_names(name, object->sorted[middle]->name);

        if (order == 0) {
            return &object->sorted[middle]->value;
        }
        low = order > 0 ? middle + 1 : low;
        high = order < 0 ? middle : high;
    }
    return NULL;
}

const struct json_node *json_tree_get(const struct json_node *object, const char *name)
{
    return json_tree_find(object, bytes_of(name));
}

struct bytes json_tree_string(const struct json_node *node)
{
    return node != NULL && node->kind == JSON_KIND_STRING ? node->text : BYTES_NULL;
}

const char *json_tree_kind_name(enum json_kind kind)
{
    static const char *const names[] = {
        [JSON_KIND_NULL] = "null",       [JSON_KIND_BOOLEAN] = "a boolean",
        [JSON_KIND_NUMBER] = "a number", [JSON_KIND_STRING] = "a string",
        [JSON_KIND_ARRAY] = "an array",  [JSON_KIND_OBJECT] = "an object"};

    return names[kind];
}

bool json_tree_to_i64(const struct json_node *node, int64_t *out)
{
    uint64_t magnitude;
    bool is_negative;

    if (node->kind != JSON_KIND_NUMBER ||
        !json_number_to_magnitude(node->text, &magnitude, &is_negative) ||
        magnitude > (uint64_t)INT64_MAX + is_negative) {
        return false;
    }
    *out = is_negative ? -(int64_t)(magnitude - 1) - 1 : (int64_t)magnitude;
    return true;
}

bool json_tree_to_u64(const struct json_node *node, uint64_t *out)
{
    bool is_negative;

    return node->kind == JSON_KIND_NUMBER &&
           json_number_to_magnitude(node->text, out, &is_negative) && !is_negative;
}

double json_tree_to_double(const struct json_node *number)
{
    ASSERT(number->kind == JSON_KIND_NUMBER);
    return json_number_to_double(number->text);
}

static int compare_members(const struct json_member *a, const struct json_member *b)
{
    int order = json_tree_compare_names(a->name, b->name);

    return order != 0 ? order : json_tree_compare(&a->value, &b->value);
}

int json_tree_compare(const struct json_node *a, const struct json_node *b)
{
    int order = a->kind != b->kind ? (int)a->kind - (int)b->kind : a->count - b->count;

    if (order != 0) {
        return order;
    }
    if (a->kind == JSON_KIND_NUMBER) {
        return json_number_compare(a->text, b->text);
    }
    if (a->kind == JSON_KIND_STRING) {
        return json_tree_compare_names(a->text, b->text);
    }
    for (int32_t i = 0; i < a->count && order == 0; i++) {
        order = a->kind == JSON_KIND_ARRAY ? json_tree_compare(&a->items[i], &b->items[i])
                                           : compare_members(a->sorted[i], b->sorted[i]);
    }
    return order != 0 ? order : a->is_true - b->is_true;
}

bool json_tree_equal(const struct json_node *a, const struct json_node *b)
{
    return json_tree_compare(a, b) == 0;
}

static enum err print_number(const struct json_node *n, enum json_number_style style,
                             struct buf *out)
{
    if (style == JSON_NUMBERS_AS_WRITTEN) {
        return buf_add(out, n->text);
    }
    return n->is_integer || style == JSON_NUMBERS_JAVA_DECIMAL
               ? json_number_add_java_decimal(out, n->text)
               : json_number_add_java_double(out, n->text);
}

static enum err begin_line(struct json_tree_style style, int depth, struct buf *out)
{
    return style.indents ? buf_add_format(out, "\n%*s", 2 * depth, "") : OK;
}

static enum err print(const struct json_node *n, struct json_tree_style style, int depth,
                      struct buf *out);

static enum err print_container(const struct json_node *n, struct json_tree_style style, int depth,
                                struct buf *out)
{
    bool is_object = n->kind == JSON_KIND_OBJECT;

    TRY(buf_add_u8(out, is_object ? '{' : '['));
    for (int32_t i = 0; i < n->count; i++) {
        TRY(i > 0 ? buf_add_u8(out, ',') : OK);
        TRY(begin_line(style, depth + 1, out));
        if (is_object) {
            const struct json_member *m = style.sorts_names ? n->sorted[i] : &n->members[i];

            TRY(json_text_add_styled(out, m->name, JSON_TEXT_JACKSON));
            TRY(buf_add(out, style.indents ? BYTES(": ") : BYTES(":")));
            TRY(print(&m->value, style, depth + 1, out));
        } else {
            TRY(print(&n->items[i], style, depth + 1, out));
        }
    }
    TRY(n->count > 0 ? begin_line(style, depth, out) : OK);
    return buf_add_u8(out, is_object ? '}' : ']');
}

static enum err print(const struct json_node *n, struct json_tree_style style, int depth,
                      struct buf *out)
{
    switch (n->kind) {
    case JSON_KIND_NULL:
        return buf_add(out, BYTES("null"));
    case JSON_KIND_BOOLEAN:
        return buf_add(out, n->is_true ? BYTES("true") : BYTES("false"));
    case JSON_KIND_NUMBER:
        return print_number(n, style.numbers, out);
    case JSON_KIND_STRING:
        return json_text_add_styled(out, n->text, JSON_TEXT_JACKSON);
    case JSON_KIND_ARRAY:
    case JSON_KIND_OBJECT:
        return print_container(n, style, depth, out);
    }
    UNREACHABLE();
}

enum err json_tree_print(const struct json_node *node, struct json_tree_style style,
                         struct buf *out)
{
    return print(node, style, 0, out);
}

/* protocol/registry/json_schema/mismatch.c: puts a mismatch into words.
 *
 * Validation keeps no path. It is found here by searching the payload for the value's address.
 */
#include "protocol/registry/json_schema/mismatch.h"

#include <stdio.h>

enum { PATH_BYTES = 100, CAUSE_BYTES = 150 };

/* A value's path, built from its end. A path that is too long loses its beginning. */
struct path {
    char text[PATH_BYTES];
    size_t start;
    bool is_cut;
};

static void prepend(struct path *p, struct bytes text)
{
    p->is_cut = p->is_cut || text.len + 1 > p->start;
    if (!p->is_cut) {
        p->start -= text.len + 1;
        p->text[p->start] = '/';
        memcpy(p->text + p->start + 1, text.at, text.len);
    }
}

static bool find_path(const struct json_node *from, const struct json_node *value, struct path *p)
{
    bool is_array = from->kind == JSON_KIND_ARRAY;

    for (int32_t i = 0; from != value && i < from->count; i++) {
        if (find_path(is_array ? &from->items[i] : &from->members[i].value, value, p)) {
            char index[sizeof("-2147483648")];

            (void)snprintf(index, sizeof(index), "%d", i);
            prepend(p, is_array ? bytes_of(index) : json_schema_excerpt(from->members[i].name));
            return true;
        }
    }
    return from == value;
}

static void describe_type(const struct mismatch *m, char *cause)
{
    const char *separator = "must be of type ";
    size_t len = 0;

    for (int type = TYPE_COUNT - 1; type >= 0; type--) {
        if ((m->rule->types & 1U << type) != 0) {
            len += (size_t)snprintf(cause + len, CAUSE_BYTES - len, "%s%s", separator,
                                    json_schema_type_name(type));
            separator = " or ";
        }
    }
    (void)snprintf(cause + len, CAUSE_BYTES - len, "%s is %s",
                   len > 0 ? ", but" : "is allowed no type, and",
                   json_tree_kind_name(m->value->kind));
}

/* Each phrase is followed by the keyword's value, if that is a number or a string. */
static const char *const phrases[KEYWORD_COUNT] = {
    [KEYWORD_CONST] = "must equal the schema's constant",
    [KEYWORD_ENUM] = "is not one of the values of `enum`",
    [KEYWORD_MINIMUM] = "must be at least",
    [KEYWORD_MAXIMUM] = "must be at most",
    [KEYWORD_EXCLUSIVE_MINIMUM] = "must be greater than",
    [KEYWORD_EXCLUSIVE_MAXIMUM] = "must be less than",
    [KEYWORD_MULTIPLE_OF] = "must be a multiple of",
    [KEYWORD_PATTERN] = "does not match the pattern",
    [KEYWORD_FORMAT] = "does not have the format",
    [KEYWORD_UNIQUE_ITEMS] = "has two equal items",
    [KEYWORD_CONTAINS] = "has no item that matches `contains`",
    [KEYWORD_ANY_OF] = "matches none of the alternatives of `anyOf`",
    [KEYWORD_ONE_OF] = "matches none of the alternatives of `oneOf`",
    [KEYWORD_NOT] = "matches the schema in `not`",
};

static void describe(const struct mismatch *m, char *cause)
{
    const struct rule *rule = m->rule;
    const struct keyword_info *info = json_schema_keyword(rule->keyword);
    struct bytes name = json_schema_excerpt(m->name);

    if (rule->keyword == KEYWORD_TYPE) {
        describe_type(m, cause);
    } else if (info->operand == OPERAND_COUNT) {
        (void)snprintf(cause, CAUSE_BYTES,
                       "violates `%s`: the limit is %" PRId64 ", and it has %" PRId64, info->name,
                       rule->count, m->found);
    } else if (rule->keyword == KEYWORD_PROPERTY_NAMES) {
        (void)snprintf(cause, CAUSE_BYTES, "has the property `%.*s`, which `propertyNames` forbids",
                       BYTES_ARG(name));
    } else if (name.at != NULL) {
        (void)snprintf(cause, CAUSE_BYTES, "lacks the property `%.*s`, which is listed in `%s`",
                       BYTES_ARG(name), info->name);
    } else if (rule->keyword == KEYWORD_ONE_OF && m->found > 1) {
        (void)snprintf(cause, CAUSE_BYTES, "matches more than one alternative of `oneOf`");
    } else if (rule->value->kind == JSON_KIND_BOOLEAN && info->operand == OPERAND_NUMBER) {
        (void)snprintf(cause, CAUSE_BYTES, "equals a limit that `%s` excludes", info->name);
    } else if (rule->value->kind == JSON_KIND_NUMBER || rule->value->kind == JSON_KIND_STRING) {
        (void)snprintf(cause, CAUSE_BYTES, "%s `%.*s`", phrases[rule->keyword],
                       BYTES_ARG(json_schema_excerpt(rule->value->text)));
    } else {
        (void)snprintf(cause, CAUSE_BYTES, "%s", phrases[rule->keyword]);
    }
}

enum err json_schema_explain(const struct mismatch *m, const struct json_node *root)
{
    char cause[CAUSE_BYTES] = "is not allowed by the schema";
    struct path p = {.start = PATH_BYTES};

    if (m->rule != NULL) {
        describe(m, cause);
    }
    if (m->value == root) {
        return fail(ERR_MALFORMED, "the value %s", cause);
    }
    bool found = find_path(root, m->value, &p);
    ASSERT(found);
    return fail(ERR_MALFORMED, "`%s%.*s` %s", p.is_cut ? "..." : "", (int)(PATH_BYTES - p.start),
                p.text + p.start, cause);
}

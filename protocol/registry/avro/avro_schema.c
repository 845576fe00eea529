/* protocol/registry/avro/avro_schema.c: Avro's keywords, and queries about one type.
 *
 * The parser, the printer and the JSON converters share them.
 */
#include "protocol/registry/avro/avro_schema.h"
#include "base/text.h"

struct bytes avro_kind_name(enum avro_kind kind)
{
    static const char *const names[] = {"null",   "boolean", "int",    "long",  "float",
                                        "double", "bytes",   "string", "array", "map",
                                        "union",  "record",  "enum",   "fixed"};

    return bytes_of(names[kind]);
}

bool avro_kind_of(struct bytes name, enum avro_kind *out)
{
    for (enum avro_kind kind = AVRO_NULL; kind <= AVRO_FIXED; kind++) {
        if (bytes_equal(name, avro_kind_name(kind))) {
            *out = kind;
            return true;
        }
    }
    return false;
}

struct bytes avro_order_name(enum avro_order order)
{
    static const char *const names[] = {"ascending", "descending", "ignore"};

    return bytes_of(names[order]);
}

bool avro_is_property(const struct avro_type *t, struct bytes name)
{
    static const char *const of_both[] = {"type", "name", "doc", "aliases", NULL};
    static const char *const of_fields[] = {"default", "order", NULL};
    static const char *const of_types[] = {"namespace", "fields", "symbols", "items",
                                           "values",    "size",   NULL};

    if (t != NULL && t->kind == AVRO_ENUM && bytes_equal(name, BYTES("default"))) {
        return false;
    }
    return !text_is_one_of(name, of_both) &&
           !text_is_one_of(name, t == NULL ? of_fields : of_types);
}

enum json_kind avro_json_kind(const struct avro_type *t)
{
    static const enum json_kind kinds[] = {
        [AVRO_NULL] = JSON_KIND_NULL,     [AVRO_BOOLEAN] = JSON_KIND_BOOLEAN,
        [AVRO_INT] = JSON_KIND_NUMBER,    [AVRO_LONG] = JSON_KIND_NUMBER,
        [AVRO_FLOAT] = JSON_KIND_NUMBER,  [AVRO_DOUBLE] = JSON_KIND_NUMBER,
        [AVRO_BYTES] = JSON_KIND_STRING,  [AVRO_STRING] = JSON_KIND_STRING,
        [AVRO_ARRAY] = JSON_KIND_ARRAY,   [AVRO_MAP] = JSON_KIND_OBJECT,
        [AVRO_RECORD] = JSON_KIND_OBJECT, [AVRO_ENUM] = JSON_KIND_STRING,
        [AVRO_FIXED] = JSON_KIND_STRING};

    ASSERT(t->kind != AVRO_UNION);
    if (t->logical == AVRO_LOGICAL_DECIMAL) {
        return JSON_KIND_NUMBER;
    }
    return t->logical >= AVRO_LOGICAL_DATE ? JSON_KIND_STRING : kinds[t->kind];
}

int32_t avro_find_branch(const struct avro_type *t, struct bytes name)
{
    const struct avro_names *n = &t->short_names;
    int32_t position = avro_names_find(&t->names, name);

    if (position >= 0) {
        return position;
    }
    int32_t second = avro_names_lower_bound(n, name) + 1;

    return second < n->count && bytes_equal(*n->sorted[second], name) ? -1
                                                                      : avro_names_find(n, name);
}

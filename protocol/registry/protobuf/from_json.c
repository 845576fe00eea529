/* protocol/registry/protobuf/from_json.c: encodes JSON as a payload, by Protobuf's JSON mapping.
 *
 * A member may have a field's JSON name or its name in the schema. Unknown members are errors. Fields are written in the order of
 * their numbers.
 */
#include "protocol/registry/protobuf/payload.h"

#include "base/base64.h"
#include "base/json/json_tree.h"
#include "protocol/registry/protobuf/time_text.h"

#include <math.h>

enum {
    JSON_BYTES_MAX = 1 << 30,
    JSON_DEPTH_MAX =
        2 * (SCHEMA_DATA_NESTING_MAX + 1), /* an object and an array for each message */
};

/* The fields of google.protobuf.Value. */
enum { VALUE_NULL = 1, VALUE_NUMBER, VALUE_STRING, VALUE_BOOL, VALUE_STRUCT, VALUE_LIST };

struct encoder {
    const struct protobuf_file *file;
    struct arena *scratch;
    struct protobuf_writer w;
};

struct member {
    const struct protobuf_field *field;
    const struct json_node *value;
};

static enum err write_message(struct encoder *e, const struct protobuf_type *type,
                              const struct json_node *node, const struct protobuf_path *path);

static enum err fail_kind(const struct json_node *node, const char *expected,
                          const struct protobuf_path *path)
{
    return protobuf_fail_in(ERR_MALFORMED, path, "expected %s, found %s", expected,
                            json_tree_kind_name(node->kind));
}

/* A number may be in quotes. NULL if `node` is no number in either form. */
static const struct json_node *number_of(struct encoder *e, const struct json_node *node)
{
    const struct json_tree_options options = {
        .bytes_max = JSON_BYTES_MAX, .depth_max = 1, .borrows_text = true};

    if (node->kind == JSON_KIND_STRING &&
        (bytes_trim(node->text).len != node->text.len ||
         json_tree_parse(e->scratch, node->text, &options, &node) != OK)) {
        return NULL;
    }
    return node->kind == JSON_KIND_NUMBER ? node : NULL;
}

static bool integer_bits(enum protobuf_kind kind, const struct json_node *number, uint64_t *bits)
{
    bool is_wide = kind == PROTOBUF_INT64 || kind == PROTOBUF_SINT64 || kind == PROTOBUF_SFIXED64;
    int64_t value = 0;

    if (kind == PROTOBUF_UINT64 || kind == PROTOBUF_FIXED64) {
        return json_tree_to_u64(number, bits);
    }
    if (kind == PROTOBUF_UINT32 || kind == PROTOBUF_FIXED32) {
        return json_tree_to_u64(number, bits) && *bits <= UINT32_MAX;
    }
    if (!json_tree_to_i64(number, &value)) {
        return false;
    }
    *bits = kind == PROTOBUF_SINT32 || kind == PROTOBUF_SINT64 ? zigzag_encode64(value)
                                                               : (uint64_t)value;
    return is_wide || (value >= INT32_MIN && value <= INT32_MAX);
}

static bool real_bits(struct encoder *e, enum protobuf_kind kind, const struct json_node *node,
                      uint64_t *bits)
{
    const double float_overflow = 0x1.ffffffp127; /* from here on, a float rounds to infinity */
    struct bytes word = json_tree_string(node);
    double value = NAN;

    if (bytes_equal(word, BYTES("Infinity")) || bytes_equal(word, BYTES("-Infinity"))) {
        value = word.at[0] == '-' ? -INFINITY : INFINITY;
    } else if (!bytes_equal(word, BYTES("NaN"))) {
        node = number_of(e, node);
        value = node == NULL ? INFINITY : json_tree_to_double(node);
        if (isinf(value) ||
            (kind == PROTOBUF_FLOAT && (value >= float_overflow || value <= -float_overflow))) {
            return false;
        }
    }
    if (kind == PROTOBUF_FLOAT) {
        float narrow = (float)value;
        uint32_t narrow_bits = 0;

        memcpy(&narrow_bits, &narrow, sizeof(narrow));
        *bits = narrow_bits;
    } else {
        memcpy(bits, &value, sizeof(value));
    }
    return true;
}

static bool enum_bits(struct encoder *e, const struct protobuf_type *type,
                      const struct json_node *node, uint64_t *bits)
{
    struct bytes name = json_tree_string(node);
    const struct protobuf_field *value = protobuf_search(type->by_name, &name, protobuf_by_name);

    if (value != NULL ||
        (node->kind == JSON_KIND_NULL && type->well_known == PROTOBUF_NULL_VALUE)) {
        *bits = value == NULL ? 0 : (uint64_t)(int64_t)value->number;
        return true;
    }
    node = number_of(e, node);
    return node != NULL && integer_bits(PROTOBUF_ENUM, node, bits);
}

/* Accepts both alphabets, with or without padding. */
static bool decode_base64(struct encoder *e, struct bytes text, struct bytes *out)
{
    uint8_t *url_safe = arena_alloc(e->scratch, text.len);

    for (size_t i = 0; url_safe != NULL && i < text.len; i++) {
        url_safe[i] = text.at[i] == '+' ? '-' : text.at[i] == '/' ? '_' : text.at[i];
    }
    return url_safe != NULL &&
           base64url_decode(e->scratch, (struct bytes){url_safe, text.len}, out) == OK;
}

static bool convert_scalar(struct encoder *e, const struct protobuf_field *field,
                           const struct json_node *node, struct protobuf_item *item)
{
    if (field->kind == PROTOBUF_STRING || field->kind == PROTOBUF_BYTES) {
        item->bytes = json_tree_string(node);
        return node->kind == JSON_KIND_STRING &&
               (field->kind == PROTOBUF_STRING || decode_base64(e, node->text, &item->bytes));
    }
    if (field->kind == PROTOBUF_BOOL) {
        item->bits = node->is_true;
        return node->kind == JSON_KIND_BOOLEAN;
    }
    if (field->kind == PROTOBUF_ENUM) {
        return enum_bits(e, field->type, node, &item->bits);
    }
    if (field->kind == PROTOBUF_DOUBLE || field->kind == PROTOBUF_FLOAT) {
        return real_bits(e, field->kind, node, &item->bits);
    }
    node = number_of(e, node);
    return node != NULL && integer_bits(field->kind, node, &item->bits);
}

static enum err read_scalar(struct encoder *e, const struct protobuf_field *field,
                            const struct json_node *node, const struct protobuf_path *path,
                            struct protobuf_item *item)
{
    enum { QUOTED_BYTES_MAX = 40 };

    *item = (struct protobuf_item){.number = field->number, .wire = protobuf_wire_of(field->kind)};
    if (field->kind == PROTOBUF_UNRESOLVED) {
        return protobuf_fail_in(ERR_UNSUPPORTED, path, "the schema does not define the type `%.*s`",
                                BYTES_ARG(field->type_name));
    }
    if (convert_scalar(e, field, node, item)) {
        return OK;
    }
    bool has_text = node->kind == JSON_KIND_STRING || node->kind == JSON_KIND_NUMBER;
    struct bytes found = has_text ? bytes_slice(node->text, 0, QUOTED_BYTES_MAX)
                                  : bytes_of(json_tree_kind_name(node->kind));
    const char *quote = node->kind == JSON_KIND_STRING ? "\"" : "";

    return protobuf_fail_in(
        ERR_MALFORMED, path, "expected %.*s%s, found %s%.*s%s", BYTES_ARG(field->type_name),
        field->kind == PROTOBUF_BYTES ? " in base64" : "", quote, BYTES_ARG(found), quote);
}

/* Writes one value with its tag. `path` is that of the value. */
static enum err write_single(struct encoder *e, const struct protobuf_field *field,
                             const struct json_node *node, const struct protobuf_path *path,
                             bool keeps_zero)
{
    struct protobuf_item item;

    if (field->kind == PROTOBUF_GROUP) {
        protobuf_put_tag(&e->w, field->number, PROTOBUF_WIRE_GROUP);
        TRY(write_message(e, field->type, node, path));
        protobuf_put_tag(&e->w, field->number, PROTOBUF_WIRE_GROUP_END);
        return OK;
    }
    if (field->kind == PROTOBUF_MESSAGE) {
        size_t start = protobuf_begin(&e->w, field->number);

        TRY(write_message(e, field->type, node, path));
        protobuf_end(&e->w, start);
        return OK;
    }
    TRY(read_scalar(e, field, node, path, &item));
    if (!keeps_zero && item.bits == 0 && item.bytes.len == 0) {
        return OK;
    }
    if (item.wire == PROTOBUF_WIRE_BYTES) {
        protobuf_put_bytes(&e->w, item.number, item.bytes);
    } else {
        protobuf_put_tag(&e->w, item.number, item.wire);
        protobuf_put_bits(&e->w, item.wire, item.bits);
    }
    return OK;
}

static enum err write_map(struct encoder *e, const struct protobuf_field *field,
                          const struct json_node *node, const struct protobuf_path *path)
{
    const struct protobuf_field *key = field->type->fields.at[0],
                                *value = field->type->fields.at[1];

    if (node->kind != JSON_KIND_OBJECT) {
        return fail_kind(node, "an object", path);
    }
    for (int32_t i = 0; i < node->count; i++) {
        const struct json_member *member = &node->members[i];
        struct protobuf_path inner = protobuf_path_to(path, member->name);
        struct json_node name = {.kind = JSON_KIND_STRING, .text = member->name};
        size_t start = protobuf_begin(&e->w, field->number);

        name.is_true = bytes_equal(member->name, BYTES("true"));
        if (key->kind == PROTOBUF_BOOL &&
            (name.is_true || bytes_equal(member->name, BYTES("false")))) {
            name.kind = JSON_KIND_BOOLEAN;
        }
        TRY(protobuf_check_depth(path));
        TRY(write_single(e, key, &name, path, true));
        TRY(write_single(e, value, &member->value, &inner, true));
        protobuf_end(&e->w, start);
    }
    return OK;
}

static enum err write_field(struct encoder *e, const struct protobuf_field *field,
                            const struct json_node *node, const struct protobuf_path *parent)
{
    struct protobuf_path path = protobuf_path_to(parent, field->name);
    struct protobuf_item item;

    if (protobuf_is_map(field)) {
        return write_map(e, field, node, &path);
    }
    if (field->label != PROTOBUF_REPEATED) {
        return write_single(e, field, node, &path, field->has_presence);
    }
    if (node->kind != JSON_KIND_ARRAY) {
        return fail_kind(node, "an array", &path);
    }
    if (!field->is_packed || node->count == 0) {
        for (path.index = 0; path.index < node->count; path.index++) {
            TRY(write_single(e, field, &node->items[path.index], &path, true));
        }
        return OK;
    }
    size_t start = protobuf_begin(&e->w, field->number);

    for (path.index = 0; path.index < node->count; path.index++) {
        TRY(read_scalar(e, field, &node->items[path.index], &path, &item));
        protobuf_put_bits(&e->w, item.wire, item.bits);
    }
    protobuf_end(&e->w, start);
    return OK;
}

/* null means an absent field, unless the field's type can represent it. */
static bool is_absent(const struct protobuf_field *field, const struct json_node *value)
{
    bool holds_null = field->label != PROTOBUF_REPEATED && field->type != NULL &&
                      (field->type->well_known == PROTOBUF_VALUE ||
                       field->type->well_known == PROTOBUF_NULL_VALUE);

    return value->kind == JSON_KIND_NULL && !holds_null;
}

/* Members that exclude each other are equal: those of one field, and those of one oneof. */
static int by_slot(const void *a, const void *b)
{
    const struct protobuf_field *x = ((const struct member *)a)->field;
    const struct protobuf_field *y = ((const struct member *)b)->field;

    return protobuf_by_number(x->oneof != NULL ? x->oneof->fields.at[0] : x,
                              y->oneof != NULL ? y->oneof->fields.at[0] : y);
}

static enum err check_exclusive(struct encoder *e, struct protobuf_list members,
                                const struct protobuf_path *path)
{
    members = protobuf_sorted(e->scratch, members, by_slot);
    for (int32_t i = 1; i < members.count; i++) {
        const struct member *a = members.at[i - 1], *b = members.at[i];

        if (a->field == b->field) {
            return protobuf_fail_in(ERR_MALFORMED, path, "`%.*s` is given twice",
                                    BYTES_ARG(a->field->name));
        }
        if (by_slot(a, b) == 0) {
            return protobuf_fail_in(ERR_MALFORMED, path, "only one of `%.*s` and `%.*s` can be set",
                                    BYTES_ARG(a->field->name), BYTES_ARG(b->field->name));
        }
    }
    return OK;
}

/* Ignores the member "@type" if `is_in_any`. */
static enum err write_members(struct encoder *e, const struct protobuf_type *type,
                              const struct json_node *object, const struct protobuf_path *path,
                              bool is_in_any)
{
    struct protobuf_list members = {0};

    for (int32_t i = 0; i < object->count; i++) {
        const struct json_member *given = &object->members[i];
        const struct protobuf_field *field =
            protobuf_search(type->by_json_key, &(struct protobuf_field){.json_key = given->name},
                            protobuf_by_json_key);

        field =
            field != NULL ? field : protobuf_search(type->by_name, &given->name, protobuf_by_name);
        if (field == NULL && !(is_in_any && bytes_equal(given->name, BYTES("@type")))) {
            struct protobuf_path unknown = protobuf_path_to(path, given->name);

            return protobuf_fail_in(ERR_MALFORMED, &unknown, "`%.*s` has no such field",
                                    BYTES_ARG(type->name));
        }
        struct member *member = field == NULL || is_absent(field, &given->value)
                                    ? NULL
                                    : protobuf_list_new(e->scratch, &members, sizeof(*member));

        if (member != NULL) {
            *member = (struct member){field, &given->value};
        }
    }
    members = protobuf_sorted(e->scratch, members, protobuf_by_field);
    TRY(check_exclusive(e, members, path));
    TRY(protobuf_check_required(type, members, path));
    for (int32_t i = 0; i < members.count; i++) {
        const struct member *member = members.at[i];

        TRY(write_field(e, member->field, member->value, path));
    }
    return OK;
}

static enum err write_any(struct encoder *e, const struct json_node *object,
                          const struct protobuf_path *parent)
{
    struct bytes url = json_tree_string(json_tree_get(object, "@type"));
    struct bytes encoded = json_tree_string(json_tree_get(object, "@value"));
    const struct json_node *value = json_tree_get(object, "value");
    const struct protobuf_type *type = protobuf_any_type(e->file, url);
    struct protobuf_path path = protobuf_path_to(parent, BYTES("value"));

    if (url.at == NULL) {
        return object->count == 0
                   ? OK
                   : protobuf_fail_in(ERR_MALFORMED, parent, "an Any needs the string \"@type\"");
    }
    protobuf_put_bytes(&e->w, 1, url);
    if (encoded.at != NULL && object->count == 2 && decode_base64(e, encoded, &encoded)) {
        protobuf_put_bytes(&e->w, 2, encoded);
        return OK;
    }
    if (type == NULL) {
        return protobuf_fail_in(ERR_MALFORMED, parent,
                                "give the message in base64 as \"@value\", because the schema "
                                "does not declare or import \"%.*s\"",
                                BYTES_ARG(url));
    }
    if (type->well_known != PROTOBUF_ORDINARY && (value == NULL || object->count != 2)) {
        return protobuf_fail_in(ERR_MALFORMED, parent,
                                "an Any of %.*s has only \"@type\" and \"value\"",
                                BYTES_ARG(type->name));
    }
    size_t start = protobuf_begin(&e->w, 2);

    TRY(protobuf_check_depth(&path));
    TRY(type->well_known == PROTOBUF_ORDINARY ? write_members(e, type, object, &path, true)
                                              : write_message(e, type, value, &path));
    protobuf_end(&e->w, start);
    return OK;
}

static enum err write_time(struct encoder *e, bool is_timestamp, struct bytes text,
                           const struct protobuf_path *path)
{
    struct protobuf_time value;

    if (is_timestamp ? !protobuf_parse_timestamp(text, &value)
                     : !protobuf_parse_duration(text, &value)) {
        return protobuf_fail_in(ERR_MALFORMED, path, "expected %s",
                                is_timestamp ? "a time such as \"2024-12-31T23:59:59Z\""
                                             : "a duration such as \"1.5s\"");
    }
    if (value.seconds != 0) {
        protobuf_put_integer(&e->w, 1, value.seconds);
    }
    if (value.nanos != 0) {
        protobuf_put_integer(&e->w, 2, value.nanos);
    }
    return OK;
}

/* Encodes a FieldMask. For example, "aB,c" becomes the paths a_b and c. */
static enum err write_field_mask(struct encoder *e, const struct json_node *node,
                                 const struct protobuf_path *path)
{
    if (node->kind != JSON_KIND_STRING) {
        return fail_kind(node, "a string", path);
    }
    uint8_t *name = arena_array(e->scratch, node->text.len, 2);
    size_t len = 0;

    for (size_t i = 0; name != NULL && node->text.len > 0 && i <= node->text.len; i++) {
        uint8_t c = i < node->text.len ? node->text.at[i] : ',';

        if (c == ',') {
            protobuf_put_bytes(&e->w, 1, (struct bytes){name, len});
            len = 0;
        } else if (c >= 'A' && c <= 'Z') {
            name[len++] = '_';
            name[len++] = (uint8_t)(c - 'A' + 'a');
        } else {
            name[len++] = c;
        }
    }
    return OK;
}

static enum err write_message(struct encoder *e, const struct protobuf_type *type,
                              const struct json_node *node, const struct protobuf_path *path)
{
    static const int32_t value_fields[] = {
        [JSON_KIND_NULL] = VALUE_NULL,     [JSON_KIND_BOOLEAN] = VALUE_BOOL,
        [JSON_KIND_NUMBER] = VALUE_NUMBER, [JSON_KIND_STRING] = VALUE_STRING,
        [JSON_KIND_ARRAY] = VALUE_LIST,    [JSON_KIND_OBJECT] = VALUE_STRUCT};

    TRY(protobuf_check_depth(path));
    if (type->well_known == PROTOBUF_TIMESTAMP || type->well_known == PROTOBUF_DURATION) {
        return write_time(e, type->well_known == PROTOBUF_TIMESTAMP, json_tree_string(node), path);
    }
    if (type->well_known == PROTOBUF_FIELD_MASK) {
        return write_field_mask(e, node, path);
    }
    if (type->well_known == PROTOBUF_WRAPPER) {
        return write_field(e, type->fields.at[0], node, path);
    }
    if (type->well_known == PROTOBUF_VALUE) {
        return write_field(e, type->by_number.at[value_fields[node->kind] - 1], node, path);
    }
    if (node->kind != JSON_KIND_OBJECT) {
        return fail_kind(node, "an object", path);
    }
    return type->well_known == PROTOBUF_ANY ? write_any(e, node, path)
                                            : write_members(e, type, node, path, false);
}

enum err protobuf_from_json(const struct protobuf_file *file, struct bytes message,
                            struct bytes json, struct arena *scratch, struct buf *out)
{
    const struct json_tree_options options = {.bytes_max = JSON_BYTES_MAX,
                                              .depth_max = JSON_DEPTH_MAX,
                                              .rejects_duplicates = true,
                                              .borrows_text = true};
    struct encoder e = {file, scratch, {.out = out}};
    const struct protobuf_type *type = NULL;
    const struct json_node *root = NULL;

    TRY(protobuf_write_indexes(file, message, &e.w, &type));
    TRY(json_tree_parse(scratch, json, &options, &root));

    struct protobuf_path path = protobuf_path_to(NULL, type->name);

    TRY(write_message(&e, type, root, &path));
    return e.w.err;
}

/* protocol/registry/avro/avro_logical.c: recognizes logical types, and converts UUIDs.
 *
 * Validity follows Apache Avro's Java library, because it decides the order of the properties in the normalized form.
 */
#include "protocol/registry/avro/avro_logical.h"

#include <math.h>

enum { ANY_SIZE = -1, DURATION_BYTES = 12, UUID_CHARACTERS = 36 };

static const struct rule {
    const char *name;
    enum avro_kind kind;
    int32_t size;
    enum avro_logical logical;
    int32_t scale;
} rules[] = {
    {"decimal", AVRO_BYTES, ANY_SIZE, AVRO_LOGICAL_DECIMAL, 0},
    {"decimal", AVRO_FIXED, ANY_SIZE, AVRO_LOGICAL_DECIMAL, 0},
    {"big-decimal", AVRO_BYTES, ANY_SIZE, AVRO_LOGICAL_OTHER, 0},
    {"duration", AVRO_FIXED, DURATION_BYTES, AVRO_LOGICAL_OTHER, 0},
    {"uuid", AVRO_STRING, ANY_SIZE, AVRO_LOGICAL_OTHER, 0},
    {"uuid", AVRO_FIXED, AVRO_UUID_BYTES, AVRO_LOGICAL_FIXED_UUID, 0},
    {"date", AVRO_INT, ANY_SIZE, AVRO_LOGICAL_DATE, 0},
    {"time-millis", AVRO_INT, ANY_SIZE, AVRO_LOGICAL_TIME, 3},
    {"time-micros", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_TIME, 6},
    {"timestamp-millis", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_TIMESTAMP, 3},
    {"timestamp-micros", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_TIMESTAMP, 6},
    {"timestamp-nanos", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_TIMESTAMP, 9},
    {"local-timestamp-millis", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_LOCAL_TIMESTAMP, 3},
    {"local-timestamp-micros", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_LOCAL_TIMESTAMP, 6},
    {"local-timestamp-nanos", AVRO_LONG, ANY_SIZE, AVRO_LOGICAL_LOCAL_TIMESTAMP, 9},
};

static bool names_java_class(const struct json_node *json)
{
    static const char *const properties[] = {"avro.java.string", "java-class", "java-key-class",
                                             "java-element-class"};

    for (size_t i = 0; i < COUNT_OF(properties); i++) {
        if (json_tree_string(json_tree_get(json, properties[i])).at != NULL) {
            return true;
        }
    }
    return false;
}

static bool read_integer(const struct json_node *json, int64_t min, int64_t max, int32_t *out)
{
    int64_t value;

    if (json == NULL || !json->is_integer || !json_tree_to_i64(json, &value) || value < min ||
        value > MIN(max, INT32_MAX)) {
        return false;
    }
    *out = (int32_t)value;
    return true;
}

static bool read_decimal(struct avro_type *t)
{
    const struct json_node *scale = json_tree_get(t->json, "scale");
    double digits_max = t->kind == AVRO_FIXED ? (8.0 * t->size - 1) * M_LN2 / M_LN10 : INT32_MAX;

    return read_integer(json_tree_get(t->json, "precision"), 1, (int64_t)digits_max,
                        &t->precision) &&
           (scale == NULL || read_integer(scale, 0, t->precision, &t->scale));
}

void avro_logical_recognize(struct avro_type *t)
{
    struct bytes name = json_tree_string(json_tree_get(t->json, "logicalType"));

    if (name.at == NULL || names_java_class(t->json)) {
        return;
    }
    for (const struct rule *r = rules; r < rules + COUNT_OF(rules); r++) {
        if (r->kind == t->kind && (r->size == ANY_SIZE || r->size == t->size) &&
            bytes_equal(name, bytes_of(r->name))) {
            t->scale = r->scale;
            t->logical = r->logical != AVRO_LOGICAL_DECIMAL || read_decimal(t) ? r->logical
                                                                               : AVRO_LOGICAL_NONE;
            return;
        }
    }
}

static bool follows_hyphen(size_t byte)
{
    return byte == 4 || byte == 6 || byte == 8 || byte == 10;
}

struct bytes avro_uuid_format(struct bytes value, struct avro_logical_text *out)
{
    static const char digits[] = "0123456789abcdef";
    size_t len = 0;

    ASSERT(value.len == AVRO_UUID_BYTES);
    for (size_t i = 0; i < value.len; i++) {
        if (follows_hyphen(i)) {
            out->text[len++] = '-';
        }
        out->text[len++] = digits[value.at[i] >> 4];
        out->text[len++] = digits[value.at[i] & 0xf];
    }
    return (struct bytes){(const uint8_t *)out->text, len};
}

static int hex_value(uint8_t c)
{
    int letter = c | 0x20;

    return c >= '0' && c <= '9' ? c - '0' : letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

bool avro_uuid_parse(struct bytes text, uint8_t out[AVRO_UUID_BYTES])
{
    size_t at = 0;

    if (text.len != UUID_CHARACTERS) {
        return false;
    }
    for (size_t i = 0; i < AVRO_UUID_BYTES; i++, at += 2) {
        if (follows_hyphen(i) && text.at[at++] != '-') {
            return false;
        }
        int high = hex_value(text.at[at]), low = hex_value(text.at[at + 1]);

        if (high < 0 || low < 0) {
            return false;
        }
        out[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

/* protocol/registry/avro/avro_logical.c: recognizes logical types, and converts dates and times.
 *
 * Validity follows Apache Avro's Java library, because it decides the order of the properties in the normalized form.
 */
#include "protocol/registry/avro/avro_logical.h"

#include "base/calendar.h"
#include "base/uuid.h"

#include <math.h>

enum { ANY_SIZE = -1, DURATION_BYTES = 12, S_PER_DAY = 86400, NANOS_PER_S = 1000 * 1000 * 1000 };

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
    {"uuid", AVRO_FIXED, sizeof(struct uuid), AVRO_LOGICAL_FIXED_UUID, 0},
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

/* ---- dates and times ---- */

static int64_t units_per_second(const struct avro_type *t)
{
    return t->scale == 3 ? 1000 : t->scale == 6 ? 1000000 : NANOS_PER_S;
}

static int form_of(const struct avro_type *t)
{
    return (t->logical != AVRO_LOGICAL_TIME ? RFC3339_DATE : 0) |
           (t->logical != AVRO_LOGICAL_DATE ? RFC3339_TIME : 0) |
           (t->logical == AVRO_LOGICAL_TIMESTAMP ? RFC3339_ZONE : 0);
}

struct bytes avro_time_format(const struct avro_type *t, int64_t value,
                              struct avro_logical_text *out)
{
    const int64_t units = units_per_second(t), fraction = (value % units + units) % units;
    struct rfc3339_time time = {value / units - (value % units < 0),
                                (int32_t)(fraction * (NANOS_PER_S / units))};

    if (t->logical == AVRO_LOGICAL_DATE) { /* a 32-bit number of days */
        time = (struct rfc3339_time){.seconds = value * S_PER_DAY};
    } else if (t->logical == AVRO_LOGICAL_TIME && (value < 0 || time.seconds >= S_PER_DAY)) {
        return BYTES_NULL;
    }
    return rfc3339_format(time, form_of(t), t->scale, out->text);
}

bool avro_time_parse(const struct avro_type *t, struct bytes text, int64_t *out)
{
    const int64_t units = units_per_second(t), nanos_per_unit = NANOS_PER_S / units;
    struct rfc3339_time time;

    if (!rfc3339_parse(text, form_of(t) | RFC3339_ALLOW_SPACE | RFC3339_ALLOW_EXTRA_ZEROS, &time) ||
        time.nanos % nanos_per_unit != 0) {
        return false;
    }
    if (t->logical == AVRO_LOGICAL_DATE) {
        *out = time.seconds / S_PER_DAY;
        return true;
    }
    int64_t fraction = time.nanos / nanos_per_unit;

    if (time.seconds < 0) { /* the start of the earliest second does not fit in 64 bits */
        time.seconds++;
        fraction -= units;
    }
    return !__builtin_mul_overflow(time.seconds, units, out) &&
           !__builtin_add_overflow(*out, fraction, out);
}

const char *avro_time_example(const struct avro_type *t)
{
    return t->logical == AVRO_LOGICAL_DATE        ? "2024-12-31"
           : t->logical == AVRO_LOGICAL_TIME      ? "23:59:00.500"
           : t->logical == AVRO_LOGICAL_TIMESTAMP ? "2024-12-31T23:59:00.500Z"
                                                  : "2024-12-31T23:59:00.500";
}

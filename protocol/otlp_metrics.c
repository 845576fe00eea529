/* protocol/otlp_metrics.c: walks MetricsData > ResourceMetrics > ScopeMetrics > Metric > Gauge or Sum > NumberDataPoint.
 *
 * Protobuf allows fields in any order, so a Metric and a Sum are read twice: first for the name or the temporality, then for the
 * points. A known field with another wire type counts as unknown, as it does in Protobuf's own libraries.
 */
#include "protocol/otlp_metrics.h"

#include "protocol/registry/protobuf/encoding.h"

/* Field numbers of opentelemetry/proto/metrics/v1/metrics.proto and common/v1/common.proto. */
enum {
    DATA_RESOURCES = 1,
    RESOURCE_SCOPES = 2,
    SCOPE_METRICS = 2,
    METRIC_NAME = 1,
    METRIC_GAUGE = 5,
    METRIC_SUM = 7,
    METRIC_HISTOGRAM = 9,
    METRIC_EXPONENTIAL_HISTOGRAM = 10,
    METRIC_SUMMARY = 11,
    SERIES_POINTS = 1,
    SUM_TEMPORALITY = 2,
    SUM_IS_MONOTONIC = 3,
    POINT_DOUBLE = 4,
    POINT_INTEGER = 6,
    POINT_ATTRIBUTES = 7,
    POINT_FLAGS = 8,
    ATTRIBUTE_KEY = 1,
    ATTRIBUTE_VALUE = 2,
    VALUE_STRING = 1,
    VALUE_BOOLEAN = 2,
    VALUE_INTEGER = 3,
};

enum { TEMPORALITY_DELTA = 1, FLAG_NO_RECORDED_VALUE = 1 };

struct walk {
    struct otlp_reader *reader;
    struct otlp_point point;
    bool has_value, is_usable; /* both describe the current data point */
    bool is_delta, is_monotonic;
    struct otlp_attribute attribute;
};

typedef enum err field_reader(struct walk *w, const struct protobuf_item *field);

static enum err read_fields(struct walk *w, struct bytes message, field_reader *take)
{
    struct varint_reader r = protobuf_reader_of(message);

    while (r.at < r.end) {
        struct protobuf_item field;

        if (protobuf_read_item(&r, &field, 0) != OK) {
            return fail(ERR_MALFORMED, "the metrics are not a valid Protobuf message");
        }
        TRY(take(w, &field));
    }
    return OK;
}

static bool is_field(const struct protobuf_item *field, int32_t number, enum protobuf_wire wire)
{
    return field->number == number && field->wire == wire;
}

static bool is_nested(const struct protobuf_item *field, int32_t number)
{
    return is_field(field, number, PROTOBUF_WIRE_BYTES);
}

static enum err read_value(struct walk *w, const struct protobuf_item *field)
{
    if (is_nested(field, VALUE_STRING)) {
        w->attribute.text = field->bytes;
    } else if (is_field(field, VALUE_INTEGER, PROTOBUF_WIRE_VARINT) ||
               is_field(field, VALUE_BOOLEAN, PROTOBUF_WIRE_VARINT)) {
        w->attribute.text = BYTES_NULL;
        w->attribute.number = (int64_t)field->bits;
    } else {
        w->is_usable = false;
    }
    return OK;
}

static enum err read_attribute(struct walk *w, const struct protobuf_item *field)
{
    if (is_nested(field, ATTRIBUTE_KEY)) {
        w->attribute.key = field->bytes;
    }
    return is_nested(field, ATTRIBUTE_VALUE) ? read_fields(w, field->bytes, read_value) : OK;
}

static enum err read_point(struct walk *w, const struct protobuf_item *field)
{
    struct otlp_point *p = &w->point;

    if (is_field(field, POINT_DOUBLE, PROTOBUF_WIRE_FIXED64)) {
        memcpy(&p->value, &field->bits, sizeof(p->value));
        w->has_value = true;
    } else if (is_field(field, POINT_INTEGER, PROTOBUF_WIRE_FIXED64)) {
        p->value = (double)(int64_t)field->bits;
        w->has_value = true;
    } else if (is_field(field, POINT_FLAGS, PROTOBUF_WIRE_VARINT)) {
        w->is_usable = w->is_usable && (field->bits & FLAG_NO_RECORDED_VALUE) == 0;
    } else if (is_nested(field, POINT_ATTRIBUTES)) {
        w->attribute = (struct otlp_attribute){.key = BYTES(""), .text = BYTES("")};
        TRY(read_fields(w, field->bytes, read_attribute));
        if (p->attribute_count == OTLP_ATTRIBUTES_MAX) {
            w->is_usable = false;
        } else {
            p->attributes[p->attribute_count++] = w->attribute;
        }
    }
    return OK;
}

static enum err read_points(struct walk *w, const struct protobuf_item *field)
{
    if (!is_nested(field, SERIES_POINTS)) {
        return OK;
    }
    w->point.attribute_count = 0;
    w->has_value = false;
    w->is_usable = true;
    TRY(read_fields(w, field->bytes, read_point));
    if (w->has_value && w->is_usable) {
        w->reader->each(w->reader, &w->point);
    } else {
        w->reader->skipped++;
    }
    return OK;
}

static enum err skip_points(struct walk *w, const struct protobuf_item *field)
{
    w->reader->skipped += is_nested(field, SERIES_POINTS);
    return OK;
}

static enum err read_sum_kind(struct walk *w, const struct protobuf_item *field)
{
    if (is_field(field, SUM_TEMPORALITY, PROTOBUF_WIRE_VARINT)) {
        w->is_delta = field->bits == TEMPORALITY_DELTA;
    } else if (is_field(field, SUM_IS_MONOTONIC, PROTOBUF_WIRE_VARINT)) {
        w->is_monotonic = field->bits != 0;
    }
    return OK;
}

static enum err read_metric_name(struct walk *w, const struct protobuf_item *field)
{
    if (is_nested(field, METRIC_NAME)) {
        w->point.name = field->bytes;
    }
    return OK;
}

static enum err read_metric_data(struct walk *w, const struct protobuf_item *field)
{
    if (is_nested(field, METRIC_GAUGE)) {
        w->point.kind = OTLP_GAUGE;
        return read_fields(w, field->bytes, read_points);
    }
    if (is_nested(field, METRIC_SUM)) {
        w->is_delta = w->is_monotonic = false;
        TRY(read_fields(w, field->bytes, read_sum_kind));
        w->point.kind = w->is_delta ? OTLP_DELTA : w->is_monotonic ? OTLP_COUNTER : OTLP_GAUGE;
        return read_fields(w, field->bytes, read_points);
    }
    if (is_nested(field, METRIC_HISTOGRAM) || is_nested(field, METRIC_EXPONENTIAL_HISTOGRAM) ||
        is_nested(field, METRIC_SUMMARY)) {
        return read_fields(w, field->bytes, skip_points);
    }
    return OK;
}

static enum err read_scope(struct walk *w, const struct protobuf_item *field)
{
    if (!is_nested(field, SCOPE_METRICS)) {
        return OK;
    }
    w->point.name = BYTES("");
    TRY(read_fields(w, field->bytes, read_metric_name));
    return read_fields(w, field->bytes, read_metric_data);
}

static enum err read_resource(struct walk *w, const struct protobuf_item *field)
{
    return is_nested(field, RESOURCE_SCOPES) ? read_fields(w, field->bytes, read_scope) : OK;
}

static enum err read_data(struct walk *w, const struct protobuf_item *field)
{
    return is_nested(field, DATA_RESOURCES) ? read_fields(w, field->bytes, read_resource) : OK;
}

enum err otlp_metrics_read(struct bytes data, struct otlp_reader *reader)
{
    struct walk w = {.reader = reader};

    return read_fields(&w, data, read_data);
}

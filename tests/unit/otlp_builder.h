/* tests/unit/otlp_builder.h: writes OTLP payloads for tests. Payloads can be concatenated, as Protobuf messages can. */
#pragma once

#include "protocol/otlp_metrics.h"
#include "protocol/registry/protobuf/encoding.h"
#include "tests/harness/test.h"

enum { OTLP_BUILT_BYTES_MAX = 64 << 20 };

/* Appends a metric with one point. `labels` has keys and values in turn and ends with NULL; it may be NULL. */
static inline void otlp_add(struct buf *to, const char *name, enum otlp_kind kind, double value,
                            const char *const *labels)
{
    struct protobuf_writer w = {.out = to};
    size_t resource = protobuf_begin(&w, 1), scope = protobuf_begin(&w, 2),
           metric = protobuf_begin(&w, 2), data = protobuf_begin(&w, kind == OTLP_GAUGE ? 5 : 7),
           point = protobuf_begin(&w, 1);
    uint64_t bits;

    memcpy(&bits, &value, sizeof(bits));
    protobuf_put_tag(&w, 4, PROTOBUF_WIRE_FIXED64);
    protobuf_put_bits(&w, PROTOBUF_WIRE_FIXED64, bits);
    for (; labels != NULL && *labels != NULL; labels += 2) {
        size_t attribute = protobuf_begin(&w, 7);

        protobuf_put_bytes(&w, 1, bytes_of(labels[0]));
        size_t any = protobuf_begin(&w, 2);
        protobuf_put_bytes(&w, 1, bytes_of(labels[1]));
        protobuf_end(&w, any);
        protobuf_end(&w, attribute);
    }
    protobuf_end(&w, point);
    if (kind != OTLP_GAUGE) {
        protobuf_put_integer(&w, 2, kind == OTLP_DELTA ? 1 : 2);
        protobuf_put_integer(&w, 3, 1);
    }
    protobuf_end(&w, data);
    protobuf_put_bytes(&w, 1, bytes_of(name)); /* after the points, which a reader must allow */
    protobuf_end(&w, metric);
    protobuf_end(&w, scope);
    protobuf_end(&w, resource);
    CHECK_OK(w.err);
}

#define OTLP_LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})

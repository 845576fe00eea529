/* tests/fuzz/client_metrics_fuzz.c: the OTLP payload of PushTelemetry.
 *
 * What is kept of it must be fit for the metrics page.
 */
#include "base/text.h"
#include "broker/telemetry/client_metrics.h"

#include <math.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_point(struct client_point p)
{
    const char *key, *value, *previous = "";

    ASSERT(isfinite(p.value) && p.name.len > 0 && text_is_utf8(p.name));
    while (client_label_next(&p.labels, &key, &value)) {
        ASSERT(strcmp(previous, key) < 0 && strcmp(key, "name") != 0 && key[0] != '_');
        ASSERT(
            key[strspn(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")] ==
            0);
        ASSERT(value[0] != 0 && text_is_utf8(bytes_of(value)));
        previous = key;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct client_metrics m;
    struct client_point p;
    int32_t count = 0;
    enum err e = client_metrics_read((struct bytes){data, size}, &m);

    if (e != OK) {
        ASSERT(e == ERR_MALFORMED && m.points == NULL);
        return 0;
    }
    for (struct bytes rest = {m.points, m.points_bytes}; client_point_next(&rest, &p); count++) {
        check_point(p);
    }
    ASSERT(count == m.point_count && m.points_bytes <= CLIENT_POINTS_BYTES_MAX);
    for (int f = 0; f < FIGURE_COUNT; f++) {
        ASSERT(m.figures[f] >= -1);
    }
    client_metrics_drop_points(&m);
    return 0;
}

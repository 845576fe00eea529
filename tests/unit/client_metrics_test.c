/* tests/unit/client_metrics_test.c: what the broker keeps of an OTLP payload. */
#include "broker/telemetry/client_metrics.h"

#include "base/mem.h"
#include "tests/unit/otlp_builder.h"

#include <math.h>

#define PRODUCER "org.apache.kafka.producer."

/* Returns the points as "name{key=value,}=1;", with a + after a counter. Frees them and the payload. */
static struct bytes kept_of(struct arena *arena, struct buf *payload, struct client_metrics *m)
{
    struct bytes text = BYTES("");
    struct client_point p;
    const char *key, *value;

    CHECK_OK(client_metrics_read(buf_view(payload), m));
    for (struct bytes rest = {m->points, m->points_bytes}; client_point_next(&rest, &p);) {
        text = arena_format(arena, "%.*s%.*s{", BYTES_ARG(text), BYTES_ARG(p.name));
        while (client_label_next(&p.labels, &key, &value)) {
            text = arena_format(arena, "%.*s%s=%s,", BYTES_ARG(text), key, value);
        }
        text =
            arena_format(arena, "%.*s}=%g%s;", BYTES_ARG(text), p.value, p.is_counter ? "+" : "");
    }
    mem_free(m->points);
    buf_deinit(payload);
    return text;
}

TEST(pushed_points_are_sorted_and_valid_for_prometheus)
{
    struct client_metrics m;
    struct buf b;

    buf_init(&b, OTLP_BUILT_BYTES_MAX);
    otlp_add(&b, "c", OTLP_COUNTER, 3, OTLP_LABELS("topic", "t", "node-id", "1", "empty", ""));
    otlp_add(&b, "b", OTLP_DELTA, 2, OTLP_LABELS("name", "x", "__y", "z", "9", "n"));
    otlp_add(&b, "a", OTLP_GAUGE, -1.5, NULL);
    otlp_add(&b, "unknown", OTLP_GAUGE, NAN, NULL);
    otlp_add(&b, "unknown", OTLP_GAUGE, INFINITY, NULL);
    /* Each of these is dropped. */
    otlp_add(&b, "c", OTLP_COUNTER, 3, OTLP_LABELS("node_id", "1", "topic", "t"));
    otlp_add(&b, "d", OTLP_GAUGE, 1, OTLP_LABELS("a.b", "1", "a-b", "2"));
    otlp_add(&b, "e", OTLP_GAUGE, 1, OTLP_LABELS("k", "\xff"));
    otlp_add(&b, "f", OTLP_GAUGE, 1, OTLP_LABELS("", "v"));
    otlp_add(&b, "", OTLP_GAUGE, 1, NULL);
    otlp_add(&b, (const char *)arena_format(arena, "%0256d%c", 1, 0).at, OTLP_GAUGE, 1, NULL);
    CHECK_BYTES_EQ(kept_of(arena, &b, &m),
                   BYTES("a{}=-1.5;b{exported_9=n,exported___y=z,exported_name=x,}=2;"
                         "c{node_id=1,topic=t,}=3+;"));
    CHECK_EQ(m.point_count, 3);
    CHECK_EQ(m.dropped_count, 6);
    CHECK_EQ(m.problem, PUSH_UNSUPPORTED_POINTS);
    for (int f = 0; f < FIGURE_COUNT; f++) {
        CHECK_EQ(m.figures[f], -1);
    }
}

TEST(integer_points_are_read_and_other_types_are_counted)
{
    /* Metric "i": a gauge with the integer 7 and the integer attribute n=5, a point without a value, and a point that is flagged as not
     * recorded. Metric "h": a histogram with two points. Then an unknown field. */
    const struct bytes payload = BYTES(
        "\x0a\x37\x12\x35\x12\x28\x0a\x01i\x2a\x23"
        "\x0a\x12\x31\x07\0\0\0\0\0\0\0\x3a\x07\x0a\x01n\x12\x02\x18\x05"
        "\x0a\x00"
        "\x0a\x0b\x31\x07\0\0\0\0\0\0\0\x40\x01"
        "\x12\x09\x0a\x01h\x4a\x04\x0a\x00\x0a\x00"
        "\x78\x01");
    struct client_metrics m;
    struct buf b;

    buf_init(&b, OTLP_BUILT_BYTES_MAX);
    CHECK_OK(buf_add(&b, payload));
    CHECK_BYTES_EQ(kept_of(arena, &b, &m), BYTES("i{n=5,}=7;"));
    CHECK_EQ(m.dropped_count, 4);
    for (size_t len = 1; len < payload.len - 2; len++) {
        CHECK_ERR(client_metrics_read(bytes_slice(payload, 0, len), &m), ERR_MALFORMED);
        CHECK(m.points == NULL);
    }
}

TEST(the_summary_prefers_the_clients_own_latency_to_that_of_its_nodes)
{
    struct client_metrics m;
    struct buf b;

    buf_init(&b, OTLP_BUILT_BYTES_MAX);
    otlp_add(&b, PRODUCER "node.request.latency.avg", OTLP_GAUGE, 9, OTLP_LABELS("node_id", "1"));
    otlp_add(&b, PRODUCER "request.latency.avg", OTLP_GAUGE, 1.25, NULL);
    otlp_add(&b, PRODUCER "request.latency.max", OTLP_GAUGE, NAN, NULL);
    otlp_add(&b, PRODUCER "node.request.latency.max", OTLP_GAUGE, 30, OTLP_LABELS("node_id", "1"));
    otlp_add(&b, PRODUCER "node.request.latency.max", OTLP_GAUGE, 20, OTLP_LABELS("node_id", "2"));
    otlp_add(&b, PRODUCER "record.error.total", OTLP_COUNTER, 1e300, NULL);
    otlp_add(&b, PRODUCER "record.retry.total", OTLP_DELTA, 4, NULL);
    (void)kept_of(arena, &b, &m);
    CHECK_EQ(m.figures[FIGURE_LATENCY_AVG_US], 1250);
    CHECK_EQ(m.figures[FIGURE_LATENCY_MAX_US], 30000);
    CHECK_EQ(m.figures[FIGURE_ERRORS], INT64_C(1000000000000000000));
    CHECK_EQ(m.figures[FIGURE_RETRIES], -1);
}

TEST(a_large_push_is_truncated_but_its_summary_is_complete)
{
    static const int name_bytes[] = {8, CLIENT_POINT_TEXT_BYTES_MAX};

    for (size_t i = 0; i < COUNT_OF(name_bytes); i++) {
        struct client_metrics m;
        struct buf b;

        buf_init(&b, OTLP_BUILT_BYTES_MAX);
        for (int k = 0; k < 2 * CLIENT_POINTS_MAX; k++) {
            otlp_add(&b, (const char *)arena_format(arena, "%0*d%c", name_bytes[i], k, 0).at,
                     OTLP_GAUGE, k, NULL);
        }
        otlp_add(&b, PRODUCER "record.retry.total", OTLP_COUNTER, 4, NULL);
        CHECK_OK(client_metrics_read(buf_view(&b), &m));
        CHECK(i == 0 ? m.point_count == CLIENT_POINTS_MAX : m.point_count < CLIENT_POINTS_MAX);
        CHECK(m.points_bytes <= CLIENT_POINTS_BYTES_MAX);
        CHECK_EQ(m.problem, PUSH_TOO_MANY_POINTS);
        client_metrics_drop_points(&m);
        CHECK_EQ(m.dropped_count, 2 * CLIENT_POINTS_MAX + 1);
        CHECK_EQ(m.figures[FIGURE_RETRIES], 4);
        buf_deinit(&b);
    }
}

TEST(reading_a_push_survives_every_failed_allocation)
{
    struct client_metrics m;
    struct buf b;
    enum err e = ERR_NOMEM;
    uint64_t n = 0;

    buf_init(&b, OTLP_BUILT_BYTES_MAX);
    otlp_add(&b, "a", OTLP_GAUGE, 1, NULL);
    while (e == ERR_NOMEM && ++n < 100) {
        (void)mem_fail_nth(n);
        e = client_metrics_read(buf_view(&b), &m);
        (void)mem_fail_nth(0);
        CHECK_EQ(m.points != NULL, e == OK);
    }
    CHECK(e == OK && n > 2);
    client_metrics_drop_points(&m);
    buf_deinit(&b);
}

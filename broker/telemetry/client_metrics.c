/* broker/telemetry/client_metrics.c: turns a push into a summary and a block of points.
 *
 * In the block, each point is a struct point_header followed by its text: the name, and then the key and value of each label in order
 * of key. Each of these strings ends with a NUL.
 */
#include "broker/telemetry/client_metrics.h"

#include "base/arena.h"
#include "base/mem.h"
#include "base/text.h"
#include "protocol/otlp_metrics.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { SCRATCH_BYTES_MAX = 4 * CLIENT_POINTS_BYTES_MAX, NUMBER_BYTES = 24 };

#define STANDARD_PREFIX BYTES("org.apache.kafka.")
#define RENAMED_PREFIX  "exported_"

struct point_header {
    double value;
    uint32_t text_bytes;
    bool is_counter;
};

struct draft_point {
    struct point_header header;
    uint8_t *text;
};

struct draft {
    struct otlp_reader reader;
    struct arena arena;
    struct draft_point *points; /* room for CLIENT_POINTS_MAX */
    struct client_metrics *out;
    double figures[FIGURE_COUNT], fallbacks[FIGURE_COUNT]; /* negative means not reported */
};

/* ---- problems ---- */

#define ADVISE_FEWER "repeat your 'weir telemetry subscribe' command with fewer --metrics"

struct push_problem_text push_problem_text(enum push_problem problem)
{
    static const struct push_problem_text texts[] = {
        [PUSH_COMPLETE] = {"", ""},
        [PUSH_UNSUPPORTED_POINTS] =
            {"unsupported_points",
             "some data points are neither gauges nor sums, are duplicates, or have unusable names "
             "or attributes; no broker setting changes this"},
        [PUSH_TOO_MANY_POINTS] =
            {"too_many_points",
             "the push has more data points than a broker keeps for one client; " ADVISE_FEWER},
        [PUSH_NO_MEMORY] = {"no_memory",
                            "the node's memory for client metrics is full; raise "
                            "weir.telemetry.memory.bytes, or " ADVISE_FEWER},
        [PUSH_TOO_LARGE] = {"too_large",
                            "the push was rejected because it exceeds telemetry.max.bytes; raise "
                            "that setting, or " ADVISE_FEWER},
        [PUSH_INVALID] = {"invalid",
                          "the push was rejected because it cannot be decompressed or is not valid "
                          "OTLP; update the client library and restart the client"},
    };

    return texts[problem];
}

struct client_metrics client_metrics_rejected(enum push_problem problem)
{
    struct client_metrics m = {.problem = problem};

    for (int f = 0; f < FIGURE_COUNT; f++) {
        m.figures[f] = -1;
    }
    return m;
}

/* ---- the summary ---- */

/* A figure is the highest latency, or the sum of the counts, among its sources. Fallbacks count only if there is no other source. */
static const struct figure_source {
    const char *name; /* without STANDARD_PREFIX */
    enum client_figure figure;
    bool is_fallback;
} sources[] = {
    {"producer.request.latency.avg", FIGURE_LATENCY_AVG_US, false},
    {"producer.request.latency.max", FIGURE_LATENCY_MAX_US, false},
    {"producer.node.request.latency.avg", FIGURE_LATENCY_AVG_US, true},
    {"producer.node.request.latency.max", FIGURE_LATENCY_MAX_US, true},
    {"producer.record.error.total", FIGURE_ERRORS, false},
    {"producer.record.retry.total", FIGURE_RETRIES, false},
    {"consumer.fetch.manager.fetch.latency.avg", FIGURE_LATENCY_AVG_US, false},
    {"consumer.fetch.manager.fetch.latency.max", FIGURE_LATENCY_MAX_US, false},
    {"consumer.node.request.latency.avg", FIGURE_LATENCY_AVG_US, true},
    {"consumer.node.request.latency.max", FIGURE_LATENCY_MAX_US, true},
    {"consumer.coordinator.failed.rebalance.total", FIGURE_ERRORS, false},
    {"consumer.share.fetch.manager.fetch.latency.avg", FIGURE_LATENCY_AVG_US, false},
    {"consumer.share.fetch.manager.fetch.latency.max", FIGURE_LATENCY_MAX_US, false},
    {"consumer.share.fetch.manager.acknowledgements.error.total", FIGURE_ERRORS, false},
};

static void add_to_summary(struct draft *d, const struct otlp_point *p)
{
    if (p->value < 0 || p->kind == OTLP_DELTA || !bytes_starts_with(p->name, STANDARD_PREFIX)) {
        return;
    }
    struct bytes name = bytes_slice(p->name, STANDARD_PREFIX.len, p->name.len);

    for (size_t i = 0; i < COUNT_OF(sources); i++) {
        if (bytes_equal(name, bytes_of(sources[i].name))) {
            enum client_figure f = sources[i].figure;
            double *to = sources[i].is_fallback ? &d->fallbacks[f] : &d->figures[f];

            *to = f == FIGURE_ERRORS || f == FIGURE_RETRIES ? MAX(*to, 0.0) + p->value
                                                            : MAX(*to, p->value * US_PER_MS);
            return;
        }
    }
}

static void finish_summary(const struct draft *d)
{
    const double largest = 1e18; /* fits an int64_t */

    for (int f = 0; f < FIGURE_COUNT; f++) {
        double value = d->figures[f] < 0 ? d->fallbacks[f] : d->figures[f];

        d->out->figures[f] = value < 0 ? -1 : (int64_t)MIN(value, largest);
    }
}

/* ---- points ---- */

struct label {
    char key[CLIENT_POINT_TEXT_BYTES_MAX + sizeof(RENAMED_PREFIX)];
    char number[NUMBER_BYTES];
    struct bytes text; /* if null, the label's value is `number` */
};

static bool is_storable(struct bytes text)
{
    return text.len > 0 && text.len <= CLIENT_POINT_TEXT_BYTES_MAX && bytes_find(text, 0) < 0 &&
           text_is_utf8(text);
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/* Returns true for the keys that Weir or Prometheus set themselves, and for those that Prometheus forbids. */
static bool needs_prefix(const char *key)
{
    static const char *const reserved[] = {
        "client_id", "client_instance_id", "instance", "job", "le", "name", "quantile"};
    bool needs = !is_letter(key[0]);

    for (size_t i = 0; i < COUNT_OF(reserved); i++) {
        needs = needs || strcmp(key, reserved[i]) == 0;
    }
    return needs;
}

static bool make_label(const struct otlp_attribute *from, struct label *out)
{
    if (!is_storable(from->key) || (from->text.at != NULL && !is_storable(from->text))) {
        return false;
    }
    for (size_t i = 0; i < from->key.len; i++) {
        char c = (char)from->key.at[i];

        out->key[i] = (char)(is_letter(c) || (c >= '0' && c <= '9') ? c : '_');
    }
    out->key[from->key.len] = '\0';
    if (needs_prefix(out->key)) {
        memmove(out->key + strlen(RENAMED_PREFIX), out->key, from->key.len + 1);
        memcpy(out->key, RENAMED_PREFIX, sizeof(RENAMED_PREFIX) - 1);
    }
    out->text = from->text;
    if (from->text.at == NULL) {
        (void)snprintf(out->number, sizeof(out->number), "%" PRId64, from->number);
    }
    return true;
}

static struct bytes label_value(const struct label *l)
{
    return l->text.at == NULL ? bytes_of(l->number) : l->text;
}

static int compare_labels(const void *a, const void *b)
{
    return strcmp(((const struct label *)a)->key, ((const struct label *)b)->key);
}

/* Returns the number of labels, in order of key, or -1 if the attributes cannot be stored. Empty values mean "absent" to Prometheus. */
static int make_labels(const struct otlp_point *p, struct label out[OTLP_ATTRIBUTES_MAX])
{
    int count = 0;

    for (int i = 0; i < p->attribute_count; i++) {
        const struct otlp_attribute *a = &p->attributes[i];

        if ((a->text.at == NULL || a->text.len > 0) && !make_label(a, &out[count++])) {
            return -1;
        }
    }
    qsort(out, (size_t)count, sizeof(*out), compare_labels);
    for (int i = 1; i < count; i++) {
        if (compare_labels(&out[i - 1], &out[i]) == 0) {
            return -1;
        }
    }
    return count;
}

static uint8_t *put_string(uint8_t *to, struct bytes text)
{
    memcpy(to, text.at, text.len);
    to[text.len] = '\0';
    return to + text.len + 1;
}

static bool keep_point(struct draft *d, const struct otlp_point *p)
{
    struct client_metrics *m = d->out;
    struct label labels[OTLP_ATTRIBUTES_MAX];
    int count =
        m->point_count < CLIENT_POINTS_MAX && is_storable(p->name) ? make_labels(p, labels) : -1;
    size_t text_bytes = p->name.len + 1;

    for (int i = 0; i < count; i++) {
        text_bytes += strlen(labels[i].key) + 1 + label_value(&labels[i]).len + 1;
    }
    size_t total = m->points_bytes + sizeof(struct point_header) + text_bytes;
    uint8_t *to =
        count < 0 || total > CLIENT_POINTS_BYTES_MAX ? NULL : arena_alloc(&d->arena, text_bytes);

    if (m->point_count == CLIENT_POINTS_MAX || (count >= 0 && total > CLIENT_POINTS_BYTES_MAX)) {
        m->problem = PUSH_TOO_MANY_POINTS;
    }
    if (to == NULL) {
        return false;
    }
    d->points[m->point_count++] =
        (struct draft_point){{p->value, (uint32_t)text_bytes, p->kind == OTLP_COUNTER}, to};
    m->points_bytes = total;
    to = put_string(to, p->name);
    for (int i = 0; i < count; i++) {
        to = put_string(put_string(to, bytes_of(labels[i].key)), label_value(&labels[i]));
    }
    return true;
}

static void take_point(struct otlp_reader *reader, const struct otlp_point *p)
{
    struct draft *d = CONTAINER_OF(reader, struct draft, reader);

    /* The Java client reports an average without samples as NaN. That is an unknown value, not a dropped one. */
    if (isfinite(p->value)) {
        add_to_summary(d, p);
        reader->skipped += !keep_point(d, p);
    }
}

static int compare_points(const void *a, const void *b)
{
    const struct draft_point *x = a, *y = b;

    return bytes_compare((struct bytes){x->text, x->header.text_bytes},
                         (struct bytes){y->text, y->header.text_bytes});
}

/* Sorts the points into one block, without duplicates. */
static enum err pack_points(struct draft *d)
{
    struct client_metrics *m = d->out;
    int32_t count = m->point_count;

    if (d->arena.exhausted || (count > 0 && (m->points = mem_alloc(m->points_bytes)) == NULL)) {
        return fail(ERR_NOMEM, "no memory for the metrics of a client");
    }
    qsort(d->points, (size_t)count, sizeof(*d->points), compare_points);
    size_t used = 0;

    for (int32_t i = 0; i < count; i++) {
        const struct draft_point *p = &d->points[i];

        if (i > 0 && compare_points(p - 1, p) == 0) {
            m->point_count--;
            d->reader.skipped++;
            continue;
        }
        memcpy(m->points + used, &p->header, sizeof(p->header));
        memcpy(m->points + used + sizeof(p->header), p->text, p->header.text_bytes);
        used += sizeof(p->header) + p->header.text_bytes;
    }
    /* Shrink the block. Otherwise a push with duplicates would hold more memory than is counted. */
    uint8_t *smaller = used < m->points_bytes ? mem_realloc(m->points, used) : NULL;

    m->points = smaller == NULL ? m->points : smaller;
    m->points_bytes = used;
    return OK;
}

enum err client_metrics_read(struct bytes payload, struct client_metrics *out)
{
    struct draft d = {.reader = {.each = take_point}, .out = out};

    *out = (struct client_metrics){0};
    for (int f = 0; f < FIGURE_COUNT; f++) {
        d.figures[f] = d.fallbacks[f] = -1;
    }
    arena_init(&d.arena, SCRATCH_BYTES_MAX);
    d.points = ARENA_ARRAY(&d.arena, struct draft_point, CLIENT_POINTS_MAX);
    enum err e = d.points == NULL ? fail(ERR_NOMEM, "no memory for the metrics of a client")
                                  : otlp_metrics_read(payload, &d.reader);

    e = e == OK ? pack_points(&d) : e;
    arena_deinit(&d.arena);
    if (e != OK) {
        *out = (struct client_metrics){0};
        return e;
    }
    out->dropped_count = (int32_t)MIN(d.reader.skipped, (size_t)(INT32_MAX - CLIENT_POINTS_MAX));
    if (out->dropped_count > 0 && out->problem == PUSH_COMPLETE) {
        out->problem = PUSH_UNSUPPORTED_POINTS;
    }
    finish_summary(&d);
    return OK;
}

void client_metrics_drop_points(struct client_metrics *m)
{
    mem_free(m->points);
    m->dropped_count += m->point_count;
    m->points = NULL;
    m->points_bytes = 0;
    m->point_count = 0;
}

bool client_point_next(struct bytes *rest, struct client_point *out)
{
    struct point_header header;

    if (rest->len == 0) {
        return false;
    }
    memcpy(&header, rest->at, sizeof(header));
    struct bytes text = bytes_slice(*rest, sizeof(header), header.text_bytes);

    out->name = bytes_of((const char *)text.at);
    out->labels = bytes_slice(text, out->name.len + 1, text.len);
    out->value = header.value;
    out->is_counter = header.is_counter;
    *rest = bytes_slice(*rest, sizeof(header) + text.len, rest->len);
    return true;
}

bool client_label_next(struct bytes *rest, const char **key, const char **value)
{
    if (rest->len == 0) {
        return false;
    }
    *key = (const char *)rest->at;
    *value = *key + strlen(*key) + 1;
    *rest = bytes_slice(*rest, strlen(*key) + 1 + strlen(*value) + 1, rest->len);
    return true;
}

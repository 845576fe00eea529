/* broker/metrics/metrics_text.c: lines of the Prometheus text format, as many as the limits let through.
 *
 * WHY      A page may have some hundred thousand lines that differ in a number or two: labels are rendered once, and a
 *          line is copied together, not formatted.
 * FORMAT   # HELP name text / # TYPE name kind / name{label="value",...} number. In a value \ " and line feed are
 *          escaped; a scraper refuses the whole page for one byte that is not UTF-8, so such bytes become U+FFFD.
 * OWNER    Whoever made it.
 * FAILURE  A line is whole or not there.
 * LIMITS   The header's.
 */
#include "broker/metrics/metrics_text.h"

#include "base/text.h"

#include <stdio.h>

enum {
    NUMBER_BYTES_MAX = 20, /* of a 64-bit number with its sign */
    LABELS_BYTES_MAX = 8 * METRICS_LABEL_BYTES_MAX,
    ESCAPE_FACTOR = 3, /* the longest replacement of one byte */
    DECIMAL = 10,
    US_PER_SECOND = 1000 * 1000,
    END_BYTES = 128, /* kept free for metrics_text_end() */
};

static_assert(NUMBER_BYTES_MAX >= sizeof("-9223372036854775808") - 1, "any number fits");

#define PARTITION_LABEL BYTES("partition=\"")
#define REPLACEMENT     BYTES("\xef\xbf\xbd")

void metrics_text_init(struct metrics_text *t, size_t series_max, size_t bytes_max)
{
    *t = (struct metrics_text){.series_max = series_max};
    ASSERT(bytes_max > END_BYTES);
    buf_init(&t->text, bytes_max);
    buf_init(&t->labels, LABELS_BYTES_MAX);
}

void metrics_text_deinit(struct metrics_text *t)
{
    buf_deinit(&t->text);
    buf_deinit(&t->labels);
}

/* There is room. */
static void put(struct buf *b, struct bytes more)
{
    ASSERT(b->cap - b->len >= more.len);
    memcpy(b->at + b->len, more.at, more.len);
    b->len += more.len;
}

static void put_u8(struct buf *b, uint8_t c)
{
    put(b, (struct bytes){&c, 1});
}

/* Room for so many bytes of a line, and for the end behind it. */
static bool reserve(struct metrics_text *t, size_t bytes)
{
    if (t->nomem || t->text.len + bytes > t->text.max - END_BYTES) {
        return false;
    }
    t->nomem = buf_reserve(&t->text, bytes) != OK;
    return !t->nomem;
}

void metrics_text_family(struct metrics_text *t, const char *name, const char *help,
                         enum metric_kind kind)
{
    static const char *const types[] = {[METRIC_COUNTER] = " counter\n",
                                        [METRIC_GAUGE] = " gauge\n",
                                        [METRIC_HISTOGRAM] = " histogram\n",
                                        [METRIC_UNTYPED] = " untyped\n"};
    struct bytes key = bytes_of(name), text = bytes_of(help);

    t->family = name;
    if (!reserve(t, 2 * key.len + text.len + sizeof("# HELP  \n# TYPE  histogram\n"))) {
        return;
    }
    put(&t->text, BYTES("# HELP "));
    put(&t->text, key);
    put_u8(&t->text, ' ');
    put(&t->text, text);
    put(&t->text, BYTES("\n# TYPE "));
    put(&t->text, key);
    put(&t->text, bytes_of(types[kind]));
}

void metrics_text_rename(struct metrics_text *t, const char *name)
{
    t->family = name;
}

/* ---- labels ---- */

static void put_escaped(struct buf *b, struct bytes value)
{
    while (value.len > 0) {
        size_t len = text_character(value);
        uint8_t c = value.at[0];

        if (len == 0 || c == 0) {
            put(b, REPLACEMENT);
        } else if (c == '\n') {
            put(b, BYTES("\\n"));
        } else {
            if (c == '\\' || c == '"') {
                put_u8(b, '\\');
            }
            put(b, bytes_slice(value, 0, len));
        }
        value = bytes_slice(value, MAX(len, (size_t)1), value.len);
    }
}

void metrics_text_label(struct metrics_text *t, const char *name, struct bytes value)
{
    struct bytes key = bytes_of(name);
    if (value.len > METRICS_LABEL_BYTES_MAX) {
        t->labels_failed = true;
        return;
    }
    enum err e = buf_reserve(&t->labels, key.len + ESCAPE_FACTOR * value.len + sizeof(",=\"\""));
    if (e != OK) {
        t->labels_failed = true;
        t->nomem = t->nomem || e == ERR_NOMEM;
        return;
    }
    if (t->labels.len > 0) {
        put_u8(&t->labels, ',');
    }
    put(&t->labels, key);
    put(&t->labels, BYTES("=\""));
    put_escaped(&t->labels, value);
    put_u8(&t->labels, '"');
}

void metrics_text_unlabel(struct metrics_text *t)
{
    buf_reset(&t->labels);
    t->labels_failed = false;
}

/* ---- lines ---- */

static void put_number(struct buf *b, int64_t value)
{
    uint8_t digits[NUMBER_BYTES_MAX];
    size_t from = sizeof(digits);
    uint64_t left = value < 0 ? -(uint64_t)value : (uint64_t)value;

    do {
        digits[--from] = (uint8_t)('0' + left % DECIMAL);
        left /= DECIMAL;
    } while (left > 0);
    if (value < 0) {
        digits[--from] = '-';
    }
    put(b, (struct bytes){digits + from, sizeof(digits) - from});
}

static void put_partition(struct buf *b, bool first, int32_t partition)
{
    if (!first) {
        put_u8(b, ',');
    }
    put(b, PARTITION_LABEL);
    put_number(b, partition);
    put_u8(b, '"');
}

/* Writes what comes before the value, and reserves room for the rest. False: the series is left out. */
static bool begin_line(struct metrics_text *t, int32_t partition)
{
    struct bytes name = bytes_of(t->family);
    bool labelled = t->labels.len > 0 || partition != METRICS_NO_PARTITION;

    if (t->labels_failed || t->series >= t->series_max ||
        !reserve(t, name.len + t->labels.len + PARTITION_LABEL.len + 2 * NUMBER_BYTES_MAX +
                        sizeof("{,\"} .\n"))) {
        t->left_out++;
        return false;
    }
    put(&t->text, name);
    if (labelled) {
        put_u8(&t->text, '{');
        if (t->labels.len > 0) {
            put(&t->text, buf_view(&t->labels));
        }
        if (partition != METRICS_NO_PARTITION) {
            put_partition(&t->text, t->labels.len == 0, partition);
        }
        put_u8(&t->text, '}');
    }
    put_u8(&t->text, ' ');
    t->series++;
    return true;
}

void metrics_text_series(struct metrics_text *t, int32_t partition, int64_t value)
{
    if (begin_line(t, partition)) {
        put_number(&t->text, value);
        put_u8(&t->text, '\n');
    }
}

void metrics_text_seconds(struct metrics_text *t, uint64_t us)
{
    if (!begin_line(t, METRICS_NO_PARTITION)) {
        return;
    }
    put_number(&t->text, (int64_t)(us / US_PER_SECOND));
    put_u8(&t->text, '.');
    for (uint64_t unit = US_PER_SECOND / DECIMAL; unit > 0; unit /= DECIMAL) {
        put_u8(&t->text, (uint8_t)('0' + us / unit % DECIMAL));
    }
    put_u8(&t->text, '\n');
}

void metrics_text_real(struct metrics_text *t, double value)
{
    char text[2 * NUMBER_BYTES_MAX]; /* what begin_line() reserves */

    if (begin_line(t, METRICS_NO_PARTITION)) {
        (void)snprintf(text, sizeof(text), "%.15g\n", value);
        put(&t->text, bytes_of(text));
    }
}

void metrics_text_leave_out(struct metrics_text *t, size_t series)
{
    t->left_out += series;
}

void metrics_text_end(struct metrics_text *t)
{
    if (t->left_out == 0 || t->nomem) {
        return;
    }
    t->nomem = buf_add_format(&t->text,
                              "# %zu series were left out: a page has at most %zu, in %zu bytes\n",
                              t->left_out, t->series_max, t->text.max) != OK;
}

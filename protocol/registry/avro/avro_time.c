/* protocol/registry/avro/avro_time.c: dates, times and timestamps as RFC 3339 text.
 *
 * The calendar is Gregorian for all years and has no leap seconds. It is computed here because gmtime_r() takes a lock and may
 * read a file.
 */
#include "protocol/registry/avro/avro_logical.h"

#include <stdio.h>

enum {
    SECONDS_PER_DAY = 86400,
    YEAR_MAX = 9999,
    DAYS_BEFORE_1970 = 719528,
    DAYS_PER_YEAR_MAX = 366
};

/* The first failure makes every later read fail. */
struct scanner {
    struct bytes rest;
    bool is_valid;
};

static int64_t units_per_second(const struct avro_type *t)
{
    return t->scale == 3 ? 1000 : t->scale == 6 ? 1000000 : 1000000000;
}

/* Days from 1970-01-01 to the first day of a month. Month 13 is January of the next year. */
static int64_t first_day(int year, int month)
{
    static const int before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    int years = month > 2 ? year + 1 : year; /* whose February has passed */
    int leap_days = (years + 3) / 4 - (years + 99) / 100 + (years + 399) / 400;

    ASSERT(month >= 1 && month <= (int)COUNT_OF(before));
    return 365 * year + leap_days + before[month - 1] - DAYS_BEFORE_1970;
}

/* Divides, rounding down, so that the remainder is never negative. */
static int64_t divide(int64_t value, int64_t by, int64_t *remainder)
{
    bool is_rounded_up = value % by < 0;

    *remainder = value % by + (is_rounded_up ? by : 0);
    return value / by - is_rounded_up;
}

static int format_date(int64_t day, char *out, size_t size)
{
    int year = (int)((day + DAYS_BEFORE_1970) / DAYS_PER_YEAR_MAX), month = 1;

    while (first_day(year + 1, 1) <= day) {
        year++;
    }
    while (month < 12 && first_day(year, month + 1) <= day) {
        month++;
    }
    return snprintf(out, size, "%04d-%02d-%02d", year, month,
                    (int)(day - first_day(year, month)) + 1);
}

struct bytes avro_time_format(const struct avro_type *t, int64_t value,
                              struct avro_logical_text *out)
{
    bool has_date = t->logical != AVRO_LOGICAL_TIME, has_time = t->logical != AVRO_LOGICAL_DATE;
    int64_t day = value, second = 0, fraction = 0;
    int len = 0;

    if (has_time) {
        day = divide(divide(value, units_per_second(t), &fraction), SECONDS_PER_DAY, &second);
    }
    if (has_date ? day < first_day(0, 1) || day >= first_day(YEAR_MAX + 1, 1) : day != 0) {
        return BYTES_NULL;
    }
    if (has_date) {
        len = format_date(day, out->text, sizeof(out->text));
    }
    if (has_time) {
        len += snprintf(out->text + len, sizeof(out->text) - (size_t)len, "%s%02d:%02d:%02d.%0*d%s",
                        has_date ? "T" : "", (int)(second / 3600), (int)(second / 60 % 60),
                        (int)(second % 60), t->scale, (int)fraction,
                        t->logical == AVRO_LOGICAL_TIMESTAMP ? "Z" : "");
    }
    return (struct bytes){(const uint8_t *)out->text, (size_t)len};
}

/* Takes the next character if it is one of `characters`; returns it, or 0. */
static int take_any(struct scanner *s, const char *characters)
{
    if (s->rest.len == 0 || bytes_find(bytes_of(characters), s->rest.at[0]) < 0) {
        return 0;
    }
    int c = s->rest.at[0];

    s->rest = bytes_slice(s->rest, 1, s->rest.len);
    return c;
}

static int take_digit(struct scanner *s)
{
    int c = take_any(s, "0123456789");

    return c == 0 ? -1 : c - '0';
}

static void expect(struct scanner *s, const char *characters)
{
    s->is_valid = take_any(s, characters) != 0 && s->is_valid;
}

/* Returns `min` after a failure. */
static int take_number(struct scanner *s, int digits, int min, int max)
{
    int value = 0;

    for (int i = 0; i < digits; i++) {
        int digit = take_digit(s);

        s->is_valid = s->is_valid && digit >= 0;
        value = 10 * value + digit;
    }
    s->is_valid = s->is_valid && value >= min && value <= max;
    return s->is_valid ? value : min;
}

static int64_t take_date(struct scanner *s)
{
    int year = take_number(s, 4, 0, YEAR_MAX);

    expect(s, "-");
    int month = take_number(s, 2, 1, 12);
    int64_t first = first_day(year, month);

    expect(s, "-");
    return first + take_number(s, 2, 1, (int)(first_day(year, month + 1) - first)) - 1;
}

/* HH:MM, in seconds. */
static int64_t take_hours_and_minutes(struct scanner *s)
{
    int hours = take_number(s, 2, 0, 23);

    expect(s, ":");
    return 60 * (60 * hours + take_number(s, 2, 0, 59));
}

static int64_t take_fraction(struct scanner *s, int64_t units)
{
    int64_t fraction = 0;

    if (take_any(s, ".") == 0) {
        return 0;
    }
    for (int digit = take_number(s, 1, 0, 9); digit >= 0; digit = take_digit(s)) {
        units /= 10;
        fraction += digit * units;
        s->is_valid = s->is_valid && (units > 0 || digit == 0);
    }
    return fraction;
}

/* In seconds east of UTC. */
static int64_t take_offset(struct scanner *s)
{
    int sign = take_any(s, "+-");

    if (sign == 0) {
        expect(s, "Zz");
        return 0;
    }
    return (sign == '-' ? -1 : 1) * take_hours_and_minutes(s);
}

bool avro_time_parse(const struct avro_type *t, struct bytes text, int64_t *out)
{
    struct scanner s = {text, true};
    int64_t day = t->logical == AVRO_LOGICAL_TIME ? 0 : take_date(&s);

    if (t->logical == AVRO_LOGICAL_DATE) {
        *out = day;
        return s.is_valid && s.rest.len == 0;
    }
    if (t->logical != AVRO_LOGICAL_TIME) {
        expect(&s, "Tt ");
    }
    int64_t units = units_per_second(t);
    int64_t seconds = day * SECONDS_PER_DAY + take_hours_and_minutes(&s);

    expect(&s, ":");
    seconds += take_number(&s, 2, 0, 59);

    int64_t fraction = take_fraction(&s, units);

    seconds -= t->logical == AVRO_LOGICAL_TIMESTAMP ? take_offset(&s) : 0;
    if (seconds < 0) { /* the start of the earliest second does not fit */
        seconds++;
        fraction -= units;
    }
    return s.is_valid && s.rest.len == 0 && !__builtin_mul_overflow(seconds, units, out) &&
           !__builtin_add_overflow(*out, fraction, out);
}

const char *avro_time_example(const struct avro_type *t)
{
    return t->logical == AVRO_LOGICAL_DATE        ? "2024-12-31"
           : t->logical == AVRO_LOGICAL_TIME      ? "23:59:00.500"
           : t->logical == AVRO_LOGICAL_TIMESTAMP ? "2024-12-31T23:59:00.500Z"
                                                  : "2024-12-31T23:59:00.500";
}

/* base/calendar.c: the Gregorian calendar, and RFC 3339 text.
 *
 * Only first_day() knows month lengths and leap years. The opposite conversion estimates the year and corrects the estimate.
 */
#include "base/calendar.h"

#include <stdio.h>

enum {
    MS_PER_S = 1000,
    NANOS_PER_S = 1000 * 1000 * 1000,
    NANOS_DIGITS = 9,
    S_PER_DAY = 86400,
    MS_PER_DAY = S_PER_DAY * MS_PER_S,
    DAYS_PER_400_YEARS = 146097,
    DAYS_BEFORE_1970 = 719528,
    THURSDAY = 4, /* the weekday of 1970-01-01 */
    YEAR_MAX = 9999,
};

static int64_t floor_divide(int64_t value, int by)
{
    return value / by - (value % by < 0);
}

static int floor_remainder(int64_t value, int by)
{
    return (int)(value % by + by) % by;
}

/* Days from 1970-01-01 to the first day of a month. A month outside 1 to 12 belongs to another year. */
static int64_t first_day(int64_t year, int month)
{
    static const int days_before[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334};
    int months_passed = floor_remainder(month - 1, 12);

    year += floor_divide(month - 1, 12);
    int64_t februaries = year + (months_passed >= 2);
    int64_t leap_days = floor_divide(februaries + 3, 4) - floor_divide(februaries + 99, 100) +
                        floor_divide(februaries + 399, 400);

    return 365 * year + leap_days + days_before[months_passed] - DAYS_BEFORE_1970;
}

struct calendar_time calendar_from_ms(int64_t ms)
{
    int64_t day = floor_divide(ms, MS_PER_DAY);
    int second = floor_remainder(ms, MS_PER_DAY) / MS_PER_S;
    struct calendar_time t = {
        /* This estimate is never too low. */
        .year = 1970 + (int)floor_divide(day * 400, DAYS_PER_400_YEARS) + 1,
        .hour = second / 3600,
        .minute = second / 60 % 60,
        .second = second % 60,
        .millisecond = floor_remainder(ms, MS_PER_S),
        .weekday = floor_remainder(day + THURSDAY, 7),
    };

    while (first_day(t.year, 1) > day) {
        t.year--;
    }
    /* This estimate is at most one month too low. */
    t.month = (int)(day - first_day(t.year, 1)) / 31 + 1;
    t.month += first_day(t.year, t.month + 1) <= day;
    t.day = (int)(day - first_day(t.year, t.month)) + 1;
    return t;
}

int64_t calendar_to_ms(struct calendar_time t)
{
    int64_t day = first_day(t.year, t.month) + t.day - 1;

    return (((day * 24 + t.hour) * 60 + t.minute) * 60 + t.second) * MS_PER_S + t.millisecond;
}

/* ---- writing ---- */

struct bytes rfc3339_format_ms(int64_t ms, char out[RFC3339_TEXT_BYTES])
{
    struct calendar_time t = calendar_from_ms(ms);
    int len = snprintf(out, RFC3339_TEXT_BYTES, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ", t.year,
                       t.month, t.day, t.hour, t.minute, t.second, t.millisecond);

    ASSERT(len < RFC3339_TEXT_BYTES);
    return (struct bytes){(const uint8_t *)out, (size_t)len};
}

/* Writes `prefix` and then `value` with leading zeros. Returns the end of the output. */
static char *put_number(char *to, const char *prefix, int value, int digits)
{
    while (*prefix != 0) {
        *to++ = *prefix++;
    }
    for (int i = digits - 1; i >= 0; i--, value /= 10) {
        to[i] = (char)('0' + value % 10);
    }
    return to + digits;
}

struct bytes rfc3339_format(struct rfc3339_time time, int form, int fraction_digits,
                            char out[RFC3339_TEXT_BYTES])
{
    int64_t day = floor_divide(time.seconds, S_PER_DAY);
    char *to = out;

    ASSERT(fraction_digits <= NANOS_DIGITS && time.nanos >= 0 && time.nanos < NANOS_PER_S);
    if (day < first_day(0, 1) || day >= first_day(YEAR_MAX + 1, 1)) {
        return BYTES_NULL;
    }
    struct calendar_time t = calendar_from_ms(time.seconds * MS_PER_S);

    if ((form & RFC3339_DATE) != 0) {
        to = put_number(to, "", t.year, 4);
        to = put_number(to, "-", t.month, 2);
        to = put_number(to, "-", t.day, 2);
    }
    if ((form & RFC3339_TIME) != 0) {
        to = put_number(to, to == out ? "" : "T", t.hour, 2);
        to = put_number(to, ":", t.minute, 2);
        to = put_number(to, ":", t.second, 2);
        if (fraction_digits > 0) {
            to = put_number(to, ".", time.nanos, NANOS_DIGITS) - (NANOS_DIGITS - fraction_digits);
        }
    }
    if ((form & RFC3339_ZONE) != 0) {
        *to++ = 'Z';
    }
    *to = 0;
    return (struct bytes){(const uint8_t *)out, (size_t)(to - out)};
}

/* ---- parsing ---- */

struct scanner {
    struct bytes rest;
    int form;
    bool is_valid; /* stays false after the first error */
};

static bool has(const struct scanner *s, int flag)
{
    return (s->form & flag) != 0;
}

/* Takes and returns the next character if it is one of `characters`. Otherwise returns 0. */
static int take_any(struct scanner *s, const char *characters)
{
    if (s->rest.len == 0 || bytes_find(bytes_of(characters), s->rest.at[0]) < 0) {
        return 0;
    }
    s->rest.len--;
    return *s->rest.at++;
}

static void expect(struct scanner *s, const char *characters)
{
    s->is_valid = take_any(s, characters) != 0 && s->is_valid;
}

/* Returns a negative number if the next character is not a digit. */
static int take_digit(struct scanner *s)
{
    return take_any(s, "0123456789") - '0';
}

/* Returns `min` after an error. */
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

/* Returns days since 1970. */
static int64_t take_date(struct scanner *s)
{
    int year = take_number(s, 4, 0, YEAR_MAX);

    expect(s, "-");
    int month = take_number(s, 2, 1, 12);
    int64_t first = first_day(year, month);

    expect(s, "-");
    return first + take_number(s, 2, 1, (int)(first_day(year, month + 1) - first)) - 1;
}

/* Returns seconds since midnight. */
static int take_time(struct scanner *s)
{
    int seconds = 3600 * take_number(s, 2, 0, 23);

    expect(s, ":");
    seconds += 60 * take_number(s, 2, 0, 59);
    expect(s, ":");
    return seconds + take_number(s, 2, 0, has(s, RFC3339_LENIENT) ? 60 : 59);
}

static int32_t take_nanos(struct scanner *s)
{
    int32_t nanos = 0, weight = NANOS_PER_S;

    for (int digit = take_number(s, 1, 0, 9); digit >= 0; digit = take_digit(s)) {
        weight /= 10;
        nanos += digit * weight;
        s->is_valid = s->is_valid && (weight > 0 || has(s, RFC3339_LENIENT) ||
                                      (digit == 0 && has(s, RFC3339_ALLOW_EXTRA_ZEROS)));
    }
    return nanos;
}

/* Returns seconds east of UTC. */
static int take_zone(struct scanner *s)
{
    int sign = take_any(s, "+-");

    if (sign == 0) {
        expect(s, "Zz");
        return 0;
    }
    int seconds = 3600 * take_number(s, 2, 0, 23);
    bool has_colon = take_any(s, ":") != 0;

    s->is_valid = s->is_valid && (has_colon || has(s, RFC3339_LENIENT));
    if (has_colon || s->rest.len > 0) {
        seconds += 60 * take_number(s, 2, 0, 59);
    }
    return sign == '-' ? -seconds : seconds;
}

bool rfc3339_parse(struct bytes text, int form, struct rfc3339_time *out)
{
    struct scanner s = {text, form, true};

    *out = (struct rfc3339_time){.seconds = has(&s, RFC3339_DATE) ? take_date(&s) * S_PER_DAY : 0};
    if (has(&s, RFC3339_DATE) && has(&s, RFC3339_TIME)) {
        expect(&s, has(&s, RFC3339_ALLOW_SPACE) ? "Tt " : "Tt");
    }
    if (has(&s, RFC3339_TIME)) {
        out->seconds += take_time(&s);
        out->nanos = take_any(&s, ".") != 0 ? take_nanos(&s) : 0;
    }
    if (has(&s, RFC3339_ZONE)) {
        out->seconds -= take_zone(&s);
    }
    return s.is_valid && s.rest.len == 0;
}

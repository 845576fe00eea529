/* protocol/registry/protobuf/time_text.c: times from year 1 to year 9999 in the Gregorian calendar, and durations.
 *
 * There are no leap seconds. The calendar is computed here, because gmtime_r(3) takes a lock and may read a file.
 */
#include "protocol/registry/protobuf/time_text.h"

#include <stdio.h>

enum { NANOS_PER_S = 1000 * 1000 * 1000, NANOS_DIGITS = 9, S_PER_DAY = 86400, YEAR_MAX = 9999 };

static const int64_t duration_seconds_max = INT64_C(315576000000); /* 10,000 years */

/* Days from 0001-01-01 to the first day of a month. `month` is from 1 to 13. */
static int64_t days_before(int64_t year, int month)
{
    static const int before_month[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    int64_t leap_years_until = month > 2 ? year : year - 1;

    return 365 * (year - 1) + leap_years_until / 4 - leap_years_until / 100 +
           leap_years_until / 400 + before_month[month - 1];
}

static bool is_timestamp(struct protobuf_time t)
{
    int64_t epoch = days_before(1970, 1);

    return t.seconds >= -epoch * S_PER_DAY &&
           t.seconds < (days_before(YEAR_MAX + 1, 1) - epoch) * S_PER_DAY && t.nanos >= 0 &&
           t.nanos < NANOS_PER_S;
}

/* Appends 0, 3, 6 or 9 digits of fraction and the unit. */
static void format_fraction(char *text, int32_t nanos, char unit)
{
    size_t len = strlen(text);
    int digits = NANOS_DIGITS;

    for (; digits > 0 && nanos % 1000 == 0; digits -= 3) {
        nanos /= 1000;
    }
    (void)snprintf(text + len, PROTOBUF_TIME_TEXT_BYTES - len, "%s%.*d%c", digits > 0 ? "." : "",
                   digits, nanos, unit);
}

bool protobuf_format_timestamp(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES])
{
    if (!is_timestamp(value)) {
        return false;
    }
    int64_t seconds = value.seconds + days_before(1970, 1) * S_PER_DAY, day = seconds / S_PER_DAY;
    int year = (int)(day / 366) + 1, month = 1, in_day = (int)(seconds % S_PER_DAY);

    while (days_before(year + 1, 1) <= day) {
        year++;
    }
    while (month < 12 && days_before(year, month + 1) <= day) {
        month++;
    }
    (void)snprintf(text, PROTOBUF_TIME_TEXT_BYTES, "%04d-%02d-%02dT%02d:%02d:%02d", year, month,
                   (int)(day - days_before(year, month)) + 1, in_day / 3600, in_day / 60 % 60,
                   in_day % 60);
    format_fraction(text, value.nanos, 'Z');
    return true;
}

bool protobuf_format_duration(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES])
{
    bool is_negative = value.seconds < 0 || value.nanos < 0;

    if (value.seconds < -duration_seconds_max || value.seconds > duration_seconds_max ||
        value.nanos <= -NANOS_PER_S || value.nanos >= NANOS_PER_S ||
        (is_negative && (value.seconds > 0 || value.nanos > 0))) {
        return false;
    }
    (void)snprintf(text, PROTOBUF_TIME_TEXT_BYTES, "%s%" PRId64, is_negative ? "-" : "",
                   is_negative ? -value.seconds : value.seconds);
    format_fraction(text, is_negative ? -value.nanos : value.nanos, 's');
    return true;
}

struct scanner {
    struct bytes rest;
    bool is_valid; /* sticky */
};

/* Skips the next character if it is one of `any`. */
static bool skip(struct scanner *s, const char *any)
{
    bool matches = s->rest.len > 0 && bytes_find(bytes_of(any), s->rest.at[0]) >= 0;

    s->rest = bytes_slice(s->rest, matches, SIZE_MAX);
    return matches;
}

static int64_t take_digits(struct scanner *s, size_t count_min, size_t count_max)
{
    int64_t value = 0;
    size_t count = 0;

    for (; count < MIN(count_max, s->rest.len) && s->rest.at[count] >= '0' &&
           s->rest.at[count] <= '9';
         count++) {
        value = value * 10 + (s->rest.at[count] - '0');
    }
    s->rest = bytes_slice(s->rest, count, SIZE_MAX);
    s->is_valid = s->is_valid && count >= count_min;
    return value;
}

/* Two digits of at most `max`, after one of the characters `before` unless that is NULL. */
static int take_part(struct scanner *s, const char *before, int max)
{
    bool is_separated = before == NULL || skip(s, before);
    int value = (int)take_digits(s, 2, 2);

    s->is_valid = s->is_valid && is_separated && value <= max;
    return value;
}

static int32_t take_fraction(struct scanner *s)
{
    if (!skip(s, ".")) {
        return 0;
    }
    size_t before = s->rest.len;
    int64_t nanos = take_digits(s, 1, NANOS_DIGITS);

    for (size_t digits = before - s->rest.len; digits < NANOS_DIGITS; digits++) {
        nanos *= 10;
    }
    return (int32_t)nanos;
}

static int64_t take_hours_and_minutes(struct scanner *s, const char *before)
{
    int64_t hours = take_part(s, before, 23);

    return hours * 3600 + take_part(s, ":", 59) * 60;
}

bool protobuf_parse_timestamp(struct bytes text, struct protobuf_time *out)
{
    struct scanner s = {text, true};
    int64_t year = take_digits(&s, 4, 4);
    int month = take_part(&s, "-", 12);
    int day = take_part(&s, "-", 31);

    if (!s.is_valid || year < 1 || month < 1 || day < 1 ||
        day > days_before(year, month + 1) - days_before(year, month)) {
        return false;
    }
    out->seconds = (days_before(year, month) + day - 1 - days_before(1970, 1)) * S_PER_DAY;
    out->seconds += take_hours_and_minutes(&s, "Tt");
    out->seconds += take_part(&s, ":", 59);
    out->nanos = take_fraction(&s);
    if (skip(&s, "-")) {
        out->seconds += take_hours_and_minutes(&s, NULL);
    } else if (!skip(&s, "Zz")) {
        out->seconds -= take_hours_and_minutes(&s, "+");
    }
    return s.is_valid && s.rest.len == 0 && is_timestamp(*out);
}

bool protobuf_parse_duration(struct bytes text, struct protobuf_time *out)
{
    enum { SECONDS_DIGITS_MAX = 18 };
    struct scanner s = {text, true};
    int sign = skip(&s, "-") ? -1 : 1;
    int64_t seconds = take_digits(&s, 1, SECONDS_DIGITS_MAX);

    *out = (struct protobuf_time){sign * seconds, sign * take_fraction(&s)};
    return s.is_valid && bytes_equal(s.rest, BYTES("s")) && seconds <= duration_seconds_max;
}

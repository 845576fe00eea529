/* base/calendar.h: converts between Unix time, calendar dates and RFC 3339 text.
 *
 * The calendar is Gregorian for all years, in UTC, without leap seconds. Use it instead of gmtime_r() and timegm(), which take a
 * lock and may read a file.
 */
#pragma once

#include "base/bytes.h"

struct calendar_time {
    int year, month, day; /* January is 1, and so is the first day of a month */
    int hour, minute, second, millisecond;
    int weekday; /* Sunday is 0; calendar_to_ms() ignores this field */
};

/* Accepts any number of milliseconds since 1970, also a negative one. */
struct calendar_time calendar_from_ms(int64_t ms);
/* Returns milliseconds since 1970. A field outside its range carries over: month 13 is January of the next year. */
int64_t calendar_to_ms(struct calendar_time t);

enum { RFC3339_TEXT_BYTES = 40 }; /* enough for any result and its NUL */

/* Writes a time such as 2026-01-31T23:59:59.123Z and a NUL. The result is a view of `out`. */
struct bytes rfc3339_format_ms(int64_t ms, char out[RFC3339_TEXT_BYTES]);

/* Time since 1970, or since midnight for a text without a date. */
struct rfc3339_time {
    int64_t seconds;
    int32_t nanos; /* from 0 to 999,999,999, also if `seconds` is negative */
};

/* The parts that a text has, and what the parser tolerates. Combine them with |. */
enum {
    RFC3339_DATE = 1, /* 2026-01-31 */
    RFC3339_TIME = 2, /* 23:59:59, with an optional fraction */
    RFC3339_ZONE = 4, /* Z; the parser also accepts an offset such as +01:00 */
    RFC3339_FULL = RFC3339_DATE | RFC3339_TIME | RFC3339_ZONE,
    RFC3339_ALLOW_SPACE = 8,        /* a space instead of the T */
    RFC3339_ALLOW_EXTRA_ZEROS = 16, /* zeros after the ninth digit of the fraction */
    RFC3339_LENIENT = 32, /* any digits after the ninth, second 60, and the offsets +0100 and +01 */
};

/* Writes the parts that `form` names, with 0 to 9 digits of fraction, and a NUL. The result is a view of `out`, or BYTES_NULL if
 * the year is not between 0 and 9999. */
struct bytes rfc3339_format(struct rfc3339_time time, int form, int fraction_digits,
                            char out[RFC3339_TEXT_BYTES]);
/* Returns false unless the whole text consists of the parts that `form` names and the date exists. T and Z may be lower case. */
bool rfc3339_parse(struct bytes text, int form, struct rfc3339_time *out);

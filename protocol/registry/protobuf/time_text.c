/* protocol/registry/protobuf/time_text.c: timestamps from year 1 to year 9999, and durations of up to 10,000 years.
 *
 * A fraction of a second is written with 0, 3, 6 or 9 digits.
 */
#include "protocol/registry/protobuf/time_text.h"

#include "base/calendar.h"

#include <stdio.h>

enum { NANOS_PER_S = 1000 * 1000 * 1000, NANOS_DIGITS = 9, SECONDS_DIGITS_MAX = 18 };

#define TIMESTAMP_S_MIN INT64_C(-62135596800) /* 0001-01-01T00:00:00Z */
#define TIMESTAMP_S_MAX INT64_C(253402300799) /* 9999-12-31T23:59:59Z */
#define DURATION_S_MAX  INT64_C(315576000000)

static bool is_timestamp(struct protobuf_time t)
{
    return t.seconds >= TIMESTAMP_S_MIN && t.seconds <= TIMESTAMP_S_MAX && t.nanos >= 0 &&
           t.nanos < NANOS_PER_S;
}

/* Removes groups of three trailing zeros from *nanos. Returns the number of digits that remain. */
static int shorten_fraction(int32_t *nanos)
{
    int digits = NANOS_DIGITS;

    for (; digits > 0 && *nanos % 1000 == 0; digits -= 3) {
        *nanos /= 1000;
    }
    return digits;
}

bool protobuf_format_timestamp(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES])
{
    const struct rfc3339_time time = {value.seconds, value.nanos};

    return is_timestamp(value) &&
           rfc3339_format(time, RFC3339_FULL, shorten_fraction(&value.nanos), text).at != NULL;
}

bool protobuf_parse_timestamp(struct bytes text, struct protobuf_time *out)
{
    struct rfc3339_time time;

    if (bytes_starts_with(text, BYTES("0000")) || !rfc3339_parse(text, RFC3339_FULL, &time)) {
        return false;
    }
    *out = (struct protobuf_time){time.seconds, time.nanos};
    return is_timestamp(*out);
}

bool protobuf_format_duration(struct protobuf_time value, char text[PROTOBUF_TIME_TEXT_BYTES])
{
    const bool is_negative = value.seconds < 0 || value.nanos < 0;

    if (value.seconds < -DURATION_S_MAX || value.seconds > DURATION_S_MAX ||
        value.nanos <= -NANOS_PER_S || value.nanos >= NANOS_PER_S ||
        (is_negative && (value.seconds > 0 || value.nanos > 0))) {
        return false;
    }
    int32_t fraction = is_negative ? -value.nanos : value.nanos;
    const int digits = shorten_fraction(&fraction);

    (void)snprintf(text, PROTOBUF_TIME_TEXT_BYTES, "%s%" PRId64 "%s%.*ds", is_negative ? "-" : "",
                   is_negative ? -value.seconds : value.seconds, digits > 0 ? "." : "", digits,
                   fraction);
    return true;
}

/* Accepts 1 to `count_max` digits without a sign. */
static bool parse_digits(struct bytes text, size_t count_max, int64_t *out)
{
    return text.len > 0 && text.len <= count_max && text.at[0] >= '0' &&
           bytes_to_i64(text, out) == OK;
}

bool protobuf_parse_duration(struct bytes text, struct protobuf_time *out)
{
    const bool is_negative = bytes_starts_with(text, BYTES("-"));
    int64_t seconds = 0, nanos = 0;

    if (!bytes_ends_with(text, BYTES("s"))) {
        return false;
    }
    struct bytes rest = bytes_slice(text, is_negative, text.len - is_negative - 1);

    if (!parse_digits(bytes_take_until(&rest, '.'), SECONDS_DIGITS_MAX, &seconds) ||
        (bytes_find(text, '.') >= 0 && !parse_digits(rest, NANOS_DIGITS, &nanos))) {
        return false;
    }
    for (size_t digits = rest.len; digits < NANOS_DIGITS; digits++) {
        nanos *= 10;
    }
    *out = (struct protobuf_time){is_negative ? -seconds : seconds,
                                  (int32_t)(is_negative ? -nanos : nanos)};
    return seconds <= DURATION_S_MAX;
}

/* tests/unit/calendar_test.c: the calendar, compared with the C library's, and RFC 3339 text. */
#include "base/calendar.h"
#include "tests/harness/test.h"

#include <time.h>

TEST(the_calendar_agrees_with_the_c_library)
{
    for (time_t s = INT64_C(-64000000000); s < INT64_C(15000000000); s += 86399) {
        struct calendar_time t = calendar_from_ms(s * 1000 + 7);
        struct tm c;

        ASSERT(gmtime_r(&s, &c) != NULL);
        ASSERT(t.year == c.tm_year + 1900 && t.month == c.tm_mon + 1 && t.day == c.tm_mday);
        ASSERT(t.hour == c.tm_hour && t.minute == c.tm_min && t.second == c.tm_sec);
        ASSERT(t.weekday == c.tm_wday && calendar_to_ms(t) == s * 1000 + 7);
    }
    CHECK_EQ(calendar_to_ms((struct calendar_time){.year = 1970, .month = 0, .day = 32}), 0);
    CHECK_EQ(calendar_to_ms((struct calendar_time){.year = 1969, .month = 13, .day = 1}), 0);
}

TEST(times_are_written_in_rfc_3339)
{
    struct rfc3339_time t = {-1, 12345678};
    char text[RFC3339_TEXT_BYTES];

    CHECK_BYTES_EQ(rfc3339_format_ms(-1, text), BYTES("1969-12-31T23:59:59.999Z"));
    CHECK_BYTES_EQ(rfc3339_format_ms(INT64_MAX, text), BYTES("292278994-08-17T07:12:55.807Z"));
    CHECK_BYTES_EQ(rfc3339_format_ms(INT64_MIN, text), BYTES("-292275055-05-16T16:47:04.192Z"));
    CHECK_BYTES_EQ(rfc3339_format(t, RFC3339_FULL, 0, text), BYTES("1969-12-31T23:59:59Z"));
    CHECK_BYTES_EQ(rfc3339_format(t, RFC3339_TIME, 6, text), BYTES("23:59:59.012345"));
    CHECK_BYTES_EQ(rfc3339_format(t, RFC3339_DATE, 3, text), BYTES("1969-12-31"));
    t.seconds = INT64_C(253402300800);
    CHECK(rfc3339_format(t, RFC3339_FULL, 0, text).at == NULL);
}

TEST(the_rfc_3339_parser_tolerates_only_what_the_caller_allows)
{
    static const struct {
        const char *text;
        int option;
        struct rfc3339_time time;
    } valid[] = {
        {"1970-01-02t00:00:01.5z", 0, {86401, 500000000}},
        {"1970-01-01T00:00:00-01:30", 0, {5400, 0}},
        {"1970-01-01 00:00:00Z", RFC3339_ALLOW_SPACE, {0, 0}},
        {"1970-01-01T00:00:00.0000000010Z", RFC3339_ALLOW_EXTRA_ZEROS, {0, 1}},
        {"1970-01-01T00:00:00.0000000019Z", RFC3339_LENIENT, {0, 1}},
        {"1970-01-01T00:00:60Z", RFC3339_LENIENT, {60, 0}},
        {"1970-01-01T00:00:00+0130", RFC3339_LENIENT, {-5400, 0}},
        {"1970-01-01T00:00:00+01", RFC3339_LENIENT, {-3600, 0}},
    };
    static const char *const invalid[] = {"",
                                          "1900-02-29T00:00:00Z",
                                          "1970-13-01T00:00:00Z",
                                          "1970-01-01T24:00:00Z",
                                          "1970-01-01T00:00:00",
                                          "1970-01-01T00:00:00.Z",
                                          "1970-01-01T00:00:00Zx",
                                          "1970-01-01T00:00:00+01:"};
    struct rfc3339_time t;

    for (size_t i = 0; i < COUNT_OF(valid); i++) {
        CHECK_EQ(rfc3339_parse(bytes_of(valid[i].text), RFC3339_FULL, &t), valid[i].option == 0);
        CHECK(rfc3339_parse(bytes_of(valid[i].text), RFC3339_FULL | valid[i].option, &t));
        CHECK(t.seconds == valid[i].time.seconds && t.nanos == valid[i].time.nanos);
    }
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        CHECK(!rfc3339_parse(bytes_of(invalid[i]), RFC3339_FULL | RFC3339_LENIENT, &t));
    }
    CHECK(rfc3339_parse(BYTES("2000-02-29"), RFC3339_DATE, &t));
    CHECK(rfc3339_parse(BYTES("00:01:00"), RFC3339_TIME, &t) && t.seconds == 60);
}

/* tests/groups/share_settings_test.c: validation of the settings of share groups. */
#include "broker/image/config_view.h"
#include "tests/groups/fake_host.h"

TEST(a_reset_duration_is_read_in_milliseconds)
{
    static const struct {
        const char *text;
        int64_t ms; /* -1: malformed */
    } cases[] = {{"by_duration:PT1H", 3600000}, {"by_duration:p1dt2h3m4.5s", 93784500},
                 {"by_duration:PT0.0019S", 1},  {"by_duration:PT90M", 5400000},
                 {"by_duration:1h", -1},        {"by_duration:-PT1H", -1},
                 {"by_duration:PT1.5H", -1},    {"by_duration:PT1.2.3S", -1},
                 {"by_duration:PT1S1M", -1},    {"by_duration:", -1}};
    int64_t ms;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_EQ(group_reset_duration(bytes_of(cases[i].text), &ms) ? ms : -1, cases[i].ms);
    }
    CHECK(group_reset_duration(BYTES("by_duration:P99999999999999999999999D"), &ms));
    CHECK(ms > INT64_C(100) * 365 * 86400000);
}

TEST(malformed_queue_settings_are_refused_with_a_reason)
{
    static const struct {
        const char *key, *value;
        bool is_valid;
    } cases[] = {{"errors.deadletterqueue.topic.name", "dlq.jobs", true},
                 {"errors.deadletterqueue.topic.name", "", true},
                 {"errors.deadletterqueue.topic.name", "jobs", false},
                 {"errors.deadletterqueue.topic.name", "__jobs", false},
                 {"weir.share.filter", "header.region = eu", true},
                 {"weir.share.filter", "", true},
                 {"weir.share.filter", "value = 1", false},
                 {"weir.share.order", "key", true},
                 {"weir.share.order", "offset", false},
                 {"weir.share.backoff.ms", "-1", false},
                 {"weir.share.waiting.max", "99", false}};
    struct fake_host *h = fake_host_new(arena);
    struct config_view v = config_view_of(h->config, NULL);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes why = BYTES_NULL;
        enum err e = group_config_check(&v, group_config_find(bytes_of(cases[i].key)),
                                        bytes_of(cases[i].value), arena, &why);

        CHECK_EQ(e, cases[i].is_valid ? OK : ERR_USAGE);
        CHECK_EQ(why.len == 0, cases[i].is_valid);
    }
    fake_host_end(h);
}

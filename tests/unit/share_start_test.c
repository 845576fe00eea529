/* tests/unit/share_start_test.c: where a share group starts if the partition's leader lags behind the metadata. */
#include "tests/sim/share_stage.h"

#define RESET "share.auto.offset.reset"

enum { CONTROLLER = 0, OLD_RECORDS = 5, LAG_MS = 400, WAIT_MS = 3000 };
enum { LONG_LAG_MS = 5500 }; /* longer than one attempt to sync the metadata */

/* The partition has OLD_RECORDS and a leader that is not the controller. The group has the default, "latest", and has never fetched. */
static void start(struct trio *t, struct arena *arena)
{
    *t = (struct trio){.count = TRIO_NODES, .voter_count = 1, .arena = arena};
    trio_start(t);
    stage_create(t, BYTES("first"), NULL); /* the controller leads this topic */
    stage_create(t, JOBS, NULL);
    CHECK(stage_leader(t) != CONTROLLER);
    (void)stage_produce(t, (struct stage_batch){.count = OLD_RECORDS});
    /* The first fetch in a cluster creates an internal topic, and so would wait for the metadata anyway. */
    struct stage_call *other = stage_call(t, "a", 1);

    other->call.group = BYTES("others");
    (void)stage_do(t, other);
    stage_run_ms(t, WAIT_MS);
}

static void delay_metadata(struct trio *t, uint64_t ms)
{
    sim_net_clog(t->at[CONTROLLER].machine, t->at[stage_leader(t)].machine, ms * US_PER_MS);
}

TEST(a_group_starts_by_a_setting_that_was_acknowledged_before_its_first_fetch)
{
    static const struct {
        const char *reset;
        uint64_t lag_ms;
    } cases[] = {{"earliest", LAG_MS}, {"by_duration:PT1H", LAG_MS}, {"earliest", LONG_LAG_MS}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct trio t;

        start(&t, arena);
        delay_metadata(&t, cases[i].lag_ms);
        stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(RESET, cases[i].reset));
        CHECK_EQ(stage_fetch(&t, "a", 10, 3 * WAIT_MS)->count, OLD_RECORDS);
        trio_free(&t);
    }
}

TEST(latest_does_not_skip_records_that_arrive_during_the_wait_for_metadata)
{
    static const uint64_t delays_ms[] = {LAG_MS, LONG_LAG_MS};

    for (size_t i = 0; i < COUNT_OF(delays_ms); i++) {
        struct trio t;

        start(&t, arena);
        delay_metadata(&t, delays_ms[i]);
        CHECK_EQ(stage_fetch(&t, "a", 10, 0)->count, 0);
        (void)stage_produce(&t, (struct stage_batch){0});
        const struct stage_call *c = stage_fetch(&t, "a", 10, 3 * WAIT_MS);

        CHECK_EQ(c->count, 1);
        CHECK_EQ(c->offsets[0], OLD_RECORDS);
        trio_free(&t);
    }
}

TEST(a_leader_can_stop_during_the_wait_for_metadata)
{
    struct trio t;

    start(&t, arena);
    const int leader = stage_leader(&t);

    delay_metadata(&t, WAIT_MS);
    CHECK_EQ(stage_fetch(&t, "a", 10, 0)->count, 0);
    trio_stop(&t, leader);
    trio_up(&t, leader);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(RESET, "earliest"));
    stage_run_ms(&t, 2 * WAIT_MS);
    CHECK_EQ(stage_fetch(&t, "a", 10, WAIT_MS)->count, OLD_RECORDS);
    trio_free(&t);
}

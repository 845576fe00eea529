/* tests/unit/share_start_test.c: where a share group starts if a broker lags behind the metadata or has no controller. */
#include "broker/controller/broker_catch_up.h"
#include "tests/sim/share_stage.h"

#define RESET "share.auto.offset.reset"

enum { CONTROLLER = 0, CORES = 3, OLD_RECORDS = 5, LAG_MS = 400, WAIT_MS = 3000 };
enum { LONG_LAG_MS = 5500 }; /* several attempts to catch up, but less than a broker's session */

/* The partition has OLD_RECORDS and a leader that is not the controller. The group has the default, "latest", and has never fetched. */
static void start(struct trio *t, struct arena *arena, const char *const *settings)
{
    *t = (struct trio){.count = TRIO_NODES,
                       .cores = CORES,
                       .voter_count = 1,
                       .settings = settings,
                       .arena = arena};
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

        start(&t, arena, NULL);
        delay_metadata(&t, cases[i].lag_ms);
        stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(RESET, cases[i].reset));
        CHECK_EQ(stage_fetch(&t, "a", 10, 3 * WAIT_MS)->count, OLD_RECORDS);
        trio_free(&t);
    }
}

/* Sends the change to the controller. `out` is valid when the call has ended. */
static struct trio_call *set_earliest(struct trio *t,
                                      struct incremental_alter_configs_response *out)
{
    struct incremental_alter_configs_request_config config = {.name = BYTES(RESET),
                                                              .value = BYTES("earliest")};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = RESOURCE_GROUP, .resource_name = GROUP, .configs = {&config, 1}};
    struct incremental_alter_configs_request in = {.resources = {&resource, 1}};

    return trio_call_start(
        t, CONTROLLER, CONTROLLER,
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = out});
}

TEST(the_setting_is_acknowledged_when_a_failed_broker_is_fenced)
{
    struct trio t;

    start(&t, arena, NULL);
    const int failed = stage_leader(&t);

    trio_down(&t, failed);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(RESET, "earliest"));
    CHECK(image_broker_find(trio_image(&t, CONTROLLER), failed)->fenced);
    CHECK_EQ(stage_fetch(&t, "a", 10, WAIT_MS)->count, OLD_RECORDS);
    trio_free(&t);
}

TEST(the_setting_times_out_until_a_live_broker_has_it)
{
    struct incremental_alter_configs_response out;
    struct trio t;

    start(&t, arena, PAIRS("broker.session.timeout.ms", "120000"));
    delay_metadata(&t, 3 * BROKER_CATCH_UP_US / US_PER_MS);
    for (int attempt = 0; attempt < 2;
         attempt++) { /* the second changes nothing, but must wait too */
        struct trio_call *c = set_earliest(&t, &out);

        CHECK(sim_run_until(t.sim, trio_is_true, &c->ended, CONTROLLER_CALL_US));
        CHECK_OK(c->err);
        CHECK_EQ(out.responses.at[0].error_code, KAFKA_REQUEST_TIMED_OUT);
    }
    stage_run_ms(&t, BROKER_CATCH_UP_US / US_PER_MS);
    stage_configure(&t, RESOURCE_GROUP, GROUP, PAIRS(RESET, "earliest"));
    trio_free(&t);
}

/* The core that leads the partition need not be the one that answers the controller. */
TEST(the_setting_waits_for_every_core_of_a_broker)
{
    for (int slow = 0; slow < CORES; slow++) {
        struct incremental_alter_configs_response out;
        struct trio t;

        start(&t, arena, NULL);
        const struct core *core = node_core(t.at[stage_leader(&t)].node, slow);

        sim_thread_pause(core->poller, (uint64_t)LAG_MS * US_PER_MS);
        struct trio_call *c = set_earliest(&t, &out);

        CHECK(sim_run_until(t.sim, trio_is_true, &c->ended, CONTROLLER_CALL_US));
        CHECK_OK(c->err);
        CHECK_EQ(out.responses.at[0].error_code, KAFKA_NONE);
        CHECK_EQ(image_version(core->image), image_version(trio_image(&t, CONTROLLER)));
        trio_free(&t);
    }
}

TEST(the_controller_can_stop_while_the_setting_waits_for_a_broker)
{
    struct incremental_alter_configs_response out;
    struct trio t;

    start(&t, arena, NULL);
    trio_down(&t, stage_leader(&t));
    struct trio_call *c = set_earliest(&t, &out);

    stage_run_ms(&t, LAG_MS);
    CHECK(!c->ended);
    struct core *core = trio_enter(&t, CONTROLLER, TRIO_CORES - 1);

    broker_call_cancel(&c->call);
    trio_leave(core);
    trio_down(&t, CONTROLLER);
    trio_up(&t, CONTROLLER);
    stage_run_ms(&t, 5 * (int64_t)WAIT_MS);
    CHECK_EQ(stage_fetch(&t, "a", 10, WAIT_MS)->count, OLD_RECORDS);
    trio_free(&t);
}

TEST(a_start_without_a_controller_survives_a_restart_of_the_leader)
{
    struct trio t;

    start(&t, arena, NULL);
    const int leader = stage_leader(&t);

    trio_down(&t, CONTROLLER);
    CHECK_EQ(stage_fetch(&t, "a", 10, LAG_MS)->count, 0);
    (void)stage_produce(&t, (struct stage_batch){0});
    trio_down(&t, leader);
    trio_up(&t, leader);
    trio_up(&t, CONTROLLER);
    stage_run_ms(&t, 5 * (int64_t)WAIT_MS);
    const struct stage_call *c = stage_fetch(&t, "a", 10, WAIT_MS);

    CHECK_EQ(c->count, 1);
    CHECK_EQ(c->offsets[0], OLD_RECORDS);
    trio_free(&t);
}

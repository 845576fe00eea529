/* tests/unit/update_features_test.c: turning Kafka's features off and on, on simulated nodes. */
#include "schema/update_features.h"

#include "broker/image/features.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/share_group_heartbeat.h"
#include "schema/streams_group_heartbeat.h"
#include "tests/sim/trio_stage.h"

enum { UPGRADE = 1, DOWNGRADE = 2 };

static const struct caller user = {.principal = BYTES("User:a")};

/* Sets both group.version and share.version. */
static enum kafka_error update(struct trio *t, int16_t group, int16_t share, int8_t type,
                               bool validate_only)
{
    struct update_features_request_feature_update updates[] = {
        {.feature = GROUP_VERSION, .max_version_level = group, .upgrade_type = type},
        {.feature = SHARE_VERSION, .max_version_level = share, .upgrade_type = type}};
    struct update_features_request in = {.feature_updates = {updates, COUNT_OF(updates)},
                                         .validate_only = validate_only};
    struct update_features_response out;

    CHECK_OK(trio_call(t, 0, image_controller_id(trio_image(t, 0)),
                       (struct broker_call){.api = API_UPDATE_FEATURES, .in = &in, .out = &out}));
    sim_run_for(t->sim, SECOND_US);
    return out.error_code;
}

static void check_served(struct trio *t, bool consumer_groups, bool share_groups)
{
    struct consumer_group_heartbeat_request consumer;
    struct consumer_group_heartbeat_response consumer_out;
    struct share_group_heartbeat_request share;
    struct share_group_heartbeat_response share_out;

    consumer_group_heartbeat_request_init(&consumer);
    share_group_heartbeat_request_init(&share);
    consumer.group_id = share.group_id = BYTES("g");
    for (int node = 0; node < t->count; node++) {
        CHECK_OK(trio_call(t, node, node,
                           (struct broker_call){.caller = &user,
                                                .api = API_CONSUMER_GROUP_HEARTBEAT,
                                                .in = &consumer,
                                                .out = &consumer_out}));
        CHECK_EQ(consumer_out.error_code != KAFKA_UNSUPPORTED_VERSION, consumer_groups);
        CHECK_OK(trio_call(t, node, node,
                           (struct broker_call){.caller = &user,
                                                .api = API_SHARE_GROUP_HEARTBEAT,
                                                .in = &share,
                                                .out = &share_out}));
        CHECK_EQ(share_out.error_code != KAFKA_UNSUPPORTED_VERSION, share_groups);
    }
}

static enum kafka_error describe_progress(struct trio *t, const struct caller *caller)
{
    struct describe_share_group_offsets_request_group group = {.group_id = BYTES("g"),
                                                               .topics = {NULL, -1}};
    struct describe_share_group_offsets_request in;
    struct describe_share_group_offsets_response out;

    describe_share_group_offsets_request_init(&in);
    in.groups = (struct describe_share_group_offsets_request_groups){&group, 1};
    CHECK_OK(trio_call(
        t, 0, 0,
        (struct broker_call){
            .caller = caller, .api = API_DESCRIBE_SHARE_GROUP_OFFSETS, .in = &in, .out = &out}));
    return out.groups.at[0].error_code;
}

static void restart_all(struct trio *t, const char *initial_features)
{
    for (int node = 0; node < t->count; node++) {
        trio_down(t, node);
    }
    for (int node = 0; node < t->count; node++) {
        trio_set(t->at[node].config, "weir.initial.features", initial_features);
        trio_up(t, node);
    }
    sim_run_for(t->sim, 10 * (uint64_t)SECOND_US);
}

TEST(initial_levels_are_stored_once_and_only_in_a_new_cluster)
{
    static const char *const settings[] = {
        "weir.initial.features", "group.version=0, share.version = 0,transaction.version=1", NULL};

    for (int count = 1; count <= TRIO_NODES; count += 2) {
        struct trio t = {.count = count, .settings = settings, .arena = arena};

        trio_start(&t);
        check_served(&t, false, false);
        CHECK_EQ(update(&t, 1, 0, UPGRADE, false), KAFKA_NONE); /* a single node's first batch */
        restart_all(&t, "group.version=0,streams.version=0");
        check_served(&t, true, false);
        CHECK_EQ(update(&t, 1, 2, UPGRADE, false), KAFKA_NONE);
        CHECK_EQ(image_kafka_feature(trio_image(&t, 0), TRANSACTION_VERSION_FEATURE), 1);
        CHECK(feature_is_on(trio_image(&t, 0), STREAMS_VERSION_FEATURE));
        trio_free(&t);
    }
}

TEST(features_that_weir_lacks_can_only_be_turned_off)
{
    static const char *const names[] = {"kraft.version", "eligible.leader.replicas.version"};
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        for (int16_t level = 0; level <= 1; level++) {
            struct update_features_request_feature_update change = {
                .feature = bytes_of(names[i]),
                .max_version_level = level,
                .upgrade_type = level == 0 ? DOWNGRADE : UPGRADE};
            struct update_features_request in = {.feature_updates = {&change, 1}};
            struct update_features_response out;

            CHECK_OK(trio_call(
                &t, 0, 0,
                (struct broker_call){.api = API_UPDATE_FEATURES, .in = &in, .out = &out}));
            CHECK_EQ(out.error_code, level == 0 ? KAFKA_NONE : KAFKA_INVALID_UPDATE_VERSION);
            CHECK(level == 0 ||
                  memmem(out.error_message.at, out.error_message.len, "--feature", 9) != NULL);
        }
    }
    trio_free(&t);
}

TEST(invalid_initial_levels_are_rejected)
{
    static const char *const invalid[] = {"group.version",
                                          "=0",
                                          "metadata.version=33",
                                          "group.version=",
                                          "group.version=2,share.version=0",
                                          "group.version=-1",
                                          "group.version=0,group.version=1"};
    int16_t levels[KAFKA_FEATURE_COUNT];
    struct config *config;

    CHECK_OK(config_new(&config));
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        trio_set(config, "weir.initial.features", invalid[i]);
        CHECK_EQ(features_initial(config, levels), ERR_USAGE);
    }
    trio_set(config, "weir.initial.features", "group.version=0");
    CHECK_OK(features_initial(config, levels));
    trio_set(config, "weir.feature.level.max", "3");
    CHECK_EQ(features_initial(config, levels), ERR_USAGE);
    config_free(config);
}

TEST(features_are_turned_off_on_every_node_until_they_are_turned_on)
{
    struct trio t = {.count = 3, .arena = arena};

    trio_start(&t);
    CHECK_EQ(update(&t, 0, 0, UPGRADE, false), KAFKA_INVALID_UPDATE_VERSION);
    CHECK_EQ(update(&t, 0, 3, DOWNGRADE, false), KAFKA_INVALID_UPDATE_VERSION);
    CHECK_EQ(update(&t, 0, 0, DOWNGRADE, true), KAFKA_NONE);
    check_served(&t, true, true);
    CHECK_EQ(update(&t, 0, 0, DOWNGRADE, false), KAFKA_NONE);
    check_served(&t, false, false);
    CHECK_EQ(describe_progress(&t, &user), KAFKA_UNSUPPORTED_VERSION);
    CHECK(describe_progress(&t, NULL) != KAFKA_UNSUPPORTED_VERSION); /* as for a backup */
    CHECK_EQ(update(&t, 1, 0, DOWNGRADE, false), KAFKA_INVALID_UPDATE_VERSION);
    restart_all(&t, "");
    check_served(&t, false, false);
    CHECK_EQ(update(&t, 0, 1, UPGRADE, false), KAFKA_NONE);
    check_served(&t, false, true);
    CHECK_EQ(update(&t, 1, 2, UPGRADE, false), KAFKA_NONE);
    check_served(&t, true, true);
    trio_free(&t);
}

TEST(streams_groups_are_turned_off_and_on)
{
    struct trio t = {.count = 1, .arena = arena};
    struct streams_group_heartbeat_request heartbeat;
    struct streams_group_heartbeat_response response;

    streams_group_heartbeat_request_init(&heartbeat);
    heartbeat.group_id = BYTES("g");
    trio_start(&t);
    for (int16_t level = 0; level <= 1; level++) {
        struct update_features_request_feature_update one = {.feature = STREAMS_VERSION,
                                                             .max_version_level = level,
                                                             .upgrade_type =
                                                                 level == 0 ? DOWNGRADE : UPGRADE};
        struct update_features_request in = {.feature_updates = {&one, 1}};
        struct update_features_response out;

        CHECK_OK(trio_call(
            &t, 0, 0, (struct broker_call){.api = API_UPDATE_FEATURES, .in = &in, .out = &out}));
        CHECK_EQ(out.error_code, KAFKA_NONE);
        CHECK_OK(trio_call(&t, 0, 0,
                           (struct broker_call){.caller = &user,
                                                .api = API_STREAMS_GROUP_HEARTBEAT,
                                                .in = &heartbeat,
                                                .out = &response}));
        CHECK_EQ(response.error_code == KAFKA_UNSUPPORTED_VERSION, level == 0);
        check_served(&t, true, true);
    }
    trio_free(&t);
}

TEST(features_cannot_be_turned_off_below_feature_level_4)
{
    static const char *const settings[] = {"weir.feature.level.max", "3", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};

    trio_start(&t);
    CHECK_EQ(update(&t, 0, 2, DOWNGRADE, false), KAFKA_INVALID_UPDATE_VERSION);
    CHECK_EQ(update(&t, 1, 0, DOWNGRADE, false), KAFKA_INVALID_UPDATE_VERSION);
    CHECK_EQ(update(&t, 1, 2, UPGRADE, false), KAFKA_NONE);
    check_served(&t, true, true);
    CHECK(!feature_is_on(trio_image(&t, 0), STREAMS_VERSION_FEATURE));
    trio_free(&t);
}

/* tests/unit/telemetry_test.c: subscriptions, the two telemetry APIs and their limits, on simulated nodes. */
#include "broker/image/client_subscriptions.h"
#include "broker/metrics/metrics_page.h"
#include "protocol/compression.h"
#include "schema/describe_client_metrics.h"
#include "schema/get_telemetry_subscriptions.h"
#include "schema/incremental_alter_configs.h"
#include "schema/push_telemetry.h"
#include "tests/sim/trio_stage.h"
#include "tests/unit/otlp_builder.h"

enum { SET = 0, DELETE = 1, APPEND = 2 };

#define RETRIES "org.apache.kafka.producer.record.retry.total"

struct fake_client {
    struct trio *t;
    int node;
    struct caller caller;
    struct get_telemetry_subscriptions_response subscription;
};

static struct fake_client client_at(struct trio *t, int node, uint16_t port)
{
    return (struct fake_client){
        .t = t, .node = node, .caller = {.principal = BYTES("User:a"), .peer = {"10.9.9.9", port}}};
}

static struct incremental_alter_configs_response
alter_all(struct trio *t, struct incremental_alter_configs_request_resources resources)
{
    struct incremental_alter_configs_request in = {.resources = resources};
    struct incremental_alter_configs_response out;
    int at = t->at[0].node == NULL;

    CHECK_OK(trio_call(
        t, at, image_controller_id(trio_image(t, at)),
        (struct broker_call){.api = API_INCREMENTAL_ALTER_CONFIGS, .in = &in, .out = &out}));
    sim_run_for(t->sim, SECOND_US / 10);
    return out;
}

static enum kafka_error alter(struct trio *t, const char *name, int8_t operation, const char *key,
                              const char *value)
{
    struct incremental_alter_configs_request_config change = {
        .name = bytes_of(key), .config_operation = operation, .value = bytes_of(value)};
    struct incremental_alter_configs_request_resource resource = {.resource_type =
                                                                      RESOURCE_CLIENT_METRICS,
                                                                  .resource_name = bytes_of(name),
                                                                  .configs = {&change, 1}};

    return alter_all(t, (struct incremental_alter_configs_request_resources){&resource, 1})
        .responses.at[0]
        .error_code;
}

static void set(struct trio *t, const char *name, const char *key, const char *value)
{
    CHECK_EQ(alter(t, name, SET, key, value), KAFKA_NONE);
}

static void start_subscribed(struct trio *t)
{
    trio_start(t);
    set(t, "all", "metrics", "*");
    set(t, "all", "interval.ms", "1000");
}

static enum kafka_error get(struct fake_client *c)
{
    struct get_telemetry_subscriptions_request in = {.client_instance_id =
                                                         c->subscription.client_instance_id};
    struct get_telemetry_subscriptions_response out;

    CHECK_OK(trio_call(
        c->t, c->node, c->node,
        (struct broker_call){
            .caller = &c->caller, .api = API_GET_TELEMETRY_SUBSCRIPTIONS, .in = &in, .out = &out}));
    if (out.error_code == KAFKA_NONE) {
        c->subscription = out;
    }
    return out.error_code;
}

static enum kafka_error push_request(struct fake_client *c, struct push_telemetry_request in)
{
    struct push_telemetry_response out;

    in.client_instance_id = c->subscription.client_instance_id;
    in.subscription_id += c->subscription.subscription_id;
    in.metrics = in.metrics.at == NULL ? BYTES("") : in.metrics;
    CHECK_OK(
        trio_call(c->t, c->node, c->node,
                  (struct broker_call){
                      .caller = &c->caller, .api = API_PUSH_TELEMETRY, .in = &in, .out = &out}));
    return out.error_code;
}

/* Builds a payload with the retry metric and the given number of extra points. */
static struct bytes payload_of(struct trio *t, enum codec codec, int retries, int more)
{
    struct compression *compression = NULL;
    struct buf plain, packed;

    buf_init(&plain, OTLP_BUILT_BYTES_MAX);
    buf_init(&packed, OTLP_BUILT_BYTES_MAX);
    otlp_add(&plain, RETRIES, OTLP_COUNTER, retries, NULL);
    for (int i = 0; i < more; i++) {
        otlp_add(&plain, "lag", OTLP_GAUGE, 0.5,
                 OTLP_LABELS("partition", (const char *)arena_format(t->arena, "%d%c", i, 0).at));
    }
    CHECK_OK(compression_new(&compression));
    CHECK_OK(compression_pack(compression, codec, codec_level_default(codec), buf_view(&plain),
                              &packed));
    struct bytes payload = arena_copy(t->arena, buf_view(&packed));

    compression_free(compression);
    buf_deinit(&plain);
    buf_deinit(&packed);
    return payload;
}

static enum kafka_error push(struct fake_client *c, int retries, int more)
{
    return push_request(
        c, (struct push_telemetry_request){.metrics = payload_of(c->t, CODEC_NONE, retries, more)});
}

static struct describe_client_metrics_response_clients described(struct trio *t, int node,
                                                                 struct bytes client)
{
    struct describe_client_metrics_request in = {.client = client};
    struct describe_client_metrics_response out;

    CHECK_OK(trio_call(
        t, node, node,
        (struct broker_call){.api = API_DESCRIBE_CLIENT_METRICS, .in = &in, .out = &out}));
    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out.clients;
}

static struct bytes requested(struct fake_client *c)
{
    struct bytes text = BYTES("");

    CHECK_EQ(get(c), KAFKA_NONE);
    for (int32_t i = 0; i < c->subscription.requested_metrics.len; i++) {
        text = arena_format(c->t->arena, "%.*s%.*s ", BYTES_ARG(text),
                            BYTES_ARG(c->subscription.requested_metrics.at[i]));
    }
    return arena_format(c->t->arena, "%.*s%d", BYTES_ARG(text), c->subscription.push_interval_ms);
}

static void wait_seconds(struct trio *t, int seconds)
{
    sim_run_for(t->sim, (uint64_t)seconds * SECOND_US);
}

#define NODE_GAUGE(t, name) \
    (node_core((t)->at[0].node, 0)->stats.name + node_core((t)->at[0].node, 1)->stats.name)

/* ---- subscriptions ---- */

TEST(invalid_subscriptions_get_kafkas_errors)
{
    static const struct {
        const char *name, *key, *value;
        enum kafka_error error;
    } cases[] = {
        {"", "metrics", "*", KAFKA_INVALID_REQUEST},
        {"s", "other", "1", KAFKA_INVALID_REQUEST},
        {"s", "interval.ms", "bbb", KAFKA_INVALID_CONFIG},
        {"s", "interval.ms", "99", KAFKA_INVALID_REQUEST},
        {"s", "interval.ms", "3600001", KAFKA_INVALID_REQUEST},
        {"s", "match", "client_id", KAFKA_INVALID_CONFIG},
        {"s", "match", "client_id=", KAFKA_INVALID_CONFIG},
        {"s", "match", "client_id=a=b", KAFKA_INVALID_CONFIG},
        {"s", "match", "user=a", KAFKA_INVALID_CONFIG},
        {"s", "match", "client_id=a,client_source_port=*", KAFKA_INVALID_CONFIG},
        {"s", "match", "client_id=a)|(b", KAFKA_INVALID_CONFIG},
    };
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_SAYS(alter(&t, cases[i].name, SET, cases[i].key, cases[i].value) == cases[i].error,
                   "case %zu", i);
    }
    struct bytes text =
        arena_format(arena, "client_id=%0*d%c", SUBSCRIPTION_PATTERN_BYTES_MAX + 1, 0, 0);
    CHECK_EQ(alter(&t, "s", SET, "match", (const char *)text.at), KAFKA_INVALID_CONFIG);
    text = arena_format(arena, "%0*d%c", SUBSCRIPTION_VALUE_BYTES_MAX + 1, 0, 0);
    CHECK_EQ(alter(&t, "s", SET, "metrics", (const char *)text.at), KAFKA_INVALID_CONFIG);
    CHECK_EQ(client_subscription_count(trio_image(&t, 0)), 0);
    trio_free(&t);
}

TEST(one_request_cannot_exceed_the_limit_of_subscriptions)
{
    struct trio t = {.count = 1, .arena = arena};
    struct incremental_alter_configs_request_config change = {.name = BYTES("metrics"),
                                                              .value = BYTES("a")};
    struct incremental_alter_configs_request_resources all =
        incremental_alter_configs_request_resources_new(arena, SUBSCRIPTIONS_MAX + 1);

    for (int32_t i = 0; i < all.len; i++) {
        all.at[i] = (struct incremental_alter_configs_request_resource){
            .resource_type = RESOURCE_CLIENT_METRICS,
            .resource_name = arena_format(arena, "s%d", i),
            .configs = {&change, 1}};
    }
    trio_start(&t);
    CHECK_EQ(alter_all(&t, all).responses.at[SUBSCRIPTIONS_MAX].error_code, KAFKA_POLICY_VIOLATION);
    CHECK_EQ(client_subscription_count(trio_image(&t, 0)), SUBSCRIPTIONS_MAX);
    set(&t, "s0", "metrics", "b");
    trio_free(&t);
}

TEST(subscriptions_need_feature_level_4)
{
    static const char *const settings[] = {"weir.feature.level.max", "3", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};

    trio_start(&t);
    CHECK_EQ(alter(&t, "s", SET, "metrics", "*"), KAFKA_UNSUPPORTED_VERSION);
    trio_free(&t);
}

TEST(a_client_gets_the_union_of_the_subscriptions_that_match_it)
{
    struct trio t = {.count = 1, .arena = arena};
    struct fake_client a = client_at(&t, 0, 5001), b = client_at(&t, 0, 15001);

    trio_start(&t);
    CHECK_BYTES_EQ(requested(&a), BYTES("300000"));
    set(&t, "one", "metrics", "y, x");
    set(&t, "one", "interval.ms", "600000");
    CHECK_BYTES_EQ(requested(&a), BYTES("x y 300000"));
    set(&t, "two", "match", "client_source_port=500\\d|7,client_source_address=\\Q10.9.9.9");
    set(&t, "two", "interval.ms", "200");
    CHECK_EQ(alter(&t, "two", APPEND, "metrics", "x,w"), KAFKA_NONE);
    CHECK_BYTES_EQ(requested(&a), BYTES("w x y 200"));
    CHECK_BYTES_EQ(requested(&b), BYTES("x y 300000"));
    set(&t, "three", "match", "client_source_port=(?!5).*,client_software_name=unknown");
    set(&t, "three", "metrics", "z,*");
    CHECK_BYTES_EQ(requested(&a), BYTES("w x y 200"));
    CHECK_BYTES_EQ(requested(&b), BYTES("* 300000"));
    set(&t, "three", "match",
        "client_instance_id=(.*)*(.*)*\\1\\2[!?]"); /* exceeds the work limit */
    CHECK_BYTES_EQ(requested(&b), BYTES("x y 300000"));
    trio_free(&t);
}

/* ---- the protocol ---- */

TEST(telemetry_requests_are_throttled_to_the_interval)
{
    struct trio t = {.count = 1, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);

    start_subscribed(&t);
    CHECK_EQ(push(&c, 0, 0), KAFKA_INVALID_REQUEST); /* without an instance id */
    CHECK_EQ(get(&c), KAFKA_NONE);
    CHECK_EQ(get(&c), KAFKA_THROTTLING_QUOTA_EXCEEDED);
    CHECK_EQ(push(&c, 1, 0), KAFKA_NONE);
    CHECK_EQ(push(&c, 2, 0), KAFKA_THROTTLING_QUOTA_EXCEEDED);
    CHECK_EQ(get(&c), KAFKA_THROTTLING_QUOTA_EXCEEDED);
    CHECK_EQ(described(&t, 0, BYTES_NULL).at[0].retries, 1);
    wait_seconds(&t, 1);
    CHECK_EQ(push(&c, 3, 0), KAFKA_NONE);
    c.caller.peer.port++; /* a new connection starts again */
    CHECK_EQ(get(&c), KAFKA_NONE);
    CHECK_EQ(push(&c, 4, 0), KAFKA_NONE);
    CHECK_EQ(push_request(
                 &c, (struct push_telemetry_request){.terminating = true,
                                                     .metrics = payload_of(&t, CODEC_NONE, 5, 0)}),
             KAFKA_NONE);
    wait_seconds(&t, 1);
    CHECK_EQ(push(&c, 6, 0), KAFKA_INVALID_REQUEST);
    struct describe_client_metrics_response_clients all = described(&t, 0, BYTES_NULL);

    CHECK(all.len == 1 && all.at[0].closed && all.at[0].retries == 5 && all.at[0].errors == -1);
    CHECK_EQ(NODE_GAUGE(&t, telemetry_pushes), 4);
    CHECK_EQ(NODE_GAUGE(&t, telemetry_requests_rejected), 5);
    trio_free(&t);
}

TEST(a_client_that_counts_whole_milliseconds_is_not_throttled)
{
    struct trio t = {.count = 1, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);

    start_subscribed(&t);
    CHECK_EQ(get(&c), KAFKA_NONE);
    for (int i = 1; i <= 3; i++) {
        uint64_t next_us = sim_now(t.sim) + SECOND_US - US_PER_MS;

        CHECK_EQ(push(&c, i, 0), KAFKA_NONE);
        sim_run_for(t.sim, next_us - sim_now(t.sim));
    }
    trio_free(&t);
}

TEST(bad_pushes_get_kafkas_errors)
{
    static const char *const settings[] = {"telemetry.max.bytes", "2000", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};
    const struct {
        struct push_telemetry_request in;
        enum kafka_error error, of_next_get;
    } cases[] = {
        {{.subscription_id = 1}, KAFKA_UNKNOWN_SUBSCRIPTION_ID, KAFKA_NONE},
        {{.compression_type = 5}, KAFKA_UNSUPPORTED_COMPRESSION_TYPE, KAFKA_NONE},
        {{.compression_type = -1}, KAFKA_UNSUPPORTED_COMPRESSION_TYPE, KAFKA_NONE},
        {{.metrics = payload_of(&t, CODEC_NONE, 0, 100)},
         KAFKA_TELEMETRY_TOO_LARGE,
         KAFKA_THROTTLING_QUOTA_EXCEEDED},
        {{.compression_type = CODEC_ZSTD, .metrics = payload_of(&t, CODEC_ZSTD, 0, 100)},
         KAFKA_TELEMETRY_TOO_LARGE,
         KAFKA_THROTTLING_QUOTA_EXCEEDED},
        {{.compression_type = CODEC_GZIP, .metrics = BYTES("not gzip")},
         KAFKA_INVALID_RECORD,
         KAFKA_THROTTLING_QUOTA_EXCEEDED},
        {{.metrics = BYTES("\x0a\x05x")}, KAFKA_INVALID_RECORD, KAFKA_THROTTLING_QUOTA_EXCEEDED},
        {{.compression_type = CODEC_ZSTD}, KAFKA_NONE, KAFKA_THROTTLING_QUOTA_EXCEEDED}, /* empty */
    };

    start_subscribed(&t);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct fake_client c = client_at(&t, 0, 5001);
        char id[UUID_TEXT_BYTES + 1];

        CHECK_EQ(get(&c), KAFKA_NONE);
        CHECK_EQ(c.subscription.telemetry_max_bytes, 2000);
        CHECK_SAYS(push_request(&c, cases[i].in) == cases[i].error, "case %zu", i);
        CHECK_SAYS(get(&c) == cases[i].of_next_get, "case %zu", i);
        uuid_text(c.subscription.client_instance_id, id);
        struct describe_client_metrics_response_clients found = described(&t, 0, bytes_of(id));

        CHECK_BYTES_EQ(found.len == 0 ? BYTES("not listed") : found.at[0].problem,
                       cases[i].error == KAFKA_TELEMETRY_TOO_LARGE ? BYTES("too_large")
                       : cases[i].error == KAFKA_INVALID_RECORD    ? BYTES("invalid")
                                                                   : BYTES("not listed"));
    }
    trio_free(&t);
}

TEST(old_metrics_do_not_outlive_a_rejected_or_empty_push)
{
    static const char *const settings[] = {"telemetry.max.bytes", "2000", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);

    start_subscribed(&t);
    CHECK_EQ(get(&c), KAFKA_NONE);
    CHECK_EQ(push(&c, 1, 0), KAFKA_NONE);
    wait_seconds(&t, 1);
    CHECK_EQ(push(&c, 2, 100), KAFKA_TELEMETRY_TOO_LARGE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).at[0].retries, -1);
    wait_seconds(&t, 1);
    CHECK_EQ(push(&c, 3, 0), KAFKA_NONE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).at[0].problem.len, 0);
    wait_seconds(&t, 1);
    CHECK_EQ(push_request(&c, (struct push_telemetry_request){.metrics = BYTES("")}), KAFKA_NONE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).len, 0);
    wait_seconds(&t, 1);
    CHECK_EQ(push(&c, 4, 0), KAFKA_NONE);
    CHECK_EQ(push_request(&c, (struct push_telemetry_request){.terminating = true}), KAFKA_NONE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).at[0].retries, 4);
    trio_free(&t);
}

TEST(every_accepted_compression_is_read)
{
    struct trio t = {.count = 1, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);
    char id[UUID_TEXT_BYTES + 1];

    start_subscribed(&t);
    CHECK_EQ(get(&c), KAFKA_NONE);
    uuid_text(c.subscription.client_instance_id, id);
    CHECK_EQ(c.subscription.accepted_compression_types.len, CODEC_COUNT - 1);
    for (int32_t i = 0; i < c.subscription.accepted_compression_types.len; i++) {
        int8_t codec = c.subscription.accepted_compression_types.at[i];

        CHECK_EQ(push_request(&c,
                              (struct push_telemetry_request){
                                  .compression_type = codec,
                                  .metrics = payload_of(&t, (enum codec)codec, i, 2)}),
                 KAFKA_NONE);
        struct describe_client_metrics_response_clients found = described(&t, 0, bytes_of(id));

        CHECK(found.len == 1 && found.at[0].retries == i && found.at[0].points.len == 3);
        CHECK_BYTES_EQ(found.at[0].points.at[1].labels, BYTES("partition=1"));
        wait_seconds(&t, 1);
    }
    CHECK_EQ(described(&t, 0, BYTES("another")).len, 0);
    trio_free(&t);
}

TEST(a_client_follows_changes_of_the_subscriptions)
{
    struct trio t = {.count = 1, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);

    start_subscribed(&t);
    CHECK_EQ(get(&c), KAFKA_NONE);
    set(&t, "other", "match", "client_source_port=1");
    CHECK_EQ(push(&c, 1, 0), KAFKA_NONE);
    set(&t, "all", "match", "client_source_port=1");
    CHECK_EQ(push(&c, 2, 0), KAFKA_UNKNOWN_SUBSCRIPTION_ID);
    CHECK_BYTES_EQ(requested(&c), BYTES("300000"));
    CHECK_EQ(push(&c, 3, 0), KAFKA_NONE); /* unrequested, so it is not kept */
    CHECK_EQ(described(&t, 0, BYTES_NULL).len, 0);
    CHECK_EQ(alter(&t, "all", DELETE, "match", ""), KAFKA_NONE);
    CHECK_BYTES_EQ(requested(&c), BYTES("* 1000"));
    CHECK_EQ(push(&c, 4, 0), KAFKA_NONE);
    CHECK_EQ(alter(&t, "other", DELETE, "match", ""), KAFKA_NONE);
    CHECK_EQ(alter(&t, "all", DELETE, "metrics", ""), KAFKA_NONE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).len, 1);
    CHECK_EQ(alter(&t, "all", DELETE, "interval.ms", ""), KAFKA_NONE);
    CHECK_EQ(NODE_GAUGE(&t, telemetry_clients) + NODE_GAUGE(&t, telemetry_bytes), 0);
    trio_free(&t);
}

TEST(a_client_continues_on_another_broker_and_after_a_restart)
{
    struct trio t = {.count = 3, .arena = arena};
    struct fake_client c = client_at(&t, 0, 5001);

    start_subscribed(&t);
    wait_seconds(&t, 1);
    CHECK_EQ(get(&c), KAFKA_NONE);
    CHECK_EQ(push(&c, 1, 0), KAFKA_NONE);
    trio_down(&t, 0);
    c.node = 1;
    CHECK_EQ(push(&c, 2, 0), KAFKA_NONE);
    trio_up(&t, 0);
    wait_seconds(&t, 10);
    c.node = 0;
    CHECK_EQ(push(&c, 3, 0), KAFKA_NONE);
    CHECK_EQ(described(&t, 0, BYTES_NULL).at[0].retries, 3);
    wait_seconds(&t, 45);
    CHECK(described(&t, 1, BYTES_NULL).at[0].age_ms >= 55000);
    wait_seconds(&t, 10);
    CHECK_EQ(described(&t, 1, BYTES_NULL).len, 0);
    CHECK_EQ(described(&t, 0, BYTES_NULL).len, 1);
    trio_free(&t);
}

/* ---- limits ---- */

TEST(full_telemetry_memory_drops_points_first_and_evicts_no_reporting_client)
{
    enum { MEMORY_BYTES = 40000, CLIENTS = 300 };
    static const char *const settings[] = {"weir.telemetry.memory.bytes", "40000", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};
    struct fake_client first = client_at(&t, 0, 1);
    char id[UUID_TEXT_BYTES + 1];
    int32_t without_points = 0;

    start_subscribed(&t);
    CHECK_EQ(get(&first), KAFKA_NONE);
    CHECK_EQ(push(&first, 7, 100), KAFKA_NONE);
    for (int i = 0; i < CLIENTS; i++) {
        struct fake_client c = client_at(&t, 0, (uint16_t)(2 + i));

        CHECK_EQ(get(&c), KAFKA_NONE);
        CHECK(i < CLIENTS / 2 || push(&c, 1, 100) == KAFKA_NONE);
        CHECK(NODE_GAUGE(&t, telemetry_bytes) <= MEMORY_BYTES);
    }
    struct describe_client_metrics_response_clients all = described(&t, 0, BYTES_NULL);

    for (int32_t i = 0; i < all.len; i++) {
        without_points += all.at[i].points_dropped == 101 && all.at[i].retries == 1 &&
                          bytes_equal(all.at[i].problem, BYTES("no_memory"));
    }
    CHECK(without_points > all.len / 2 && all.len < CLIENTS / 2);
    CHECK_EQ(NODE_GAUGE(&t, telemetry_points_dropped),
             101 * (CLIENTS / 2 + 1 - (all.len - without_points)));
    uuid_text(first.subscription.client_instance_id, id);
    CHECK_EQ(described(&t, 0, bytes_of(id)).at[0].points.len, 101);
    wait_seconds(&t, 61);
    CHECK_EQ(NODE_GAUGE(&t, telemetry_clients) + NODE_GAUGE(&t, telemetry_bytes), 0);
    trio_free(&t);
}

static void page_done(void *is_done, struct metrics_page *page)
{
    (void)page;
    *(bool *)is_done = true;
}

static int lines_of_page(struct trio *t, const char *start)
{
    struct core *zero = trio_enter(t, 0, 0);
    struct metrics_page *page = NULL;
    bool is_done = false;
    int count = 0;

    CHECK_OK(metrics_page_start(zero, METRICS_NAMES_ALL, page_done, &is_done, &page));
    trio_leave(zero);
    CHECK(sim_run_until(t->sim, trio_is_true, &is_done, TRIO_PATIENCE_US));
    for (struct bytes rest = metrics_page_text(page); rest.len > 0;
         rest = bytes_slice(rest, (size_t)bytes_find(rest, '\n') + 1, rest.len)) {
        count += bytes_starts_with(rest, bytes_of(start));
    }
    metrics_page_free(page);
    return count;
}

TEST(the_metrics_page_keeps_its_limit_of_client_series_and_prefers_summaries)
{
    static const char *const settings[] = {"weir.telemetry.series.max", "55", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};

    start_subscribed(&t);
    CHECK_EQ(lines_of_page(&t, "# TYPE weir_client_"), 0);
    for (int i = 0; i < 10; i++) {
        struct fake_client c = client_at(&t, 0, (uint16_t)(1 + i));

        CHECK_EQ(get(&c), KAFKA_NONE);
        CHECK_EQ(push(&c, 1, 9), KAFKA_NONE);
    }
    CHECK_EQ(lines_of_page(&t, "weir_client_info{"), 10);
    CHECK_EQ(lines_of_page(&t, "weir_client_retries_total{"), 10);
    CHECK_EQ(lines_of_page(&t, "weir_client_errors_total{"), 0);
    CHECK_EQ(lines_of_page(&t, "weir_client_metric_total{"), 2);
    CHECK_EQ(lines_of_page(&t, "weir_client_metric_value{"), 18);
    CHECK_EQ(lines_of_page(&t, "weir_client_series_left_out 80\n"), 1);
    trio_free(&t);
}

/* tests/sim/everything/telemetry.c: a client pushes a counter to any broker, while its subscription changes.
 *
 * The client must get no error after which a Java client stops for good, and no broker may report a value that was not pushed to it.
 */
#include "protocol/registry/protobuf/encoding.h"
#include "schema/describe_client_metrics.h"
#include "schema/get_telemetry_subscriptions.h"
#include "schema/incremental_alter_configs.h"
#include "schema/push_telemetry.h"
#include "tests/sim/everything/world.h"

enum { CHANGE_PERCENT = 10, PAYLOAD_BYTES_MAX = 256, RESOURCE_SUBSCRIPTION = 16, DELETE = 1 };

struct telemetry_model {
    struct uuid instance;
    int32_t subscription_id;
    bool is_subscribed;
    int64_t pushed; /* the counter's latest value */
};

static void change_subscription(struct world *w)
{
    struct incremental_alter_configs_request_config changes[] = {
        {.name = BYTES("metrics"), .value = world_below(w, 2) == 0 ? BYTES("*") : BYTES("org.")},
        {.name = BYTES("interval.ms"), .value = BYTES("100")}};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = RESOURCE_SUBSCRIPTION,
        .resource_name = BYTES("s"),
        .configs = {changes, COUNT_OF(changes)}};
    struct incremental_alter_configs_request rq = {.resources = {&resource, 1}};
    struct incremental_alter_configs_response rs;

    if (world_chance(w, CHANGE_PERCENT)) {
        changes[0].config_operation = changes[1].config_operation = DELETE;
    }
    (void)script_try(w->admin, world_any_broker(w), API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs);
}

static void subscribe(struct world *w, struct telemetry_model *m, int broker)
{
    struct get_telemetry_subscriptions_request rq = {.client_instance_id = m->instance};
    struct get_telemetry_subscriptions_response rs;

    if (!script_try(w->admin, broker, API_GET_TELEMETRY_SUBSCRIPTIONS, &rq, &rs) ||
        rs.error_code == KAFKA_THROTTLING_QUOTA_EXCEEDED) {
        return;
    }
    SCENARIO_CHECK(rs.error_code == KAFKA_NONE, "GetTelemetrySubscriptions got error %d",
                   rs.error_code);
    m->instance = rs.client_instance_id;
    m->subscription_id = rs.subscription_id;
    m->is_subscribed = rs.requested_metrics.len > 0;
}

static struct bytes payload_of(struct world *w, int64_t retries)
{
    struct buf out;
    struct protobuf_writer p = {.out = &out};

    buf_init(&out, PAYLOAD_BYTES_MAX);
    size_t resource = protobuf_begin(&p, 1), scope = protobuf_begin(&p, 2),
           metric = protobuf_begin(&p, 2);

    protobuf_put_bytes(&p, 1, BYTES("org.apache.kafka.producer.record.retry.total"));
    size_t sum = protobuf_begin(&p, 7), point = protobuf_begin(&p, 1);

    protobuf_put_tag(&p, 6, PROTOBUF_WIRE_FIXED64);
    protobuf_put_bits(&p, PROTOBUF_WIRE_FIXED64, (uint64_t)retries);
    protobuf_end(&p, point);
    protobuf_end(&p, sum);
    protobuf_end(&p, metric);
    protobuf_end(&p, scope);
    protobuf_end(&p, resource);
    struct bytes payload = arena_copy(&w->scratch, buf_view(&out));

    buf_deinit(&out);
    return payload;
}

/* The broker may have forgotten the client since the push, but it cannot have an older value. */
static void check_reported(struct world *w, const struct telemetry_model *m, int broker)
{
    struct describe_client_metrics_request rq = {.client = BYTES_NULL};
    struct describe_client_metrics_response rs;

    if (!script_try(w->admin, broker, API_DESCRIBE_CLIENT_METRICS, &rq, &rs)) {
        return;
    }
    for (int32_t i = 0; i < rs.clients.len; i++) {
        SCENARIO_CHECK(!uuid_equal(rs.clients.at[i].instance_id, m->instance) ||
                           rs.clients.at[i].retries == m->pushed,
                       "broker %d reports %" PRId64 " after a push of %" PRId64, broker,
                       rs.clients.at[i].retries, m->pushed);
    }
}

static void push(struct world *w, struct telemetry_model *m, int broker)
{
    struct push_telemetry_request rq = {.client_instance_id = m->instance,
                                        .subscription_id = m->subscription_id,
                                        .metrics = payload_of(w, ++m->pushed)};
    struct push_telemetry_response rs;

    if (!script_try(w->admin, broker, API_PUSH_TELEMETRY, &rq, &rs)) {
        /* This push may still arrive after a later one. So the client continues as a new
         * instance. */
        m->instance = (struct uuid){0};
        m->is_subscribed = false;
    } else if (rs.error_code == KAFKA_UNKNOWN_SUBSCRIPTION_ID) {
        m->is_subscribed = false;
    } else if (rs.error_code != KAFKA_THROTTLING_QUOTA_EXCEEDED) {
        SCENARIO_CHECK(rs.error_code == KAFKA_NONE, "PushTelemetry got error %d", rs.error_code);
        check_reported(w, m, broker);
    }
}

static void act(struct world *w, void *state)
{
    struct telemetry_model *m = state;

    if (world_chance(w, CHANGE_PERCENT)) {
        change_subscription(w);
    } else if (m->is_subscribed) {
        push(w, m, world_any_broker(w));
    } else {
        subscribe(w, m, world_any_broker(w));
    }
}

const struct part telemetry_part = {.state_bytes = sizeof(struct telemetry_model), .act = act};

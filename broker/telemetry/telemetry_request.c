/* broker/telemetry/telemetry_request.c: the rules of the telemetry protocol, with Kafka's errors in Kafka's order.
 *
 * A client may ask for its subscription once per interval, and again at once if the subscription has changed or a push told it to. It
 * may push at any time after that request, and then once per interval. The subscription id depends only on the instance id and on
 * what is requested, so a client can continue on any broker.
 *
 * Java clients turn telemetry off for good after an error that they do not expect. So a client for which there is no room is served
 * without a session, and a lack of memory is reported as throttling.
 */
#include "broker/telemetry/telemetry_request.h"

#include "base/crc32c.h"
#include "broker/telemetry/telemetry_core.h"
#include "protocol/compression.h"

enum { EARLY_MS_MAX = 2 };

/* A request on its way to the client instance's core and back. That core may use the request's arena meanwhile. */
struct visit {
    struct message message;
    struct request *rq;
    struct telemetry_identity who;
    enum kafka_error (*serve)(struct visit *v);
    const struct push_telemetry_request *push;
    struct get_telemetry_subscriptions_response *subscription;
    enum kafka_error *error;
    /* Set on the instance's core. */
    struct core *core;
    const struct client_subscriptions *subscriptions;
    struct telemetry_client *client; /* NULL if there is no room */
    struct telemetry_session *session;
    struct client_demand demand; /* valid if `metrics` is not NULL */
};

/* ---- old clients ---- */

enum { VERSION_PARTS = 3, PART_LIMIT = 1000, FIRST_CORRECT_VERSION = 2010001 };

/* Returns what follows the first `word` in `text`, or null if there is none. */
static struct bytes after(struct bytes text, struct bytes word)
{
    for (size_t at = 0; at < text.len; at++) {
        if (bytes_starts_with(bytes_slice(text, at, text.len), word)) {
            return bytes_slice(text, at + word.len, text.len);
        }
    }
    return BYTES_NULL;
}

/* "v2.10.1-RC1" becomes 2010001. Missing parts count as 0. */
static int32_t version_number(struct bytes text)
{
    size_t at = bytes_starts_with(text, BYTES("v"));
    int32_t number = 0;

    for (int i = 0; i < VERSION_PARTS; i++, at++) {
        int32_t part = 0;

        for (; at < text.len && text.at[at] >= '0' && text.at[at] <= '9'; at++) {
            part = MIN(part * 10 + (text.at[at] - '0'), PART_LIMIT - 1);
        }
        number = number * PART_LIMIT + part;
    }
    return number;
}

/* librdkafka before 2.10.1 misreads every metric prefix but the last. If none of its metrics matches, it sends a null payload, and
 * 2.5.0 aborts the process. These clients have only a few metrics, so the broker requests all of them.
 *
 * Some bindings report only librdkafka's version. Others put their own first, as in "0.2.0-librdkafka-2.6.0". */
static bool is_old_librdkafka(struct bytes name, struct bytes version)
{
    struct bytes library = after(version, BYTES("rdkafka-"));

    if (library.at == NULL && after(name, BYTES("rdkafka")).at == NULL &&
        !bytes_starts_with(name, BYTES("confluent-kafka-"))) {
        return false;
    }
    return version_number(library.at != NULL ? library : version) < FIRST_CORRECT_VERSION;
}

/* ---- subscriptions ---- */

static enum err match_subscriptions(struct visit *v)
{
    struct arena *arena = v->rq->arena;
    struct bytes software = v->who.software;
    ptrdiff_t space = bytes_find(software, ' ');
    char id[UUID_TEXT_BYTES + 1];

    if (v->demand.metrics != NULL) {
        return OK;
    }
    uuid_text(v->who.id, id);
    const struct bytes client[SELECTOR_COUNT] = {
        [SELECTOR_INSTANCE_ID] = bytes_of(id),
        [SELECTOR_CLIENT_ID] = v->who.client_id,
        [SELECTOR_SOFTWARE_NAME] =
            space < 0 ? BYTES("unknown") : bytes_slice(software, 0, (size_t)space),
        [SELECTOR_SOFTWARE_VERSION] =
            space < 0 ? BYTES("unknown") : bytes_slice(software, (size_t)space + 1, software.len),
        [SELECTOR_SOURCE_ADDRESS] = bytes_of(v->who.peer.host),
        [SELECTOR_SOURCE_PORT] = arena_format(arena, "%d", v->who.peer.port),
    };

    TRY(client_subscriptions_match(v->subscriptions, client, arena, &v->demand));
    if (v->demand.metric_count > 0 &&
        is_old_librdkafka(client[SELECTOR_SOFTWARE_NAME], client[SELECTOR_SOFTWARE_VERSION])) {
        v->demand.metrics[0] = BYTES("*");
        v->demand.metric_count = 1;
    }
    return OK;
}

/* Brings the session up to date with the subscriptions. */
static enum err refresh_session(struct visit *v, uint64_t generation)
{
    struct telemetry_session *s = v->session;

    if (s->generation == generation) {
        return OK;
    }
    TRY(match_subscriptions(v));
    s->generation = generation;
    s->subscription_id =
        (int32_t)crc32c(v->demand.checksum, (struct bytes){v->who.id.at, sizeof(v->who.id.at)});
    s->interval_ms = v->demand.interval_ms;
    s->wants_metrics = v->demand.metric_count > 0;
    s->next_get_us = s->next_push_us = 0;
    if (!s->wants_metrics && v->client != NULL) {
        telemetry_client_store(v->client, NULL);
    }
    return OK;
}

/* Clients count whole milliseconds, so a punctual one can arrive slightly before its interval has passed. */
static uint64_t after_interval_us(const struct visit *v)
{
    return v->rq->received_us + (uint64_t)(v->session->interval_ms - EARLY_MS_MAX) * US_PER_MS;
}

static int32_t payload_bytes_max(const struct visit *v)
{
    return (int32_t)config_i64(v->core->config, CONFIG_TELEMETRY_MAX_BYTES);
}

static enum kafka_error serve_get(struct visit *v)
{
    static const int8_t codecs[] = {CODEC_ZSTD, CODEC_LZ4, CODEC_GZIP, CODEC_SNAPPY};
    struct get_telemetry_subscriptions_response *out = v->subscription;

    if (v->rq->received_us < v->session->next_get_us || match_subscriptions(v) != OK) {
        return KAFKA_THROTTLING_QUOTA_EXCEEDED;
    }
    v->session->next_get_us = after_interval_us(v);
    v->session->next_push_us = 0;
    out->client_instance_id = v->who.id;
    out->subscription_id = v->session->subscription_id;
    out->push_interval_ms = v->session->interval_ms;
    out->telemetry_max_bytes = payload_bytes_max(v);
    out->delta_temporality = false; /* totals survive a lost push and a change of broker */
    out->requested_metrics = (struct string_array){v->demand.metrics, v->demand.metric_count};
    out->accepted_compression_types = int8_array_new(v->rq->arena, COUNT_OF(codecs));
    for (int32_t i = 0; i < out->accepted_compression_types.len; i++) {
        out->accepted_compression_types.at[i] = codecs[i];
    }
    return KAFKA_NONE;
}

/* ---- pushes ---- */

static enum kafka_error check_push(struct visit *v)
{
    const struct push_telemetry_request *in = v->push;
    struct telemetry_session *s = v->session;

    if (s->is_terminated) {
        return KAFKA_INVALID_REQUEST;
    }
    s->is_terminated = in->terminating;
    if (v->rq->received_us < s->next_push_us && !in->terminating) {
        return KAFKA_THROTTLING_QUOTA_EXCEEDED;
    }
    s->next_push_us = after_interval_us(v);
    s->next_get_us = 0; /* the next two errors make the client ask for its subscription */
    if (in->subscription_id != s->subscription_id) {
        return KAFKA_UNKNOWN_SUBSCRIPTION_ID;
    }
    if (!codec_known(in->compression_type)) {
        return KAFKA_UNSUPPORTED_COMPRESSION_TYPE;
    }
    s->next_get_us = s->next_push_us;
    return in->metrics.len > (size_t)payload_bytes_max(v) ? KAFKA_TELEMETRY_TOO_LARGE : KAFKA_NONE;
}

/* Fails with ERR_LIMIT if the payload decompresses to more than telemetry.max.bytes. */
static enum err read_payload(struct visit *v, struct client_metrics *out)
{
    const struct push_telemetry_request *in = v->push;
    struct core *c = v->core;
    struct buf plain;

    if (in->compression_type == CODEC_NONE) {
        return client_metrics_read(in->metrics, out);
    }
    TRY(c->compression == NULL ? compression_new(&c->compression) : OK);
    buf_init(&plain, (size_t)payload_bytes_max(v));
    enum err e =
        compression_unpack(c->compression, (enum codec)in->compression_type, in->metrics, &plain);

    e = e == OK ? client_metrics_read(buf_view(&plain), out) : e;
    buf_deinit(&plain);
    return e;
}

static enum kafka_error store_push(struct visit *v)
{
    struct client_metrics metrics = {0};

    /* The client has none of the requested metrics. Remove the metrics of an earlier subscription, which would otherwise stay as
     * long as the client sends requests. */
    if (v->push->metrics.len == 0) {
        if (v->client != NULL && !v->push->terminating) {
            telemetry_client_store(v->client, NULL);
        }
        return KAFKA_NONE;
    }
    enum err e = read_payload(v, &metrics);

    if (e != OK) {
        return e == ERR_NOMEM   ? KAFKA_THROTTLING_QUOTA_EXCEEDED
               : e == ERR_LIMIT ? KAFKA_TELEMETRY_TOO_LARGE
                                : KAFKA_INVALID_RECORD;
    }
    if (v->client != NULL) {
        telemetry_client_store(v->client, &metrics);
    } else {
        client_metrics_drop_points(&metrics);
        telemetry_warn(v->core, &v->who, PUSH_NO_MEMORY);
    }
    v->core->stats.telemetry_points_dropped += (uint64_t)metrics.dropped_count;
    return KAFKA_NONE;
}

/* The Java client logs these errors only at debug level. So the reason replaces the client's metrics, where an operator sees it. */
static void store_rejection(struct visit *v, enum push_problem problem)
{
    struct client_metrics none = client_metrics_rejected(problem);

    if (v->client != NULL) {
        telemetry_client_store(v->client, &none);
    }
    telemetry_warn(v->core, &v->who, problem);
}

static enum kafka_error serve_push(struct visit *v)
{
    enum kafka_error error = check_push(v);

    /* Store only metrics that a subscription requests, so that other clients cannot add series to the metrics page. */
    if (v->session->wants_metrics) {
        error = error == KAFKA_NONE ? store_push(v) : error;
        if (error == KAFKA_TELEMETRY_TOO_LARGE || error == KAFKA_INVALID_RECORD) {
            store_rejection(v, error == KAFKA_INVALID_RECORD ? PUSH_INVALID : PUSH_TOO_LARGE);
        }
    }
    v->core->stats.telemetry_pushes += error == KAFKA_NONE;
    return error;
}

/* ---- between the cores ---- */

static enum kafka_error serve_with_session(struct visit *v)
{
    struct telemetry_session untracked = {0};
    uint64_t generation = 0;

    if (telemetry_subscriptions(v->core, &v->subscriptions, &generation) != OK) {
        return KAFKA_THROTTLING_QUOTA_EXCEEDED;
    }
    v->client = telemetry_client_get(v->core, &v->who);
    v->session = v->client == NULL ? &untracked : &v->client->session;
    enum kafka_error error =
        refresh_session(v, generation) == OK ? v->serve(v) : KAFKA_THROTTLING_QUOTA_EXCEEDED;

    if (v->client != NULL) {
        telemetry_client_renew(v->client);
    }
    v->session = NULL;
    return error;
}

static void returned(struct core *on, struct message *m)
{
    (void)on;
    request_release(CONTAINER_OF(m, struct visit, message)->rq);
}

static void arrived(struct core *on, struct message *m)
{
    struct visit *v = CONTAINER_OF(m, struct visit, message);

    v->core = on;
    *v->error = serve_with_session(v);
    on->stats.telemetry_requests_rejected += *v->error != KAFKA_NONE;
    m->run = returned;
    mailbox_send(on, v->rq->core->index, m);
}

static void start_visit(struct request *rq, struct uuid id, const struct visit *what)
{
    struct visit *v = ARENA_NEW(rq->arena, struct visit);

    if (v == NULL) {
        return;
    }
    *v = *what;
    v->message.run = arrived;
    v->rq = rq;
    v->who = (struct telemetry_identity){.id = id,
                                         .peer = rq->caller.peer,
                                         .client_id = rq->client_id,
                                         .software = arena_copy(rq->arena, rq->client_software),
                                         .principal = caller_principal(&rq->caller)};
    request_hold(rq);
    mailbox_send(rq->core, telemetry_core_of(rq->core, id), &v->message);
}

void telemetry_get_subscriptions(struct request *rq,
                                 const struct get_telemetry_subscriptions_request *in,
                                 struct get_telemetry_subscriptions_response *out)
{
    struct uuid id = in->client_instance_id;

    if (uuid_is_zero(id)) {
        uint64_t high = env_random(rq->core->env);

        id = uuid_random(high, env_random(rq->core->env));
    }
    start_visit(
        rq, id,
        &(struct visit){.serve = serve_get, .subscription = out, .error = &out->error_code});
}

void telemetry_push(struct request *rq, const struct push_telemetry_request *in,
                    struct push_telemetry_response *out)
{
    /* Kafka reserves this id and the zero id. */
    const struct uuid reserved = {.at[sizeof(reserved.at) - 1] = 1};

    if (uuid_is_zero(in->client_instance_id) || uuid_equal(in->client_instance_id, reserved)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        rq->core->stats.telemetry_requests_rejected++;
        return;
    }
    start_visit(rq, in->client_instance_id,
                &(struct visit){.serve = serve_push, .push = in, .error = &out->error_code});
}

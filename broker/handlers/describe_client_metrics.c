/* broker/handlers/describe_client_metrics.c: DescribeClientMetrics, one of Weir's own requests: what clients pushed to this node.
 *
 * The request goes from core to core, and each adds copies of its clients. Access to topics is checked afterwards, on the request's core.
 */
#include "schema/describe_client_metrics.h"
#include "broker/handlers/handler.h"

#include "broker/core/collect.h"
#include "broker/security/access.h"
#include "broker/telemetry/telemetry_snapshot.h"

enum { CLIENTS_DESCRIBED_MAX = 10000, POINTS_DESCRIBED_BYTES_MAX = 1 << 20 };

struct description {
    struct core_collect collect;
    struct request *rq;
    struct bytes client; /* the request's filter */
    struct describe_client_metrics_response *out;
    struct telemetry_snapshot snapshot;
    size_t points_bytes;
};

static bool is_named(const struct telemetry_identity *who, struct bytes name)
{
    struct uuid id;

    return bytes_equal(who->client_id, bytes_slice(name, 0, TELEMETRY_NAME_BYTES_KEPT)) ||
           (name.len == UUID_TEXT_BYTES && uuid_parse(name, &id) == OK && uuid_equal(id, who->id));
}

static bool copy_clients(struct core *on, struct core_collect *collect)
{
    struct description *d = CONTAINER_OF(collect, struct description, collect);
    bool with_points = d->client.at != NULL;

    for (const struct telemetry_client *c = NULL; (c = telemetry_client_next(on, c)) != NULL;) {
        size_t bytes = with_points ? c->metrics.points_bytes : 0;

        if (with_points && !is_named(&c->identity, d->client)) {
            continue;
        }
        if (d->snapshot.count == CLIENTS_DESCRIBED_MAX ||
            d->points_bytes + bytes > POINTS_DESCRIBED_BYTES_MAX) {
            d->out->left_out++;
            continue;
        }
        d->points_bytes += bytes;
        telemetry_snapshot_add(&d->snapshot, c, with_points);
    }
    return false;
}

/* Java clients replace the dots in a topic's name with underscores, so the label may stand for a topic with a similar name. */
static bool may_see_topic(const struct request *rq, struct bytes label)
{
    const struct image_topic *topic =
        rq->image == NULL ? NULL : image_topic_alike(rq->image, label);

    return access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, topic == NULL ? label : topic->name);
}

/* Returns the labels as text, or null if the caller may not see the point. */
static struct bytes labels_text(const struct request *rq, struct bytes labels)
{
    const char *key, *value;
    uint8_t *text = arena_alloc(rq->arena, labels.len);
    size_t len = 0;

    while (text != NULL && client_label_next(&labels, &key, &value)) {
        if (strcmp(key, "topic") == 0 && !may_see_topic(rq, bytes_of(value))) {
            return BYTES_NULL;
        }
        size_t key_len = strlen(key), value_len = strlen(value);

        memcpy(text + len, key, key_len + 1 + value_len + 1);
        text[len + key_len] = '=';
        len += key_len + 1 + value_len + 1;
        text[len - 1] = ',';
    }
    return (struct bytes){text, len == 0 ? 0 : len - 1};
}

static void describe_client(struct request *rq, const struct telemetry_copy *from,
                            struct describe_client_metrics_response_client *to)
{
    struct bytes rest = from->points;
    struct client_point p;

    to->instance_id = from->identity.id;
    to->client_id = from->identity.client_id;
    to->software = from->identity.software;
    to->principal = from->identity.principal;
    to->host = bytes_of(from->identity.peer.host);
    to->port = from->identity.peer.port;
    to->age_ms = (int64_t)(from->age_us / US_PER_MS);
    to->closed = from->is_closed;
    to->latency_avg_us = from->figures[FIGURE_LATENCY_AVG_US];
    to->latency_max_us = from->figures[FIGURE_LATENCY_MAX_US];
    to->errors = from->figures[FIGURE_ERRORS];
    to->retries = from->figures[FIGURE_RETRIES];
    to->points_dropped = from->dropped_count;
    to->problem = bytes_of(push_problem_text(from->problem).name);
    to->advice = bytes_of(push_problem_text(from->problem).advice);
    to->points = describe_client_metrics_response_points_new(rq->arena, from->point_count);
    to->points.len = 0;
    while (!rq->arena->exhausted && client_point_next(&rest, &p)) {
        struct bytes labels = labels_text(rq, p.labels);

        if (labels.at != NULL) {
            to->points.at[to->points.len++] = (struct describe_client_metrics_response_point){
                .name = p.name, .labels = labels, .is_counter = p.is_counter, .value = p.value};
        }
    }
}

static void respond(struct core_collect *collect)
{
    struct description *d = CONTAINER_OF(collect, struct description, collect);
    const struct telemetry_copy *copy = d->snapshot.first;

    d->out->clients = describe_client_metrics_response_clients_new(d->rq->arena, d->snapshot.count);
    for (int32_t i = 0; i < d->out->clients.len; i++, copy = copy->next) {
        describe_client(d->rq, copy, &d->out->clients.at[i]);
    }
    request_release(d->rq);
}

void handle_describe_client_metrics(struct request *rq,
                                    const struct describe_client_metrics_request *in,
                                    struct describe_client_metrics_response *out)
{
    struct description *d = ARENA_NEW(rq->arena, struct description);

    if (d == NULL) {
        return;
    }
    *d = (struct description){.collect = {.visit = copy_clients, .done = respond},
                              .rq = rq,
                              .client = in->client,
                              .out = out,
                              .snapshot = {.arena = rq->arena}};
    request_hold(rq);
    core_collect_start(rq->core, &d->collect);
}

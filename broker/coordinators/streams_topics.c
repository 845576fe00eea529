/* broker/coordinators/streams_topics.c: sends CreateTopics for a streams group and explains a failure.
 *
 * Several members may ask for the same topics at once, so "already exists" counts as success.
 */
#include "broker/coordinators/streams_topics.h"

#include "broker/calls/broker_call.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/groups/streams/topic_creation.h"
#include "schema/apis.h"

enum {
    CREATION_US = 2 * US_PER_S, /* well below a session timeout */
    NAMED_TOPICS_MAX = 3,
    MESSAGE_BYTES_MAX = 1000, /* a longer message, which quotes the client's input, is left out */
};

struct creation {
    struct request *rq;
    struct streams_group_heartbeat_response *out;
    struct broker_call call;
    struct create_topics_response response;
    struct streams_creation_failure failure;
};

static void add_cause(struct creation *c, struct bytes text)
{
    if (text.len > 0) {
        c->failure.cause =
            arena_format(c->rq->arena, "%.*s; %.*s", BYTES_ARG(c->failure.cause), BYTES_ARG(text));
    }
}

static struct bytes group_of(const struct coordinator_request *r)
{
    return ((const struct streams_creation_failure *)r->call.in)->group_id;
}

/* The error can be ignored, because the next heartbeat reports the failure again. */
static void ignore_refusal(struct coordinator_call *call, enum kafka_error error)
{
    (void)call;
    (void)error;
}

/* Reports the failure to the member, and also to the coordinator, where operators can see the cause. */
static void report_failure(struct creation *c)
{
    struct coordinator_request *r =
        group_request_new(c->rq, &c->failure, NULL, group_streams_creation_failed);

    for (int32_t i = 0; i < c->out->status.len; i++) {
        struct streams_group_heartbeat_response_status *s = &c->out->status.at[i];

        if (s->status_code == STREAMS_MISSING_INTERNAL_TOPICS) {
            s->status_detail = arena_format(c->rq->arena, "%.*s%.*s", BYTES_ARG(s->status_detail),
                                            BYTES_ARG(c->failure.cause));
        }
    }
    if (r != NULL) {
        r->key_of = group_of;
        r->refuse = ignore_refusal;
        coordinator_request_start(r);
    }
}

/* Builds the message about unauthorized topics, in Kafka's wording. */
static struct bytes describe_denied(struct arena *a, struct create_topics_response_topics topics)
{
    struct bytes names = BYTES("");
    int32_t count = 0;

    for (int32_t i = 0; i < topics.len; i++) {
        if (topics.at[i].error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED &&
            count++ < NAMED_TOPICS_MAX) {
            names = arena_format(a, "%.*s%s%.*s", BYTES_ARG(names), count == 1 ? "" : ",",
                                 BYTES_ARG(topics.at[i].name));
        }
    }
    return count == 0
               ? BYTES_NULL
               : arena_format(a, "Unauthorized to CREATE on topics %.*s%s.", BYTES_ARG(names),
                              count > NAMED_TOPICS_MAX ? " and others" : "");
}

static struct bytes describe_failed(struct arena *a, struct create_topics_response_topics topics)
{
    struct bytes list = BYTES("");
    int32_t count = 0;

    for (int32_t i = 0; i < topics.len; i++) {
        const struct create_topics_response_topic *t = &topics.at[i];

        if (t->error_code == KAFKA_NONE || t->error_code == KAFKA_TOPIC_ALREADY_EXISTS ||
            t->error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED || count++ >= NAMED_TOPICS_MAX) {
            continue;
        }
        struct bytes cause = t->error_message.len > 0 && t->error_message.len <= MESSAGE_BYTES_MAX
                                 ? t->error_message
                                 : bytes_of(kafka_error_info(t->error_code)->name);
        list = arena_format(a, "%.*s%s%.*s (%.*s)", BYTES_ARG(list), count == 1 ? "" : ", ",
                            BYTES_ARG(t->name), BYTES_ARG(cause));
    }
    return count == 0 ? BYTES_NULL
                      : arena_format(a, "Creation failed: %.*s%s.", BYTES_ARG(list),
                                     count > NAMED_TOPICS_MAX ? " and others" : "");
}

static void created(struct broker_call *call, enum err e)
{
    struct creation *c = CONTAINER_OF(call, struct creation, call);
    struct request *rq = c->rq;

    if (e == OK) {
        add_cause(c, describe_denied(rq->arena, c->response.topics));
        add_cause(c, describe_failed(rq->arena, c->response.topics));
    } else {
        add_cause(c, BYTES("Creation is delayed: the controller did not respond."));
    }
    rq->sent = NULL;
    if (c->failure.cause.len > 0) {
        report_failure(c);
    }
    request_release(rq);
}

/* Called if the node shuts down during the call. */
static void cancel(struct request *rq)
{
    struct creation *c = rq->handler_state;

    broker_call_cancel(&c->call);
}

void streams_topics_create(struct request *rq, const struct create_topics_request *topics,
                           struct streams_group_heartbeat_response *out)
{
    struct creation *c = topics == NULL ? NULL : ARENA_NEW(rq->arena, struct creation);

    if (c == NULL || out->error_code != KAFKA_NONE) {
        return;
    }
    const struct streams_group_heartbeat_request *heartbeat = rq->in;
    struct create_topics_request in = *topics;
    in.timeout_ms = 0; /* do not wait for the partitions' leaders */
    *c = (struct creation){.rq = rq,
                           .out = out,
                           .failure = {heartbeat->group_id, BYTES("")},
                           .call = {.caller = &rq->caller,
                                    .api = API_CREATE_TOPICS,
                                    .in = &in,
                                    .out = &c->response,
                                    .arena = rq->arena,
                                    .timeout_us = CREATION_US,
                                    .done = created}};
    request_hold(rq);
    rq->handler_state = c;
    rq->sent = cancel;
    broker_call_start(rq->core, BROKER_CALL_ANY, &c->call);
}

/* tools/client/client.c: creates a client, loads metadata, and repeats changes after a controller failover.
 *
 * WHY      The command line must not need a client library that speaks for itself: what people see is what
 *          the protocol said. It is also the smallest honest user of protocol/.
 * FORMAT   protocol/frame.h.
 * OWNER    One thread. A connection is broken by any error on it and made anew when it is next needed.
 * FAILURE  Time is bounded by options.timeout_ms per call; only connecting, Metadata and NOT_CONTROLLER are retried here.
 * LIMITS   CLIENT_BROKERS_MAX connections, CLIENT_RESPONSE_BYTES_MAX bytes of response.
 */
#include "tools/client/client_internal.h"

#include "base/mem.h"
#include "protocol/address.h"
#include "protocol/fork_id.h"
#include "protocol/frame.h"
#include "tools/client/change_attempts.h"

enum { METADATA_WITH_CREATION_FLAG = 4 };

struct env_poller *client_poller(struct client *c)
{
    return c->setup.poller;
}

int64_t client_timeout_ms(const struct client *c)
{
    return c->options.timeout_ms;
}

bool client_is_relayed(const struct client *c)
{
    return c->options.relay != NULL;
}

/* ---- calls ---- */

static enum err request_metadata(struct client *c, struct arena *arena, const struct bytes *names,
                                 int32_t name_count, struct metadata_response *out)
{
    struct metadata_request rq;
    struct client_call call = {
        .broker = CLIENT_ANY_BROKER, .api = API_METADATA, .request = &rq, .response = out};
    int16_t version;

    TRY(client_negotiate(c, CLIENT_ANY_BROKER, API_METADATA, &version));
    metadata_request_init(&rq);
    /* Older versions cannot forbid it. */
    rq.allow_auto_topic_creation = c->creates || version < METADATA_WITH_CREATION_FLAG;
    rq.topics.len = -1;
    if (names != NULL) {
        rq.topics = metadata_request_topics_new(arena, name_count);
        for (int32_t i = 0; i < rq.topics.len; i++) {
            rq.topics.at[i].name = names[i];
        }
    }
    c->may_have_changed = false;
    return client_send_once(c, &call, arena);
}

enum err client_metadata(struct client *c, struct arena *arena, const struct bytes *names,
                         int32_t name_count, struct metadata_response *out)
{
    uint64_t deadline_us = client_deadline_us(c, 0);

    client_note_refusal(c, KAFKA_NONE);
    enum err e = request_metadata(c, arena, names, name_count, out);
    /* A node that cannot reach most others closes an older connection at this request, but answers on a new one. */
    if (e == ERR_CLOSED && !client_is_relayed(c) && !client_is_stopped(c) &&
        env_now_us(c->env) < deadline_us) {
        e = request_metadata(c, arena, names, name_count, out);
    }
    TRY(e);
    if (bytes_starts_with(out->cluster_id, BYTES(FORK_ID_PREFIX))) {
        (void)bytes_to_cstr(out->cluster_id, c->fork_id, sizeof(c->fork_id));
    }
    for (int32_t i = 0; i < out->brokers.len; i++) {
        client_note_broker(c, &out->brokers.at[i]);
    }
    return OK;
}

/* Leaves *out zero if the topics cannot be loaded. */
static void load_topics(struct client *c, struct arena *arena, struct string_array names,
                        struct metadata_response *out)
{
    int16_t api = c->last_api;

    if (names.len > 0 && client_metadata(c, arena, names.at, names.len, out) != OK) {
        *out = (struct metadata_response){0};
    }
    c->last_api = api;
}

static enum err send_change(struct client *c, struct client_call *call, struct arena *arena)
{
    struct change_attempts a = {.arena = arena,
                                .api = api_find(call->api),
                                .request = call->request,
                                .response = call->response};
    struct client_retry retry = {.deadline_us = client_deadline_us(c, call->wait_ms), .count = 1};
    bool is_change = !call->changes_nothing && !change_is_validate_only(&a);
    enum err e;

    call->wait_ms = MAX(call->wait_ms, change_wait_ms(&a));
    load_topics(c, arena, change_topics_before(&a), &a.then);
    do {
        call->version = -1; /* set again just before the request is sent */
        call->was_repeated = a.open != NULL;
        a.wall_ms = env_wall_ms(c->env);
        e = client_send_once(c, call, arena);
        if (e != OK) {
            c->may_have_changed =
                is_change && (a.open != NULL || (call->version >= 0 && e != ERR_UNSUPPORTED));
            return e;
        }
        e = change_note_response(&a);
    } while (e == ERR_AGAIN && client_retry(c, &retry));
    if (e == ERR_AGAIN) {
        e = fail(ERR_CLOSED, "no controller accepted the request in time");
    } else if (e == OK && call->was_repeated && is_change) {
        load_topics(c, arena, change_topics_after(&a), &a.now);
        e = change_conclude(&a);
    }
    c->may_have_changed = is_change && e != OK;
    return e;
}

enum err client_do(struct client *c, struct client_call *call, struct arena *arena)
{
    c->may_have_changed = false;
    return change_is_for_controller(call->api) ? send_change(c, call, arena)
                                               : client_send_once(c, call, arena);
}

bool client_may_have_changed(const struct client *c)
{
    return c->may_have_changed;
}

void client_create_topics(struct client *c, bool yes)
{
    c->creates = yes;
}

const struct metadata_response_partition *client_partition(const struct metadata_response *m,
                                                           struct bytes topic, int32_t partition)
{
    for (int32_t i = 0; i < m->topics.len; i++) {
        const struct metadata_response_topic *t = &m->topics.at[i];
        for (int32_t j = 0; bytes_equal(t->name, topic) && j < t->partitions.len; j++) {
            if (t->partitions.at[j].partition_index == partition) {
                return &t->partitions.at[j];
            }
        }
    }
    return NULL;
}

int32_t client_leader(const struct metadata_response *m, struct bytes topic, int32_t partition)
{
    const struct metadata_response_partition *p = client_partition(m, topic, partition);

    return p == NULL ? CLIENT_ANY_BROKER : p->leader_id;
}

struct bytes client_error_text(struct arena *arena, struct bytes what, enum kafka_error error,
                               struct bytes message)
{
    const struct kafka_error_info *info = kafka_error_info(error);
    struct bytes text = message.len > 0 ? message : bytes_of(info->text);

    return arena_format(arena, "%.*s: %s (%d): %.*s", BYTES_ARG(what), info->name, (int)error,
                        BYTES_ARG(text));
}

bool client_is_denial(enum kafka_error error)
{
    return error == KAFKA_TOPIC_AUTHORIZATION_FAILED || error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
           error == KAFKA_CLUSTER_AUTHORIZATION_FAILED ||
           error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED ||
           error == KAFKA_DELEGATION_TOKEN_AUTHORIZATION_FAILED ||
           error == KAFKA_SASL_AUTHENTICATION_FAILED;
}

enum err client_refused(struct client *c, const char *what, enum kafka_error error,
                        struct bytes message)
{
    client_note_refusal(c, error);
    return fail(ERR_UNSUPPORTED, "%s: %s%s%.*s", what, kafka_error_info(error)->name,
                message.len > 0 ? ": " : "", BYTES_ARG(message.len > 0 ? message : BYTES("")));
}

/* ---- life ---- */

static enum err try_bootstrap(struct client *c)
{
    struct bytes rest = c->options.bootstrap;
    enum err e = fail(ERR_USAGE, "no bootstrap address is given");

    while (rest.len > 0) {
        struct client_connection *conn = &c->connections[0];
        *conn = (struct client_connection){.broker = CLIENT_ANY_BROKER, .channel.setup = &c->setup};
        e = client_parse_address(bytes_trim(bytes_take_until(&rest, ',')), &conn->channel.address);
        if (e == OK) {
            e = client_connect(c, conn);
        }
        if (e == OK) {
            c->connection_count = 1;
            return OK;
        }
    }
    return e;
}

/* A broker that was started a moment before this program is not late. */
static enum err connect_patiently(struct client *c)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t until = env_now_us(c->env) + (uint64_t)c->options.patience_ms * US_PER_MS;
    enum err e = try_bootstrap(c);

    while (e == ERR_CLOSED && env_now_us(c->env) < until &&
           (c->setup.is_stopped == NULL || !c->setup.is_stopped())) {
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS,
                       CLIENT_RETRY_FIRST_MS * US_PER_MS);
        e = try_bootstrap(c);
    }
    return e;
}

enum err client_new(const struct client_options *options, struct client **out)
{
    struct client *c = mem_zalloc(1, sizeof(*c));

    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for a client");
    }
    c->options = *options;
    c->env = options->env;
    c->setup = (struct channel_setup){
        .env = c->env, .security = options->security, .is_stopped = options->is_stopped};
    buf_init(&c->setup.frame, CLIENT_RESPONSE_BYTES_MAX);
    enum err e = env_poller_new(c->env, &c->setup.poller);
    if (e == OK) {
        e = connect_patiently(c);
    }
    if (e != OK) {
        client_free(c);
        return e;
    }
    *out = c;
    return OK;
}

void client_free(struct client *c)
{
    if (c == NULL) {
        return;
    }
    for (int i = 0; i < c->connection_count; i++) {
        channel_close(&c->connections[i].channel);
    }
    if (c->setup.poller != NULL) {
        env_poller_free(c->env, c->setup.poller);
    }
    buf_deinit(&c->setup.frame);
    mem_free(c);
}

/* tests/sim/registry_model.c: the clients are actors that run one short sequence of requests after another.
 *
 * SCHEMAS  Each schema is a record with a field that names its number, and three optional fields that are absent, int or string. Two
 *          schemas are compatible unless a field has different types. That is not transitive, so a check against any version but
 *          the latest shows in the end.
 */
#include "tests/sim/registry_model.h"

#include "protocol/registry/schema_id_range.h"
#include "schema/registry_request.h"
#include "tests/sim/kafka_link.h"
#include "tests/sim/script_client.h"

enum {
    CLIENTS = 3,
    SHARED_SUBJECTS = 2,
    FIELDS = 3,
    SCHEMAS_MAX = 400,
    SCHEMAS_THAT_FIT = 50, /* in the smallest broker */
    IMPORT_ID_STEP = 1000, /* more than SCHEMAS_MAX, so that an import never asks for a used id */
    PORT = 9092,
    ROUND_US = 200 * 1000, /* sequences begin at multiples of this, so that they overlap */
    WAIT_US = 120 * 1000 * 1000,
    VERIFY_TRIES = 100,
    TEXT_BYTES_MAX = 1 << 10,
};

enum field_type { ABSENT, INT, STRING, FIELD_TYPES };

enum step {
    REST,
    REGISTER,
    SOFT_DELETE,
    HARD_DELETE,
    REUSE_ID,
    IMPORT_MODE,
    IMPORT,
    GET_BY_ID,
    LOOK_UP
};

struct entry {
    struct bytes subject, text;
    enum field_type fields[FIELDS];
    int shared; /* the index of a shared subject; -1 if the schema has its own subject */
    bool is_temporary;
    bool may_be_gone;  /* the schema's deletion has begun */
    bool follows_link; /* the cluster had a link before the schema was registered */
    bool is_forced;    /* its import overrides the reservation of a link */
    int32_t wanted_id;
    int32_t id; /* 0 until acknowledged */
};

struct client {
    struct registry_model *model;
    struct kafka_link link;
    struct env_thread *thread;
    enum step step;
    enum { TO_CONNECT, TO_SEND, SENT } state;
    struct entry *entry;
    bool registry_existed; /* a write had been acknowledged before this request */
    uint64_t rest_until_us;
};

struct registry_model {
    struct cluster_stage *stage;
    struct arena *arena;
    struct client clients[CLIENTS];
    struct script_client *checker;
    struct entry entries[SCHEMAS_MAX];
    int count;
    struct entry *acked[SCHEMAS_MAX];
    int acked_count, awaited_count;
    int32_t imports;
    bool has_link, is_stopped, is_freed;
};

static uint64_t below(const struct registry_model *m, uint64_t limit)
{
    return sim_random_below(m->stage->random, limit);
}

/* The number that follows `label` in the text, or -1. */
static int32_t number_after(struct bytes text, const char *label)
{
    const uint8_t *at = text.len == 0 ? NULL : memmem(text.at, text.len, label, strlen(label));
    int32_t number = 0;

    if (at == NULL) {
        return -1;
    }
    for (at += strlen(label); at < text.at + text.len && *at >= '0' && *at <= '9'; at++) {
        number = number * 10 + (*at - '0');
    }
    return number;
}

/* ---- schemas ---- */

static struct entry *entry_new(struct registry_model *m, int shared)
{
    const int number = m->count++;
    struct entry *e = &m->entries[number];
    struct bytes text = arena_format(m->arena,
                                     "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":"
                                     "\"number%d\",\"type\":\"int\",\"default\":0}",
                                     number);

    for (int i = 0; i < FIELDS; i++) {
        e->fields[i] = (enum field_type)below(m, FIELD_TYPES);
        if (e->fields[i] != ABSENT) {
            text = arena_format(m->arena, "%.*s,{\"name\":\"f%d\",\"type\":%s}", BYTES_ARG(text), i,
                                e->fields[i] == INT ? "\"int\",\"default\":0"
                                                    : "\"string\",\"default\":\"\"");
        }
    }
    e->text = arena_format(m->arena, "%.*s]}", BYTES_ARG(text));
    e->shared = shared;
    e->follows_link = m->has_link;
    e->subject = shared >= 0 ? arena_format(m->arena, "shared%d", shared)
                             : arena_format(m->arena, "own%d", number);
    return e;
}

static bool are_compatible(const struct entry *a, const struct entry *b)
{
    for (int i = 0; i < FIELDS; i++) {
        if (a->fields[i] != ABSENT && b->fields[i] != ABSENT && a->fields[i] != b->fields[i]) {
            return false;
        }
    }
    return true;
}

static struct bytes body_of(const struct registry_model *m, const struct entry *e, bool with_id)
{
    char escaped[TEXT_BYTES_MAX];
    int len = 0;

    for (size_t i = 0; i < e->text.len; i++) {
        if (e->text.at[i] == '"') {
            escaped[len++] = '\\';
        }
        escaped[len++] = (char)e->text.at[i];
    }
    return with_id ? arena_format(m->arena, "{\"schema\":\"%.*s\",\"id\":%d,\"version\":1}", len,
                                  escaped, e->wanted_id)
                   : arena_format(m->arena, "{\"schema\":\"%.*s\"}", len, escaped);
}

static void acknowledge(struct registry_model *m, struct entry *e, int32_t id)
{
    SCENARIO_CHECK(id > 0 && (e->wanted_id == 0 || id == e->wanted_id), "%.*s got the id %d",
                   BYTES_ARG(e->subject), id);
    for (int i = 0; i < m->acked_count; i++) {
        SCENARIO_CHECK(m->acked[i]->id != id, "the id %d was given twice", id);
    }
    SCENARIO_CHECK(!e->follows_link || e->wanted_id != 0 || schema_id_is_from_range(id),
                   "the id %d may belong to the source of a link", id);
    e->id = id;
    m->acked[m->acked_count++] = e;
}

/* ---- the clients ---- */

static struct registry_request_request request_of(const struct registry_model *m, enum step step,
                                                  const struct entry *e)
{
    struct registry_request_request rq = {.method = BYTES("POST"), .body = BYTES("")};
    const struct bytes subject = arena_format(m->arena, "/subjects/%.*s", BYTES_ARG(e->subject));

    if (step == REGISTER || step == IMPORT) {
        rq.target = arena_format(m->arena, "%.*s/versions%s", BYTES_ARG(subject),
                                 e->is_forced ? "?weirSupplyMissing=true" : "");
        rq.body = body_of(m, e, step == IMPORT);
    } else if (step == SOFT_DELETE || step == HARD_DELETE) {
        rq.method = BYTES("DELETE");
        rq.target = arena_format(m->arena, "%.*s%s", BYTES_ARG(subject),
                                 step == HARD_DELETE ? "?permanent=true" : "");
    } else if (step == REUSE_ID) {
        rq.target = arena_format(m->arena, "%.*s/versions?weirImport=true", BYTES_ARG(subject));
        rq.body = arena_format(m->arena, "{\"schema\":\"\\\"int\\\"\",\"id\":%d}", e->id);
    } else if (step == IMPORT_MODE) {
        rq.method = BYTES("PUT");
        rq.target = arena_format(m->arena, "/mode/%.*s", BYTES_ARG(e->subject));
        rq.body = BYTES("{\"mode\":\"IMPORT\"}");
    } else if (step == GET_BY_ID) {
        rq.method = BYTES("GET");
        rq.target = arena_format(m->arena, "/schemas/ids/%d/schema", e->id);
    } else {
        rq.target = subject;
        rq.body = body_of(m, e, false);
    }
    return rq;
}

static void go_to(struct client *c, enum step step)
{
    const uint64_t now_us = sim_now(c->model->stage->run->sim);

    c->step = step;
    c->state = TO_CONNECT;
    c->rest_until_us = now_us - now_us % ROUND_US + ROUND_US;
}

static void begin_sequence(struct client *c)
{
    struct registry_model *m = c->model;
    const uint64_t draw = below(m, 10);

    if (m->acked_count > 0 && (draw >= 8 || m->count == SCHEMAS_MAX)) {
        c->entry = m->acked[below(m, (uint64_t)m->acked_count)];
        go_to(c, below(m, 2) == 0 ? GET_BY_ID : LOOK_UP);
    } else if (m->count < SCHEMAS_MAX) {
        c->entry = entry_new(m, draw < 3 ? -1 : (int)below(m, SHARED_SUBJECTS));
        c->entry->is_temporary = draw < 2;
        go_to(c, draw == 2 ? IMPORT_MODE : REGISTER);
    }
}

/* Returns the step that follows a successful one. */
static enum step succeeded(const struct client *c, struct bytes body)
{
    struct entry *e = c->entry;

    SCENARIO_CHECK(c->step != REUSE_ID, "the deleted id %d got another schema", e->id);
    switch (c->step) {
    case REGISTER:
    case IMPORT:
        acknowledge(c->model, e, number_after(body, "\"id\":"));
        e->may_be_gone = e->is_temporary;
        return e->is_temporary ? SOFT_DELETE : below(c->model, 2) == 0 ? GET_BY_ID : LOOK_UP;
    case SOFT_DELETE:
        return HARD_DELETE;
    case HARD_DELETE:
        return schema_id_is_from_range(e->id) ? REST : REUSE_ID;
    case IMPORT_MODE:
        e->wanted_id = ++c->model->imports * IMPORT_ID_STEP;
        return IMPORT;
    case GET_BY_ID:
        SCENARIO_CHECK(bytes_equal(body, e->text), "the id %d resolves to %.*s", e->id,
                       BYTES_ARG(body));
        return REST;
    case LOOK_UP:
        SCENARIO_CHECK(number_after(body, "\"id\":") == e->id, "schema %d is found as %.*s", e->id,
                       BYTES_ARG(body));
        return REST;
    case REST:
    case REUSE_ID:
        break;
    }
    return REST;
}

/* A long run can fill a small broker's registry, but not before it has many schemas. */
static bool is_full(const struct registry_model *m, struct bytes body)
{
    static const char text[] = "The registry is full";

    return m->count >= SCHEMAS_THAT_FIT && memmem(body.at, body.len, text, strlen(text)) != NULL;
}

static bool is_allowed_refusal(const struct client *c, const struct registry_request_response *rs)
{
    const bool is_read = c->step == GET_BY_ID || c->step == LOOK_UP;

    return rs->status >= 500 || (rs->status == 404 && is_read && c->entry->may_be_gone) ||
           (rs->status == 409 && c->step == REGISTER && c->entry->shared >= 0) ||
           (rs->status == 422 && c->step == REUSE_ID) ||
           (rs->status == 422 && !is_read && is_full(c->model, rs->body)) ||
           (rs->status == 422 && !c->registry_existed); /* the feature level may be too low */
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct client *c = context;
    struct wire_reader r = wire_reader_of(body);
    struct registry_request_response rs;

    SCENARIO_CHECK(message_read(&r, c->model->arena, &registry_request_response_message,
                                asked->version, &rs) == OK,
                   "a registry response does not parse");
    /* A link may reserve the free ids. No record uses this one, so the override is right, and must work. */
    if (c->step == IMPORT && !c->entry->is_forced && rs.status == 422 &&
        number_after(rs.body, "weir-released-ids/source") >= 0) {
        c->entry->is_forced = true;
        go_to(c, IMPORT);
        return;
    }
    SCENARIO_CHECK(rs.status == 200 || is_allowed_refusal(c, &rs),
                   "broker %d answers step %d for %.*s (id %d) with %.*s",
                   kafka_link_broker(&c->link), c->step, BYTES_ARG(c->entry->subject), c->entry->id,
                   BYTES_ARG(rs.body));
    go_to(c, rs.status == 200 ? succeeded(c, rs.body) : REST);
}

static void up(void *context)
{
    (void)context;
}

static void down(void *context)
{
    struct client *c = context;

    if (c->state == SENT) {
        go_to(c, REST);
    }
}

static bool client_step(void *context)
{
    struct client *c = context;
    struct registry_model *m = c->model;
    const uint64_t now_us = sim_now(m->stage->run->sim);

    if (c->step == REST && !m->is_stopped && now_us >= c->rest_until_us) {
        begin_sequence(c);
    }
    if (c->step != REST && c->state == TO_CONNECT) {
        kafka_link_go(&c->link, m->stage->voters[below(m, (uint64_t)m->stage->count)].at.host);
        c->state = TO_SEND;
    }
    if (c->step != REST && c->state == TO_SEND && c->link.connected) {
        const struct registry_request_request rq = request_of(m, c->step, c->entry);

        c->state = SENT;
        c->registry_existed = m->acked_count > 0;
        kafka_link_send(&c->link, API_REGISTRY_REQUEST, 0, &rq, 0);
    }
    kafka_link_poll(&c->link, (int64_t)(ROUND_US - now_us % ROUND_US));
    if (c->step != REST && (c->state == TO_CONNECT || (c->state == TO_SEND && c->link.connected))) {
        env_wake(c->link.env, c->link.poller);
    }
    return !m->is_freed;
}

struct registry_model *registry_model_new(struct cluster_stage *s)
{
    struct registry_model *m = ARENA_NEW(s->run->arena, struct registry_model);

    m->stage = s;
    m->arena = s->run->arena;
    m->checker = script_client_new(s, "10.0.9.100", s->user);
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &m->clients[i];
        struct sim_node *machine =
            sim_node_add(s->run->sim, (const char *)arena_format(m->arena, "10.0.9.%d", i + 1).at);

        if (s->user != NULL) {
            kafka_link_user_set(machine, s->user);
        }
        c->model = m;
        kafka_link_init(&c->link, sim_node_env(machine), s->voters[0].at.host, PORT);
        c->link.server_count = s->count;
        c->link.up = up;
        c->link.down = down;
        c->link.answer = answer;
        c->link.context = c;
        SCENARIO_CHECK(
            env_thread_start(sim_node_env(machine), "registry", client_step, c, &c->thread) == OK,
            "no thread");
    }
    return m;
}

void registry_model_note_link(struct registry_model *m)
{
    m->has_link = true;
}

void registry_model_stop(struct registry_model *m)
{
    m->is_stopped = true;
}

static bool has_awaited(void *model)
{
    const struct registry_model *m = model;

    return m->acked_count >= m->awaited_count || m->count == SCHEMAS_MAX;
}

void registry_model_await(struct registry_model *m, int count)
{
    m->awaited_count = m->acked_count + count;
    SCENARIO_CHECK(sim_run_until(m->stage->run->sim, has_awaited, m, WAIT_US) && m->acked_count > 0,
                   "no schema can be registered");
}

void registry_model_free(struct registry_model *m)
{
    m->is_freed = true;
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &m->clients[i];

        env_wake(c->link.env, c->link.poller);
        env_thread_join(c->link.env, c->thread);
        kafka_link_deinit(&c->link);
    }
    script_client_free(m->checker);
}

/* ---- the final check ---- */

static struct registry_request_response ask(const struct registry_model *m, int broker,
                                            struct registry_request_request rq)
{
    struct registry_request_response rs = {0};

    for (int i = 0;
         !script_call(m->checker, broker, API_REGISTRY_REQUEST, &rq, &rs) || rs.status >= 500;
         i++) {
        SCENARIO_CHECK(i < VERIFY_TRIES, "broker %d does not answer %.*s: %.*s", broker,
                       BYTES_ARG(rq.target), BYTES_ARG(rs.body));
        script_sleep(m->checker, ROUND_US);
    }
    return rs;
}

/* A link lets records pass once their id is listed as missing, so an id with a schema must not be listed. */
static void verify_not_missing(const struct registry_model *m, int broker, const struct entry *e)
{
    const struct registry_request_request rq = {
        .method = BYTES("PUT"),
        .target = arena_format(
            m->arena, "/config/weir-missing-schema%%2Ft-value%%2F%d?weirUnlessTaken=true", e->id),
        .body = BYTES("{}")};

    SCENARIO_CHECK(e->may_be_gone || ask(m, broker, rq).status == 422,
                   "broker %d lists the id %d as missing", broker, e->id);
}

/* Returns the body, or null for "not found". */
static struct bytes get(const struct registry_model *m, int broker, struct bytes target)
{
    const struct registry_request_request rq = {
        .method = BYTES("GET"), .target = target, .body = BYTES("")};
    const struct registry_request_response rs = ask(m, broker, rq);

    SCENARIO_CHECK(rs.status == 200 || rs.status == 404, "broker %d answers %.*s with %.*s", broker,
                   BYTES_ARG(target), BYTES_ARG(rs.body));
    return rs.status == 200 ? rs.body : BYTES_NULL;
}

/* Also detects a gap in the versions, because a gap would hide later acknowledged versions. */
static void verify_subject(const struct registry_model *m, int broker, int shared)
{
    const int acked_count = m->acked_count;
    bool is_seen[SCHEMAS_MAX] = {false};
    const struct entry *before = NULL;

    for (int version = 1;; version++) {
        const struct bytes body = get(
            m, broker, arena_format(m->arena, "/subjects/shared%d/versions/%d", shared, version));
        if (body.at == NULL) {
            break;
        }
        const int32_t number = number_after(body, "number");
        SCENARIO_CHECK(number >= 0 && number < m->count && !is_seen[number] &&
                           m->entries[number].shared == shared,
                       "version %d of shared%d is %.*s", version, shared, BYTES_ARG(body));
        const struct entry *e = &m->entries[number];
        SCENARIO_CHECK(e->id == 0 || e->id == number_after(body, "\"id\":"),
                       "version %d of shared%d has lost the id %d", version, shared, e->id);
        SCENARIO_CHECK(before == NULL || are_compatible(before, e),
                       "version %d of shared%d is incompatible with the one before", version,
                       shared);
        is_seen[number] = true;
        before = e;
    }
    for (int i = 0; i < acked_count; i++) {
        const struct entry *e = m->acked[i];

        SCENARIO_CHECK(e->shared != shared || is_seen[e - m->entries],
                       "broker %d has no version of shared%d with the id %d", broker, shared,
                       e->id);
    }
}

void registry_model_verify(struct registry_model *m)
{
    for (int broker = 0; broker < m->stage->count && m->acked_count > 0; broker++) {
        for (int i = 0; i < m->acked_count; i++) {
            const struct entry *e = m->acked[i];
            const struct bytes text = get(m, broker, request_of(m, GET_BY_ID, e).target);

            SCENARIO_CHECK(text.at == NULL ? e->may_be_gone : bytes_equal(text, e->text),
                           "on broker %d the id %d resolves to \"%.*s\"", broker, e->id,
                           BYTES_ARG(text));
        }
        verify_not_missing(m, broker, m->acked[m->acked_count - 1]);
        for (int shared = 0; shared < SHARED_SUBJECTS; shared++) {
            verify_subject(m, broker, shared);
        }
    }
}

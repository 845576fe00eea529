/* tests/sim/everything/moves.c: messages fail under a redrive policy, and move tasks and `weir dlq redrive` bring them back.
 *
 * Tasks are cancelled and repeated, redrives are killed, and a consumer hides dead letters. A message may fail any number of times.
 * The model is the two logs: each record of the dead-letter queue is a death, and each record with a move's id is a return.
 *
 * CHECKED  Once the dead-letter queue is empty, each message has returned as often as it has died. No dead letter returns twice.
 */
#include "broker/core/node.h"
#include "protocol/queue_headers.h"
#include "tests/sim/command.h"
#include "tests/sim/everything/acls.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/sqs_caller.h"
#include "tests/sim/sqs_clients.h"

#define ARN "arn:aws:sqs:us-east-1:000000000000:"

enum {
    MESSAGES_MAX = 100,
    RETURNS_MAX = 4096,
    MESSAGE_GROUPS = 3,
    REQUESTS_MAX = 30,                /* roughly the requests of one redrive */
    FINISH_SECONDS = 420,             /* a killed redrive hides messages for five minutes */
    DEDUPLICATION_MS = 5 * 60 * 1000, /* a FIFO queue does not deliver a repeat within this time */
    POLL_US = 2 * 1000 * 1000,
};

struct moves {
    bool is_fifo, kills, is_created, is_finished;
    bool may_repeat_letters; /* below feature level 7, a FIFO queue relies on its de-duplication */
    const char *queue, *dead;
    struct sqs_caller *caller;
    struct command how;
    int32_t sent;
    uint64_t poll_us;
};

static const char *any_host(struct world *w)
{
    return w->cluster.voters[world_any_broker(w)].at.host;
}

#define CALL(w, m, action, ...) \
    sqs_caller_try((m)->caller, any_host(w), action, world_text(w, __VA_ARGS__))

static void draw(struct world *w, void *state)
{
    struct moves *m = state;

    m->is_fifo = world_option(w, "moves_fifo", 50);
    m->kills = world_option(w, "moves_kills", 30); /* rare, because the run then takes long */
    m->queue = m->is_fifo ? "returns.fifo" : "returns";
    m->dead = m->is_fifo ? "returns-dead.fifo" : "returns-dead";
    world_setting(w, "share.coordinator.state.topic.num.partitions", "2");
    world_setting(w, "weir.sqs.allow.anonymous", "true");
}

static void starting(struct world *w, void *state, int broker)
{
    (void)state;
    sqs_clients_configure(&w->cluster, broker);
}

static void create(struct world *w, struct moves *m)
{
    const char *kind =
        m->is_fifo ? "'FifoQueue':'true','ContentBasedDeduplication':'true'" : "'DelaySeconds':'0'";

    m->is_created =
        CALL(w, m, "CreateQueue", "{'QueueName':'%s','Attributes':{%s}}", m->dead, kind) != NULL &&
        CALL(w, m, "CreateQueue",
             "{'QueueName':'%s','Attributes':{%s,'RedrivePolicy':"
             "'{\\'maxReceiveCount\\':1,\\'deadLetterTargetArn\\':\\'" ARN "%s\\'}'}}",
             m->queue, kind, m->dead) != NULL;
}

static void set_up(struct world *w, void *state)
{
    struct moves *m = state;
    const char *const queues[] = {m->queue, m->dead};

    for (size_t i = 0; world_has(w, "logins") && i < COUNT_OF(queues); i++) {
        const char *group = world_text(w, "sqs.%s", queues[i]);

        acl_set(w, &(struct acl){"ANONYMOUS", ACL_ALLOW, ACL_ALL, ACL_GROUP, group}, true);
        acl_set(w, &(struct acl){"ANONYMOUS", ACL_ALLOW, ACL_ALL, ACL_TOPIC, queues[i]}, true);
    }
    m->may_repeat_letters = m->is_fifo && !image_allows(replicas_image(w), FEATURE_LEVEL_7);
    m->caller = sqs_caller_new(w->sim, "10.0.9.26", &w->scratch);
    m->how = (struct command){.machine = sim_node_add(w->sim, "10.0.6.26"),
                              .arena = &w->scratch,
                              .user = world_user(w, WORLD_ADMIN)};
    create(w, m);
}

static void receive(struct world *w, const struct moves *m, const char *queue, int seconds)
{
    (void)CALL(w, m, "ReceiveMessage",
               "{'QueueUrl':'%s','MaxNumberOfMessages':3,'VisibilityTimeout':%d}", queue, seconds);
}

static void start_task(struct world *w, const struct moves *m, int rate, bool cancels)
{
    const struct json_node *handle = json_tree_get(
        CALL(w, m, "StartMessageMoveTask",
             "{'SourceArn':'" ARN "%s','MaxNumberOfMessagesPerSecond':%d}", m->dead, rate),
        "TaskHandle");

    if (handle != NULL && cancels) {
        (void)CALL(w, m, "CancelMessageMoveTask", "{'TaskHandle':'%.*s'}",
                   BYTES_ARG(json_tree_string(handle)));
    }
}

static void act(struct world *w, void *state)
{
    struct moves *m = state;
    struct command how = m->how;

    if (!m->is_created) {
        create(w, m);
    } else if (world_chance(w, 50) && m->sent < MESSAGES_MAX) {
        (void)CALL(w, m, "SendMessage",
                   "{'QueueUrl':'%s','MessageBody':'%d','MessageGroupId':'%d'}", m->queue, m->sent,
                   m->sent % MESSAGE_GROUPS);
        m->sent++;
        receive(w, m, m->queue, 0);
    } else if (world_chance(w, 50)) {
        how.dies_at = m->kills ? REQUESTS_MAX - (uint32_t)world_below(w, REQUESTS_MAX / 2) : 0;
        (void)command_run(&how, "dlq redrive sqs.%s --timeout 1 -b %s", m->queue, any_host(w));
    } else if (world_chance(w, 60)) {
        const int rate = world_chance(w, 50) ? 2 : 500;

        start_task(w, m, rate, world_chance(w, 50));
    } else {
        receive(w, m, m->dead, 3);
    }
}

/* Below feature level 5, a task refuses to pass a FIFO message that has been copied. */
static bool is_refused(struct world *w, const struct moves *m)
{
    const struct json_node *tasks = json_tree_get(
        CALL(w, m, "ListMessageMoveTasks", "{'SourceArn':'" ARN "%s'}", m->dead), "Results");
    const struct json_node *why =
        tasks == NULL || tasks->count == 0 ? NULL : json_tree_get(tasks->items, "FailureReason");

    return why != NULL && bytes_starts_with(json_tree_string(why), BYTES("an interrupted task"));
}

struct model {
    const struct moves *moves;
    int32_t owed[MESSAGES_MAX]; /* deaths minus returns */
    struct returned {
        uint64_t id_hash;
        int64_t timestamp_ms;
        bool is_redriven;
    } returns[RETURNS_MAX];
    struct death {
        uint64_t id_hash;
        int64_t timestamp_ms;
    } last_deaths[MESSAGES_MAX];
    int32_t return_count;
};

static int32_t *owed_of(struct model *model, const struct script_record *r)
{
    int64_t number = -1;

    SCENARIO_CHECK(bytes_to_i64(r->value, &number) == OK && number >= 0 &&
                       number < model->moves->sent,
                   "the message %.*s was never sent", BYTES_ARG(r->value));
    return &model->owed[number];
}

static void take_death(void *context, const struct script_record *r)
{
    struct model *model = context;
    int32_t *owed = owed_of(model, r);
    struct death *last = &model->last_deaths[owed - model->owed];
    const struct bytes id = script_record_header(r, QUEUE_HEADER_ID);
    const uint64_t id_hash = bytes_hash(id, 0);

    if (!model->moves->may_repeat_letters || id.len == 0 || last->id_hash != id_hash ||
        r->timestamp_ms - last->timestamp_ms >= DEDUPLICATION_MS) {
        *last = (struct death){id_hash, r->timestamp_ms};
        ++*owed;
    }
}

static void take_return(void *context, const struct script_record *r)
{
    struct model *model = context;
    const uint64_t id_hash = bytes_hash(script_record_header(r, QUEUE_HEADER_ID), 0);
    const bool is_redriven = script_record_header(r, QUEUE_HEADER_ONLY_GROUP).at != NULL;

    if (!is_redriven && script_record_header(r, "sqs-id").at != NULL) {
        return; /* the original */
    }
    for (int32_t i = 0; i < model->return_count; i++) {
        if (model->returns[i].id_hash == id_hash) {
            SCENARIO_CHECK(model->moves->is_fifo &&
                               (is_redriven || model->returns[i].is_redriven) &&
                               r->timestamp_ms - model->returns[i].timestamp_ms < DEDUPLICATION_MS,
                           "a dead letter of message %.*s has returned twice", BYTES_ARG(r->value));
            return;
        }
    }
    ASSERT(model->return_count < RETURNS_MAX);
    model->returns[model->return_count++] =
        (struct returned){id_hash, r->timestamp_ms, is_redriven};
    SCENARIO_CHECK(--*owed_of(model, r) >= 0, "message %.*s has returned more often than it died",
                   BYTES_ARG(r->value));
}

/* Checks the logs. Returns a message that has not returned yet, or -1. */
static int32_t check_logs(struct world *w, const struct moves *m)
{
    struct model *model = ARENA_NEW(&w->scratch, struct model);

    model->moves = m;
    script_read_all(
        w->admin, &(struct script_reader){.topic = m->dead, .take = take_death, .context = model});
    script_read_all(w->admin, &(struct script_reader){
                                  .topic = m->queue, .take = take_return, .context = model});
    sim_note(w->sim, "moves: %d messages, %d returns", m->sent, model->return_count);
    for (int32_t i = 0; i < m->sent; i++) {
        if (model->owed[i] > 0) {
            return i;
        }
    }
    return -1;
}

/* Returns true if the dead-letter queue has no message of this kind. */
static bool has_none(const struct json_node *attributes, const char *name)
{
    return attributes != NULL &&
           bytes_equal(json_tree_string(json_tree_get(attributes, name)), BYTES("0"));
}

static const char *pending(struct world *w, void *state)
{
    struct moves *m = state;

    if (m->is_created && !m->is_finished && sim_now(w->sim) >= m->poll_us) {
        const struct json_node *counts = json_tree_get(
            CALL(w, m, "GetQueueAttributes", "{'QueueUrl':'%s','AttributeNames':['All']}", m->dead),
            "Attributes");

        m->poll_us = sim_now(w->sim) + POLL_US;
        if (is_refused(w, m)) {
            m->is_finished = true;
        } else if (has_none(counts, "ApproximateNumberOfMessagesNotVisible")) {
            m->is_finished =
                has_none(counts, "ApproximateNumberOfMessages") && check_logs(w, m) < 0;
            start_task(w, m, 500, false);
        }
    }
    return !m->is_created || m->is_finished ? NULL : "a dead letter has not returned";
}

static uint32_t finish_seconds(const void *state)
{
    (void)state;
    return FINISH_SECONDS;
}

static void verify(struct world *w, void *state)
{
    if (((const struct moves *)state)->is_created) {
        (void)check_logs(w, state);
    }
}

static void release(struct world *w, void *state)
{
    (void)w;
    sqs_caller_free(((struct moves *)state)->caller);
}

const struct part moves_part = {.state_bytes = sizeof(struct moves),
                                .draw = draw,
                                .starting = starting,
                                .set_up = set_up,
                                .act = act,
                                .pending = pending,
                                .pending_seconds = finish_seconds,
                                .verify = verify,
                                .free = release};

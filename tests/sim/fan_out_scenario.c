/* tests/sim/fan_out_scenario.c: SNS fan-out and a message move task while nodes crash, stall and are cut off.
 *
 * PROMISE  Every acknowledged message reaches each queue whose subscription matches it, and no other queue. A subscription gets what is
 *          published after Subscribe has returned, and nothing that was acknowledged before Subscribe was sent. A FIFO queue gets each
 *          message once, in order. A move task completes, and every message of its source is then in its destination.
 */
#include "base/log.h"
#include "broker/core/node.h"
#include "broker/sqs/sqs_operations.h"
#include "protocol/registry/json_tree.h"
#include "tests/sim/cluster_stage.h"
#include "tests/sim/nemesis.h"

#define TOPIC "TopicArn=arn:aws:sns:r:1:"
#define QUEUE "arn:aws:sqs:r:1:"
#define SUBSCRIBE_RAW                                                          \
    "Action=Subscribe&Protocol=sqs&Attributes.entry.1.key=RawMessageDelivery&" \
    "Attributes.entry.1.value=true&"

enum {
    NODES = 3,
    MESSAGES_MAX = 400,
    LETTERS = 40,
    GROUPS = 3,
    GAP_US_MAX = 60 * 1000,
    TROUBLE_US = 12 * 1000 * 1000,
    NEMESIS_US_MAX = 2500 * 1000,
    SETTLED_US = 120 * 1000 * 1000,
    ATTEMPTS_MAX = 200,
    CALL_ARENA_BYTES = 8 << 20,
};

enum role { PUBLISHER, SECOND_PUBLISHER, FIFO_PUBLISHER, SUBSCRIBER, MOVER, SCRIPT, ROLE_COUNT };

/* Makes one call at a time, on a random node. */
struct client {
    struct sqs_call call;
    struct arena arena;
    struct world *world;
    int node; /* -1: no call is open */
    bool is_answered, has_succeeded;
    int message;
};

struct world {
    struct cluster_stage stage;
    struct client clients[ROLE_COUNT];
    bool is_calm;
    int published, fifo_acknowledged;
    bool acknowledged[MESSAGES_MAX];
    bool is_before_subscribe[MESSAGES_MAX];
    bool has_subscribe_begun;
    int first_after_subscribe; /* -1 until Subscribe has returned */
    bool is_move_started;
};

/* ---- calls ---- */

static void answered(struct sqs_call *call, enum sqs_error error)
{
    struct client *c = CONTAINER_OF(call, struct client, call);

    SCENARIO_CHECK(!c->is_answered, "a call is answered twice");
    c->is_answered = true;
    c->has_succeeded = error == SQS_OK;
}

static void keep_request(struct sqs_call *call)
{
    (void)call;
}

static void hang_up(struct client *c)
{
    if (c->node >= 0) {
        struct core *core = c->call.core;

        (void)core_act_as(core);
        sqs_call_deinit(&c->call);
        (void)core_act_as(NULL);
        arena_deinit(&c->arena);
        c->node = -1;
    }
}

/* A null action means SNS. Does nothing if the drawn node is down. */
static void send_call(struct client *c, const char *action, struct bytes body)
{
    struct world *w = c->world;
    int node = (int)sim_random_below(w->stage.random, NODES);

    hang_up(c);
    c->is_answered = c->has_succeeded = false;
    if (w->stage.brokers[node].node == NULL) {
        return;
    }
    struct core *core = node_core(w->stage.brokers[node].node, 0);

    (void)core_act_as(core);
    core->now_us = env_now_us(core->env);
    arena_init(&c->arena, CALL_ARENA_BYTES);
    c->node = node;
    c->call = (struct sqs_call){.core = core,
                                .arena = &c->arena,
                                .protocol = action == NULL ? SQS_PROTOCOL_QUERY : SQS_PROTOCOL_JSON,
                                .sender = BYTES("1"),
                                .region = BYTES("r"),
                                .account = BYTES("1"),
                                .base_url = BYTES("http://weir"),
                                .action = action == NULL ? BYTES_NULL : bytes_of(action),
                                .body = body,
                                .respond = answered,
                                .forget_request = keep_request};
    sqs_call_init(&c->call);
    sqs_serve(&c->call);
    (void)core_act_as(NULL);
    env_wake(core->env, core->poller);
}

static bool is_idle(void *client)
{
    const struct client *c = client;

    return c->node < 0 || c->is_answered;
}

/* Repeats the call until it succeeds, and returns the response. */
static struct bytes insist(struct world *w, const char *action, struct bytes body)
{
    struct client *c = &w->clients[SCRIPT];

    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        send_call(c, action, body);
        SCENARIO_CHECK(sim_run_until(w->stage.run->sim, is_idle, c, SETTLED_US) || is_idle(c),
                       "%.*s gets no response", BYTES_ARG(body));
        if (c->has_succeeded) {
            return arena_copy(w->stage.run->arena, buf_view(&c->call.out));
        }
        sim_run_for(w->stage.run->sim, 10 * (uint64_t)GAP_US_MAX);
    }
    scenario_fail(__FILE__, __LINE__, "%.*s keeps failing: %.*s", BYTES_ARG(body),
                  BYTES_ARG(buf_view(&c->call.out)));
}

static bool has(struct bytes text, struct bytes part)
{
    return memmem(text.at, text.len, part.at, part.len) != NULL;
}

/* ---- the clients ---- */

static void publish(struct world *w, struct client *c)
{
    if (c->has_succeeded) {
        w->acknowledged[c->message] = true;
        w->is_before_subscribe[c->message] |= !w->has_subscribe_begun;
        c->has_succeeded = false;
    }
    if (!w->is_calm && w->published < MESSAGES_MAX) {
        c->message = w->published++;
        send_call(c, NULL,
                  arena_format(w->stage.run->arena,
                               "Action=Publish&" TOPIC "news&Message=%d&"
                               "MessageAttributes.entry.1.Name=rest&"
                               "MessageAttributes.entry.1.Value.DataType=Number&"
                               "MessageAttributes.entry.1.Value.StringValue=%d",
                               c->message, c->message % 2));
    }
}

/* Repeats each message until it is acknowledged. */
static void publish_in_order(struct world *w, struct client *c)
{
    w->fifo_acknowledged += c->has_succeeded;
    c->has_succeeded = false;
    if (!w->is_calm && w->fifo_acknowledged < MESSAGES_MAX - 1) {
        int next = w->fifo_acknowledged;

        send_call(c, NULL,
                  arena_format(w->stage.run->arena,
                               "Action=Publish&" TOPIC
                               "news.fifo&Message=%d&MessageGroupId=%d&MessageDeduplicationId=%d",
                               next, next % GROUPS, next));
    }
}

static void subscribe_late(struct world *w, struct client *c)
{
    if (c->has_succeeded && w->first_after_subscribe < 0) {
        w->first_after_subscribe = w->published;
    } else if (!c->has_succeeded && w->published > MESSAGES_MAX / 20) {
        w->has_subscribe_begun = true;
        send_call(c, NULL, BYTES(SUBSCRIBE_RAW TOPIC "news&Endpoint=" QUEUE "late"));
    }
}

static void start_move(struct world *w, struct client *c)
{
    w->is_move_started = c->has_succeeded;
    if (!w->is_move_started) {
        send_call(c, "StartMessageMoveTask",
                  BYTES("{\"SourceArn\":\"" QUEUE "dead\",\"DestinationArn\":\"" QUEUE
                        "moved\",\"MaxNumberOfMessagesPerSecond\":5}"));
    }
}

static void act(void *world)
{
    static void (*const roles[SCRIPT])(struct world *, struct client *) = {
        publish, publish, publish_in_order, subscribe_late, start_move};
    struct world *w = world;
    uint64_t role = sim_random_below(w->stage.random, SCRIPT);

    if (!w->is_calm) {
        if (is_idle(&w->clients[role])) {
            roles[role](w, &w->clients[role]);
        }
        (void)sim_after(w->stage.run->sim, 1 + sim_random_below(w->stage.random, GAP_US_MAX / 2),
                        act, w);
    }
}

/* ---- crashes ---- */

static void down(void *context, struct sim_node *machine)
{
    struct world *w = context;
    int node = cluster_stage_number(&w->stage, machine);

    for (int i = 0; i < ROLE_COUNT; i++) {
        if (w->clients[i].node == node) {
            hang_up(&w->clients[i]);
        }
    }
    cluster_stage_down(&w->stage, node);
}

static void up(void *context, struct sim_node *machine)
{
    struct world *w = context;

    if (!cluster_stage_up(&w->stage, cluster_stage_number(&w->stage, machine))) {
        sim_node_fall(machine);
    }
}

static bool has_forwarded(void *world)
{
    const struct world *w = world;

    for (int i = 0; i < NODES; i++) {
        struct node *node = w->stage.brokers[i].node;

        for (int k = 0; node != NULL && k < node->core_count; k++) {
            if (node_core(node, k)->stats.sqs_forwarded > 0) {
                return true;
            }
        }
    }
    return false;
}

/* Cuts all power when the FIFO queue has the first message, before the subscription can acknowledge it. */
static void black_out_after_forwarding(struct world *w)
{
    struct client *c = &w->clients[FIFO_PUBLISHER];

    for (int i = 0; !has_forwarded(w); i++) {
        SCENARIO_CHECK(i < ATTEMPTS_MAX, "nothing is forwarded");
        if (is_idle(c)) {
            publish_in_order(w, c);
        }
        (void)sim_run_until(w->stage.run->sim, has_forwarded, w, US_PER_S);
    }
    for (int i = 0; i < NODES; i++) {
        sim_node_power_off(w->stage.brokers[i].machine);
        down(w, w->stage.brokers[i].machine);
    }
    for (int i = 0; i < NODES; i++) {
        (void)sim_node_restart(w->stage.brokers[i].machine);
        up(w, w->stage.brokers[i].machine);
    }
}

static struct nemesis *trouble_for(struct world *w)
{
    for (int i = 0; i < NODES; i++) {
        w->stage.victims[i] = w->stage.brokers[i].machine;
    }
    return nemesis_new(w->stage.run->sim,
                       &(struct nemesis_config){
                           .kinds = 1 << NEMESIS_KILL | 1 << NEMESIS_POWER_OFF |
                                    1 << NEMESIS_CRASH_POINT | 1 << NEMESIS_ISOLATE |
                                    1 << NEMESIS_PAUSE | 1 << NEMESIS_RESET | 1 << NEMESIS_CUT,
                           .gap_us_max = NEMESIS_US_MAX,
                           .last_us_max = NEMESIS_US_MAX,
                           .victims = w->stage.victims,
                           .victim_count = NODES,
                           .down_max = w->stage.run->seed % 2 == 0 ? 1 : NODES,
                           .down = down,
                           .up = up,
                           .context = w});
}

/* ---- checks ---- */

/* The messages that a queue has given, in order. A message that is received twice is listed once. */
struct taken {
    int count, numbers[2 * MESSAGES_MAX];
    struct bytes identities[2 * MESSAGES_MAX];
    bool has[MESSAGES_MAX];
};

static void note_message(struct taken *t, const struct json_node *message)
{
    struct bytes sequence =
        json_tree_string(json_tree_get(json_tree_get(message, "Attributes"), "SequenceNumber"));
    struct bytes body = json_tree_string(json_tree_get(message, "Body"));
    struct bytes identity = sequence.at != NULL ? sequence : body;
    int64_t number = -1;

    SCENARIO_CHECK(bytes_to_i64(body, &number) == OK && number >= 0 && number < MESSAGES_MAX,
                   "a queue has the message %.*s", BYTES_ARG(body));
    for (int i = 0; i < t->count; i++) {
        if (bytes_equal(t->identities[i], identity)) {
            return;
        }
    }
    SCENARIO_CHECK(t->count < 2 * MESSAGES_MAX, "too many duplicates");
    t->identities[t->count] = identity;
    t->numbers[t->count++] = (int)number;
    t->has[number] = true;
}

/* Receives and deletes until a long poll finds nothing. */
static const struct taken *drain(struct world *w, const char *queue)
{
    struct arena *arena = w->stage.run->arena;
    const struct json_tree_options options = {.bytes_max = CALL_ARENA_BYTES, .depth_max = 8};
    struct taken *t = ARENA_NEW(arena, struct taken);
    const struct json_node *messages = NULL;

    do {
        const struct json_node *response = NULL;
        struct bytes entries = BYTES("");
        struct bytes text = insist(
            w, "ReceiveMessage",
            arena_format(arena,
                         "{\"QueueUrl\":\"%s\",\"MaxNumberOfMessages\":10,\"WaitTimeSeconds\":6,"
                         "\"VisibilityTimeout\":4,\"AttributeNames\":[\"SequenceNumber\"]}",
                         queue));

        SCENARIO_CHECK(json_tree_parse(arena, text, &options, &response) == OK, "invalid JSON");
        messages = json_tree_get(response, "Messages");
        for (int32_t i = 0; messages != NULL && i < messages->count; i++) {
            struct bytes handle =
                json_tree_string(json_tree_get(&messages->items[i], "ReceiptHandle"));

            note_message(t, &messages->items[i]);
            entries = arena_format(arena, "%.*s%s{\"Id\":\"%d\",\"ReceiptHandle\":\"%.*s\"}",
                                   BYTES_ARG(entries), i > 0 ? "," : "", i, BYTES_ARG(handle));
        }
        if (entries.len > 0) {
            (void)insist(w, "DeleteMessageBatch",
                         arena_format(arena, "{\"QueueUrl\":\"%s\",\"Entries\":[%.*s]}", queue,
                                      BYTES_ARG(entries)));
        }
    } while (messages != NULL && messages->count > 0);
    return t;
}

static void check_standard(struct world *w)
{
    const struct taken *all = drain(w, "all"), *even = drain(w, "even"), *late = drain(w, "late");

    for (int i = 0; i < MESSAGES_MAX; i++) {
        SCENARIO_CHECK(all->has[i] ? i < w->published : !w->acknowledged[i],
                       "message %d: acknowledged %d, delivered %d", i, w->acknowledged[i],
                       all->has[i]);
        SCENARIO_CHECK(even->has[i] == (all->has[i] && i % 2 == 0),
                       "message %d is wrongly filtered, or reached only one queue", i);
        SCENARIO_CHECK(!late->has[i] || !w->is_before_subscribe[i],
                       "message %d is older than the subscription that got it", i);
        SCENARIO_CHECK(late->has[i] || !all->has[i] || w->first_after_subscribe < 0 ||
                           i < w->first_after_subscribe,
                       "message %d is missing from the new subscription", i);
    }
}

static void check_fifo(struct world *w)
{
    const struct taken *t = drain(w, "ordered.fifo");
    int next[GROUPS] = {0, 1, 2};

    for (int i = 0; i < t->count; i++) {
        int *wanted = &next[t->numbers[i] % GROUPS];

        SCENARIO_CHECK(t->numbers[i] == *wanted, "FIFO message %d came instead of %d",
                       t->numbers[i], *wanted);
        *wanted += GROUPS;
    }
    for (int i = 0; i < w->fifo_acknowledged; i++) {
        SCENARIO_CHECK(t->has[i], "FIFO message %d is lost", i);
    }
}

/* A start that seemed to fail may have taken effect, so this looks at the list. */
static void check_move(struct world *w)
{
    const struct bytes source = BYTES("{\"SourceArn\":\"" QUEUE "dead\"}");
    struct bytes tasks = insist(w, "ListMessageMoveTasks", source);

    SCENARIO_CHECK(!w->is_move_started || has(tasks, BYTES("Status")), "the task is lost");
    if (!has(tasks, BYTES("Status"))) {
        return;
    }
    for (int i = 0; !has(tasks, BYTES("COMPLETED")); i++) {
        SCENARIO_CHECK(i < ATTEMPTS_MAX, "the task does not complete: %.*s", BYTES_ARG(tasks));
        sim_run_for(w->stage.run->sim, US_PER_S);
        tasks = insist(w, "ListMessageMoveTasks", source);
    }
    SCENARIO_CHECK(drain(w, "moved")->count == LETTERS, "some messages were not moved");
    SCENARIO_CHECK(drain(w, "dead")->count == 0, "moved messages are still in their source");
}

/* ---- the scenario ---- */

static void set_up(struct world *w)
{
    static const char *const queues[] = {
        "{\"QueueName\":\"all\"}",
        "{\"QueueName\":\"even\"}",
        "{\"QueueName\":\"late\"}",
        "{\"QueueName\":\"ordered.fifo\",\"Attributes\":{\"FifoQueue\":\"true\"}}",
        "{\"QueueName\":\"dead\"}",
        ("{\"QueueName\":\"moved\",\"Attributes\":{\"RedrivePolicy\":\"{\\\"maxReceiveCount\\\":99,"
         "\\\"deadLetterTargetArn\\\":\\\"" QUEUE "dead\\\"}\"}}")};
    static const char *const forms[] = {
        "Action=CreateTopic&Name=news",
        ("Action=CreateTopic&Name=news.fifo&Attributes.entry.1.key=FifoTopic&"
         "Attributes.entry.1.value=true"),
        (SUBSCRIBE_RAW TOPIC "news&Endpoint=" QUEUE "all"),
        (SUBSCRIBE_RAW TOPIC
         "news&Endpoint=" QUEUE
         "even&Attributes.entry.2.key=FilterPolicy&Attributes.entry.2.value={\"rest\":[0]}"),
        (SUBSCRIBE_RAW TOPIC "news.fifo&Endpoint=" QUEUE "ordered.fifo")};

    for (size_t i = 0; i < COUNT_OF(queues); i++) {
        (void)insist(w, "CreateQueue", bytes_of(queues[i]));
    }
    for (size_t i = 0; i < COUNT_OF(forms); i++) {
        (void)insist(w, NULL, bytes_of(forms[i]));
    }
    for (int i = 0; i < LETTERS; i++) {
        (void)insist(
            w, "SendMessage",
            arena_format(w->stage.run->arena, "{\"QueueUrl\":\"dead\",\"MessageBody\":\"%d\"}", i));
    }
}

SCENARIO(published_messages_reach_every_matching_queue, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    const char *const settings[] = {"offsets.topic.num.partitions", "2",
                                    "share.coordinator.state.topic.num.partitions", "2", NULL};
    struct world *w = ARENA_NEW(run->arena, struct world);

    log_level_set(LOG_OFF);
    w->stage = (struct cluster_stage){.run = run, .count = NODES, .settings = settings};
    w->first_after_subscribe = -1;
    for (int i = 0; i < ROLE_COUNT; i++) {
        w->clients[i] = (struct client){.world = w, .node = -1};
    }
    cluster_stage_set(&w->stage);
    cluster_stage_check(&w->stage);
    set_up(w);
    black_out_after_forwarding(w);
    act(w);
    sim_run_for(run->sim, TROUBLE_US / 4);

    struct nemesis *m = trouble_for(w);

    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    sim_run_for(run->sim, TROUBLE_US / 4);
    w->is_calm = true;
    for (int i = 0; i < SCRIPT; i++) {
        SCENARIO_CHECK(is_idle(&w->clients[i]) ||
                           sim_run_until(run->sim, is_idle, &w->clients[i], SETTLED_US),
                       "a call gets no response");
    }
    sim_run_for(run->sim, 2 * (uint64_t)TROUBLE_US); /* longer than a write may stall */
    check_move(w);
    check_standard(w);
    check_fifo(w);
    for (int i = 0; i < ROLE_COUNT; i++) {
        hang_up(&w->clients[i]);
    }
    nemesis_free(m);
    cluster_stage_teardown(&w->stage);
}

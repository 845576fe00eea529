/* tests/sim/sqs_clients.c: the producers and consumers of SQS queues, in one actor.
 *
 * Each client has one request at a time. `next` starts a request, and names the function that takes its outcome. A request that is
 * safe to repeat is repeated until it has a definite outcome. A send to the standard queue is not, so no message may occur twice there.
 */
#include "tests/sim/sqs_clients.h"

#include "base/json/json_tree.h"
#include "tests/sim/sim_mem.h"
#include "tests/sim/sqs_model.h"

#include <stdio.h>

enum {
    MS_US = 1000,
    SECOND_US = 1000 * MS_US,
    QUEUES = 2,
    CONSUMERS = 3,
    CLIENTS_PER_QUEUE = SQS_MODEL_GROUPS + CONSUMERS + 1, /* the last one reads the dead letters */
    CLIENTS = QUEUES * CLIENTS_PER_QUEUE,
    BATCH_MAX = 3,
    PARKED_MAX = 2,
    PARKED_SECONDS = 3600,
    /* shorter than the broker's timeout, so that the broker sees clients disconnect */
    PATIENCE_US = 6 * SECOND_US,
    RETRY_US = 200 * MS_US,
    SEND_PAUSE_US_MAX = 2 * SECOND_US,
    HANDLE_BYTES = 256,
    TEXT_BYTES = 128,
    ARENA_BYTES = 4 << 20,
    HTTP_OK = 200,
    PERCENT = 100,
};

static const char *const queue_names[] = {SQS_CLIENTS_QUEUES};

struct held_message {
    int number;
    struct sqs_model_receipt *receipt;
    char handle[HANDLE_BYTES];
};

struct client {
    struct sqs_clients *all;
    struct sqs_link link;
    int queue, role; /* the roles below SQS_MODEL_GROUPS are the producers of these groups */
    void (*next)(struct client *c);
    /* NULL while no request is in progress. `response` is NULL unless the status is 200. */
    void (*ended)(struct client *c, const struct json_node *response);
    uint64_t began_us, wake_us; /* wake_us is when to start or abandon a request */

    int first, count; /* a producer's messages in progress */
    int seconds;      /* the visibility timeout in a consumer's request */
    int attempt;      /* ReceiveRequestAttemptId */
    struct held_message held[BATCH_MAX], parked[PARKED_MAX];
    int held_count, parked_count;
};

struct sqs_clients {
    struct cluster_stage *stage;
    struct env *env;
    struct env_poller *poller;
    struct env_thread *thread;
    struct sim_random random;
    struct arena arena; /* memory for one step */
    struct sqs_model models[QUEUES];
    bool is_counted_empty[QUEUES];
    struct client clients[CLIENTS];
    bool is_finishing, is_stopping;
    char pending[TEXT_BYTES];
};

static void produce(struct client *c);
static void consume(struct client *c);

/* ---- requests ---- */

static uint64_t now_us(const struct client *c)
{
    return sim_now(c->all->stage->run->sim);
}

static int draw(struct client *c, int below)
{
    return (int)sim_random_below(&c->all->random, (uint64_t)below);
}

static struct sqs_model *model_of(const struct client *c)
{
    return &c->all->models[c->queue];
}

static bool reads_dead_letters(const struct client *c)
{
    return c->role == CLIENTS_PER_QUEUE - 1;
}

static bool is_refused(const struct client *c)
{
    return c->link.status == 400 || c->link.status == 404;
}

/* Checks that the error is an expected one. Server errors and throttled requests are retried. A
 * broker may also see a new feature level later than the broker that created the queue. */
static void check_error(const struct client *c)
{
    static const char *const expected[] = {"#RequestThrottled", "#ReceiptHandleIsInvalid",
                                           "#MessageNotInflight", "has expired", "feature level"};
    bool is_expected = c->link.status == 0 || c->link.status >= 500;

    for (size_t i = 0; i < COUNT_OF(expected) && !is_expected; i++) {
        is_expected =
            memmem(c->link.body.at, c->link.body.len, expected[i], strlen(expected[i])) != NULL;
    }
    SCENARIO_CHECK(is_expected, "a client of %s got status %d: %.*s", queue_names[c->queue],
                   c->link.status, BYTES_ARG(c->link.body));
}

static void created(struct client *c, const struct json_node *response);

static void end_request(struct client *c)
{
    const struct json_tree_options options = {.bytes_max = ARENA_BYTES, .depth_max = 8};
    void (*ended)(struct client *, const struct json_node *) = c->ended;
    const struct json_node *response = NULL;

    sim_note(c->all->stage->run->sim, "sqs client %d.%d: %d %.*s", c->queue, c->role,
             c->link.status, BYTES_ARG(c->link.body));
    if (c->link.status == HTTP_OK) {
        SCENARIO_CHECK(json_tree_parse(&c->all->arena, c->link.body, &options, &response) == OK,
                       "a response is no JSON: %.*s", BYTES_ARG(c->link.body));
    } else if (ended != created) {
        check_error(c);
    }
    c->ended = NULL;
    c->wake_us = now_us(c) + (response == NULL ? RETRY_US : 0);
    ended(c, response);
}

static void request(struct client *c, const char *action, struct bytes members,
                    void (*ended)(struct client *c, const struct json_node *response))
{
    const struct cluster_stage *s = c->all->stage;
    const char *queue = queue_names[c->queue + (reads_dead_letters(c) ? QUEUES : 0)];
    struct bytes json =
        arena_format(&c->all->arena, "{\"QueueUrl\":\"http://weir/000000000000/%s\",%.*s}", queue,
                     BYTES_ARG(members));

    sim_note(s->run->sim, "sqs client %d.%d: %s %.*s", c->queue, c->role, action,
             BYTES_ARG(members));
    if (draw(c, PERCENT) < 20) {
        sqs_link_close(&c->link); /* goes on with another broker */
    }
    c->ended = ended;
    c->began_us = now_us(c);
    c->wake_us = c->began_us + PATIENCE_US;
    if (!sqs_link_send(&c->link, s->voters[draw(c, s->count)].at.host, action, json)) {
        end_request(c);
    }
}

static int number_of(const struct json_node *text)
{
    int64_t number = -1;

    SCENARIO_CHECK(bytes_to_i64(json_tree_string(text), &number) == OK, "a number is missing");
    return (int)number;
}

/* ---- creating the queues ---- */

/* Each client creates both of its queues. Any error may occur while the cluster is below the feature level of the API. */
static void create(struct client *c)
{
    const struct sqs_model *m = model_of(c);
    const char *dead = queue_names[c->queue + QUEUES];
    struct arena *a = &c->all->arena;
    struct bytes policy =
        c->count == 0 || m->receives_max == 0
            ? BYTES("")
            : arena_format(
                  a,
                  ",\"RedrivePolicy\":\"{\\\"maxReceiveCount\\\":%d,"
                  "\\\"deadLetterTargetArn\\\":\\\"arn:aws:sqs:us-east-1:000000000000:%s\\\"}\"",
                  m->receives_max, dead);

    request(c, "CreateQueue",
            arena_format(a, "\"QueueName\":\"%s\",\"Attributes\":{\"DelaySeconds\":\"0\"%s%.*s}",
                         c->count == 0 ? dead : m->name,
                         m->is_fifo ? ",\"FifoQueue\":\"true\"" : "", BYTES_ARG(policy)),
            created);
}

static void created(struct client *c, const struct json_node *response)
{
    if (response == NULL) {
        c->wake_us += SECOND_US;
    } else if (++c->count == 2) {
        c->count = 0;
        c->first = c->role;
        c->next = c->role < SQS_MODEL_GROUPS ? produce : consume;
    }
}

/* ---- producers ---- */

static void sent(struct client *c, const struct json_node *response)
{
    const struct json_node *successes = json_tree_get(response, "Successful");
    int count = successes == NULL ? 0 : successes->count;
    struct sqs_model *m = model_of(c);

    for (int i = 0; i < count; i++) {
        sqs_model_sent(m, number_of(json_tree_get(&successes->items[i], "Id")),
                       json_tree_string(json_tree_get(&successes->items[i], "MessageId")));
    }
    if (!m->is_fifo || (count == c->count && draw(c, PERCENT) >= 15)) {
        c->first += c->count * SQS_MODEL_GROUPS;
        c->count = 0;
    }
    c->wake_us += c->all->is_finishing ? 0 : (uint64_t)draw(c, SEND_PAUSE_US_MAX);
}

static void produce(struct client *c)
{
    struct sqs_model *m = model_of(c);
    struct arena *a = &c->all->arena;
    int left = (SQS_MODEL_MESSAGES - c->first + SQS_MODEL_GROUPS - 1) / SQS_MODEL_GROUPS;
    int wanted = 1 + draw(c, BATCH_MAX);
    struct bytes entries = BYTES("");

    c->count = c->count > 0 ? c->count : MIN(wanted, left);
    if (c->count == 0) {
        c->wake_us = UINT64_MAX;
        return;
    }
    for (int i = 0, n = c->first; i < c->count; i++, n += SQS_MODEL_GROUPS) {
        int delay = !m->is_fifo && draw(c, PERCENT) < 20 ? 1 + draw(c, 3) : 0;
        struct bytes more =
            m->is_fifo
                ? arena_format(a, "\"MessageGroupId\":\"%d\",\"MessageDeduplicationId\":\"%d\"",
                               c->role, n)
                : arena_format(a, "\"DelaySeconds\":%d", delay);

        sqs_model_sending(m, n, delay == 0 ? 0 : now_us(c) + (uint64_t)delay * SECOND_US);
        entries = arena_format(a, "%.*s%s{\"Id\":\"%d\",\"MessageBody\":\"%d\",%.*s}",
                               BYTES_ARG(entries), i == 0 ? "" : ",", n, n, BYTES_ARG(more));
    }
    request(c, "SendMessageBatch", arena_format(a, "\"Entries\":[%.*s]", BYTES_ARG(entries)), sent);
}

/* ---- consumers ---- */

static void drop_first(struct client *c)
{
    memmove(c->held, c->held + 1, (size_t)--c->held_count * sizeof(c->held[0]));
    c->next = consume;
}

static void deleted(struct client *c, const struct json_node *response)
{
    const struct held_message *h = &c->held[0];

    if (response == NULL && !is_refused(c)) {
        return;
    }
    if (h->receipt != NULL && response != NULL) {
        sqs_model_deleted(model_of(c), h->number, h->receipt, now_us(c));
    } else if (h->receipt != NULL) {
        SCENARIO_CHECK(model_of(c)->is_fifo && now_us(c) + MS_US >= h->receipt->hidden_until_us,
                       "the delete of message %d is refused: %.*s", h->number,
                       BYTES_ARG(c->link.body));
    }
    drop_first(c);
}

static void delete_first(struct client *c)
{
    if (c->held[0].receipt != NULL) {
        sqs_model_deleting(model_of(c), c->held[0].number);
    }
    c->next = delete_first;
    request(c, "DeleteMessage",
            arena_format(&c->all->arena, "\"ReceiptHandle\":\"%s\"", c->held[0].handle), deleted);
}

static void changed(struct client *c, const struct json_node *response)
{
    const struct held_message *h = &c->held[0];

    if (response != NULL) {
        sqs_model_changed(h->receipt, c->began_us + (uint64_t)c->seconds * SECOND_US, now_us(c));
    } else if (is_refused(c)) {
        sqs_model_refused(model_of(c), h->number, h->receipt, now_us(c));
    }
    if (c->seconds == PARKED_SECONDS) {
        c->parked[c->parked_count++] = *h;
    }
    drop_first(c);
}

static void change_first(struct client *c, int seconds)
{
    c->seconds = seconds;
    sqs_model_changing(c->held[0].receipt, now_us(c) + (uint64_t)seconds * SECOND_US);
    request(c, "ChangeMessageVisibility",
            arena_format(&c->all->arena, "\"ReceiptHandle\":\"%s\",\"VisibilityTimeout\":%d",
                         c->held[0].handle, seconds),
            changed);
}

static void work(struct client *c)
{
    int choice = c->all->is_finishing || reads_dead_letters(c) ? PERCENT : draw(c, PERCENT);

    if (sqs_model_fails(model_of(c), c->held[0].number)) {
        change_first(c, 0);
    } else if (choice < 10) {
        drop_first(c);
    } else if (choice < 25) {
        change_first(c, draw(c, 2) * draw(c, 6));
    } else if (choice < 30 && !model_of(c)->is_fifo && c->parked_count < PARKED_MAX) {
        change_first(c, PARKED_SECONDS);
    } else if (choice < 35) {
        c->next = delete_first;
        c->wake_us = c->held[0].receipt->hidden_until_us; /* at the very end of the timeout */
        c->wake_us = MAX(c->wake_us, now_us(c));
    } else {
        delete_first(c);
    }
}

static void received(struct client *c, const struct json_node *response)
{
    const struct json_node *messages = json_tree_get(response, "Messages");
    struct sqs_delivery at[BATCH_MAX] = {0};
    int count = messages == NULL ? 0 : messages->count;

    SCENARIO_CHECK(count <= BATCH_MAX, "a receive has %d messages", count);
    c->attempt += response != NULL;
    for (int i = 0; i < count; i++) {
        const struct json_node *m = &messages->items[i];

        at[i].number = number_of(json_tree_get(m, "Body"));
        at[i].id = json_tree_string(json_tree_get(m, "MessageId"));
        at[i].receive_count =
            number_of(json_tree_get(json_tree_get(m, "Attributes"), "ApproximateReceiveCount"));
        ASSERT(bytes_to_cstr(json_tree_string(json_tree_get(m, "ReceiptHandle")), c->held[i].handle,
                             HANDLE_BYTES) == OK);
        if (reads_dead_letters(c)) {
            sqs_model_dead(model_of(c), &at[i]);
        }
    }
    if (!reads_dead_letters(c)) {
        sqs_model_received(model_of(c), at, count, (struct sqs_period){c->began_us, now_us(c)},
                           (uint64_t)c->seconds * SECOND_US);
    }
    for (int i = 0; i < count; i++) {
        c->held[i].number = at[i].number;
        c->held[i].receipt = at[i].receipt;
    }
    c->held_count = count;
    c->wake_us += (uint64_t)draw(c, RETRY_US);
}

static void receive(struct client *c)
{
    struct arena *a = &c->all->arena;
    bool repeats = model_of(c)->is_fifo && c->role == SQS_MODEL_GROUPS;
    int wait = c->all->is_finishing ? 1 : draw(c, 3) * draw(c, 5);
    int max = repeats ? BATCH_MAX : 1 + draw(c, BATCH_MAX);
    struct bytes attempt =
        repeats ? arena_format(a, ",\"ReceiveRequestAttemptId\":\"%d\"", c->attempt) : BYTES("");

    c->seconds = repeats ? 4 : 2 + draw(c, 5);
    request(
        c, "ReceiveMessage",
        arena_format(a,
                     "\"MaxNumberOfMessages\":%d,\"VisibilityTimeout\":%d,\"WaitTimeSeconds\":%d,"
                     "\"MessageSystemAttributeNames\":[\"All\"]%.*s",
                     max, c->seconds, wait, BYTES_ARG(attempt)),
        received);
    if (c->ended != NULL) {
        c->wake_us += (uint64_t)wait * SECOND_US;
    }
    if (c->ended != NULL && wait > 0 && !c->all->is_finishing && draw(c, PERCENT) < 10) {
        c->wake_us = now_us(c) + (uint64_t)draw(c, wait * SECOND_US);
    }
}

/* Has everything ended that this queue's clients know of? */
static bool is_drained(const struct sqs_clients *all, int queue)
{
    for (int role = 0; role < SQS_MODEL_GROUPS; role++) {
        if (all->clients[queue * CLIENTS_PER_QUEUE + role].first < SQS_MODEL_MESSAGES) {
            return false;
        }
    }
    return sqs_model_unfinished(&all->models[queue]) < 0;
}

static void counted(struct client *c, const struct json_node *response)
{
    const struct json_node *attributes = json_tree_get(response, "Attributes");
    bool is_empty = attributes != NULL && attributes->count == 3;

    for (int i = 0; is_empty && i < attributes->count; i++) {
        is_empty = number_of(&attributes->members[i].value) == 0;
    }
    c->all->is_counted_empty[c->queue] = is_empty;
    c->wake_us += RETRY_US;
}

static void consume(struct client *c)
{
    if (c->held_count == 0 && c->parked_count > 0 && c->all->is_finishing) {
        c->held[c->held_count++] = c->parked[--c->parked_count];
    }
    if (c->held_count > 0) {
        work(c);
    } else if (c->role == SQS_MODEL_GROUPS + 1 && !c->all->is_counted_empty[c->queue] &&
               is_drained(c->all, c->queue)) {
        request(c, "GetQueueAttributes",
                BYTES("\"AttributeNames\":[\"ApproximateNumberOfMessages\","
                      "\"ApproximateNumberOfMessagesNotVisible\","
                      "\"ApproximateNumberOfMessagesDelayed\"]"),
                counted);
    } else {
        receive(c);
    }
}

/* ---- the actor ---- */

static bool step(void *context)
{
    struct sqs_clients *all = context;
    struct env_event events[CLIENTS];
    uint64_t start_us = now_us(all->clients), wake_us = start_us + SECOND_US;

    for (int i = 0; i < CLIENTS; i++) {
        wake_us = MIN(wake_us, MAX(all->clients[i].wake_us, start_us));
    }
    int count = env_poll(all->env, all->poller, events, CLIENTS, (int64_t)(wake_us - start_us));

    arena_reset(&all->arena);
    for (int i = 0; i < count; i++) {
        struct client *c = CONTAINER_OF((struct sqs_link *)events[i].tag, struct client, link);

        if (sqs_link_ready(&c->link) && c->ended != NULL) {
            end_request(c);
        }
    }
    for (struct client *c = all->clients; c < all->clients + CLIENTS; c++) {
        if (c->wake_us <= now_us(c) && c->ended != NULL) {
            sqs_link_close(&c->link);
            end_request(c);
        } else if (c->wake_us <= now_us(c)) {
            c->next(c);
        }
    }
    return !all->is_stopping;
}

void sqs_clients_configure(struct cluster_stage *s, int broker)
{
    char address[ENV_HOST_BYTES + TEXT_BYTES];

    (void)snprintf(address, sizeof(address), "%s:" SQS_LINK_PORT_TEXT, s->voters[broker].at.host);
    cluster_stage_configure(s, broker, "weir.sqs.listener", address);
}

struct sqs_clients *sqs_clients_new(struct cluster_stage *s, int32_t receives_max)
{
    struct sqs_clients *all = sim_alloc(sizeof(*all));

    all->stage = s;
    all->env = sim_node_env(sim_node_add(s->run->sim, "10.0.9.24"));
    all->random = sim_random_of(s->run->seed, CLIENTS);
    arena_init(&all->arena, ARENA_BYTES);
    ASSERT(env_poller_new(all->env, &all->poller) == OK);
    for (int i = 0; i < QUEUES; i++) {
        all->models[i].name = queue_names[i];
        all->models[i].is_fifo = i == 1;
        all->models[i].receives_max = receives_max;
    }
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &all->clients[i];

        c->all = all;
        c->queue = i / CLIENTS_PER_QUEUE;
        c->role = i % CLIENTS_PER_QUEUE;
        c->next = create;
        sqs_link_init(&c->link, all->env, all->poller);
    }
    ASSERT(env_thread_start(all->env, "sqs clients", step, all, &all->thread) == OK);
    return all;
}

void sqs_clients_free(struct sqs_clients *all)
{
    all->is_stopping = true;
    env_wake(all->env, all->poller);
    env_thread_join(all->env, all->thread);
    for (int i = 0; i < CLIENTS; i++) {
        sqs_link_deinit(&all->clients[i].link);
    }
    env_poller_free(all->env, all->poller);
    arena_deinit(&all->arena);
    sim_release(all);
}

void sqs_clients_finish(struct sqs_clients *all)
{
    all->is_finishing = true;
}

const char *sqs_clients_pending(struct sqs_clients *all)
{
    for (int i = 0; i < QUEUES; i++) {
        if (!is_drained(all, i) || !all->is_counted_empty[i]) {
            (void)snprintf(all->pending, sizeof(all->pending),
                           "the queue %s is not empty; its first unfinished message is %d",
                           queue_names[i], sqs_model_unfinished(&all->models[i]));
            return all->pending;
        }
    }
    return NULL;
}

void sqs_clients_recount(struct sqs_clients *all)
{
    memset(all->is_counted_empty, 0, sizeof(all->is_counted_empty));
}

/* tests/sim/sns_clients.c: the publishers, subscribers, movers and consumers, in one actor.
 *
 * Each client has one request at a time. `next` starts a request, and names the function that takes its success. After a failure `next`
 * runs again, so a request is repeated unless `next` makes a new one each time.
 */
#include "tests/sim/sns_clients.h"

#include "base/json/json_tree.h"
#include "broker/core/node.h"
#include "broker/image/sqs_catalog.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "broker/sqs/messages/receipt_handle.h"
#include "tests/sim/sim_mem.h"
#include "tests/sim/sns_model.h"
#include "tests/sim/sqs_link.h"

#include <stdio.h>

#define TOPIC "TopicArn=arn:aws:sns:r:1:"
#define QUEUE "arn:aws:sqs:r:1:"
#define ENTRY "&PublishBatchRequestEntries.member.%d."
#define SUBSCRIBE                                                              \
    "Action=Subscribe&Protocol=sqs&Attributes.entry.1.key=RawMessageDelivery&" \
    "Attributes.entry.1.value=true&"
#define DEAD_LETTERS_TO(queue) "{\"deadLetterTargetArn\":\"" QUEUE queue "\"}"
#define FIFO                   "\"FifoQueue\":\"true\""
#define REDRIVE_TO(queue)                                                                      \
    "\"RedrivePolicy\":\"{\\\"maxReceiveCount\\\":1000,\\\"deadLetterTargetArn\\\":\\\"" QUEUE \
        queue "\\\"}\""

enum {
    MS_US = 1000,
    SECOND_US = 1000 * MS_US,
    /* shorter than the broker's timeout, so that the broker sees clients disconnect */
    PATIENCE_US = 8 * SECOND_US,
    RETRY_US = 200 * MS_US,
    PAUSE_US_MAX = 600 * MS_US,
    BATCH_MAX = 10,
    PUBLISH_BATCH_MAX = 4,
    LAST_MESSAGES = 100, /* message numbers reserved for sns_clients_finish() */
    BRIEF_MESSAGES_MAX = 6,
    MOVES = 2,
    SMALL_BYTES_MAX = 1024,
    REDIRECT_US_MAX = 2 * SECOND_US,
    TEXT_BYTES = 2048,
    ARENA_BYTES = 4 << 20,
    HTTP_OK = 200,
    PERCENT = 100,
};

/* The roles below SNS_MODEL_QUEUES are the consumers of these queues. */
enum {
    PUBLISHER = SNS_MODEL_QUEUES,
    ORDERED_PUBLISHER,
    SUBSCRIBER,
    REDIRECTOR,
    MOVER,
    CLIENTS = MOVER + MOVES
};

static const char *const queue_names[] = {SNS_CLIENTS_QUEUES};

struct client {
    struct sns_clients *all;
    struct sqs_link link;
    int role;
    void (*next)(struct client *c);      /* NULL while the client is idle */
    void (*succeeded)(struct client *c); /* NULL while no request is in progress */
    uint64_t wake_us;                    /* the time to start a request, or to give it up */

    int number;            /* the step of the setup, a message, or the size of a batch */
    bool is_last;          /* the message in progress was begun after sns_clients_finish() */
    char text[TEXT_BYTES]; /* the entries of a delete, a subscription's ARN, or a task's handle */
};

struct sns_clients {
    struct cluster_stage *stage;
    struct env *env;
    struct env_poller *poller;
    struct env_thread *thread;
    struct sim_random random;
    struct arena arena; /* memory for one step */
    struct sns_model model;
    struct client clients[CLIENTS];
    bool has_full_disks;
    bool has_level_5, has_level_7, is_sending_letters, is_set_up, is_finishing, is_stopping;
    bool may_have_late_letters; /* a send was repeated, so its first attempt may still arrive */
    int brief_messages_left; /* until the subscriber changes its filter; its queue has no consumer meanwhile */
    char pending[TEXT_BYTES];
};

/* ---- requests ---- */

static uint64_t now_us(const struct client *c)
{
    return sim_now(c->all->stage->run->sim);
}

static int draw(struct client *c, int below)
{
    return (int)sim_random_below(&c->all->random, (uint64_t)below);
}

static void pause_a_while(struct client *c)
{
    c->wake_us += (uint64_t)draw(c, PAUSE_US_MAX);
}

static bool response_has(const struct client *c, const char *part)
{
    return memmem(c->link.body.at, c->link.body.len, part, strlen(part)) != NULL;
}

static const struct json_node *response_member(const struct client *c, const char *name)
{
    const struct json_tree_options options = {.bytes_max = ARENA_BYTES, .depth_max = 8};
    const struct json_node *response = NULL;

    SCENARIO_CHECK(json_tree_parse(&c->all->arena, c->link.body, &options, &response) == OK,
                   "a response is not JSON: %.*s", BYTES_ARG(c->link.body));
    return json_tree_get(response, name);
}

static int64_t number_of(struct bytes text)
{
    int64_t number = -1;

    SCENARIO_CHECK(bytes_to_i64(text, &number) == OK, "%.*s is not a number", BYTES_ARG(text));
    return number;
}

static void keep_text(struct client *c, struct bytes text)
{
    ASSERT(bytes_to_cstr(text, c->text, sizeof(c->text)) == OK);
}

/* Any error may occur during the setup. A broker may also see the new feature level late, and rights may be revoked.
 * A publisher is throttled if producer state fits neither in memory nor on a full disk. */
static void end_request(struct client *c)
{
    void (*succeeded)(struct client *) = c->succeeded;
    const int status = c->link.status;

    sim_note(c->all->stage->run->sim, "sns client %d: %d %.*s", c->role, status,
             BYTES_ARG(c->link.body));
    SCENARIO_CHECK((status != 400 && status != 404) || !c->all->is_set_up ||
                       response_has(c, "feature level") || response_has(c, "already a task") ||
                       response_has(c, "Only active tasks") ||
                       (c->all->has_full_disks && response_has(c, "<Code>Throttling<")),
                   "client %d got status %d: %.*s", c->role, status, BYTES_ARG(c->link.body));
    c->succeeded = NULL;
    c->wake_us = now_us(c) + (status == HTTP_OK ? 0 : RETRY_US);
    if (status == HTTP_OK) {
        succeeded(c);
    }
}

/* Sends an SQS request, or an SNS request if `action` is NULL. */
static void request(struct client *c, const char *action, struct bytes body,
                    void (*succeeded)(struct client *c))
{
    const struct cluster_stage *s = c->all->stage;

    sim_note(s->run->sim, "sns client %d: %s %.*s", c->role, action == NULL ? "SNS" : action,
             BYTES_ARG(body));
    if (draw(c, PERCENT) < 20) {
        sqs_link_close(&c->link); /* goes on with another broker */
    }
    c->succeeded = succeeded;
    c->wake_us = now_us(c) + PATIENCE_US;
    if (!sqs_link_send(&c->link, s->voters[draw(c, s->count)].at.host, action, body)) {
        end_request(c);
    }
}

/* ---- consumers ---- */

static void received(struct client *c)
{
    const struct json_node *messages = response_member(c, "Messages");
    struct bytes entries = BYTES("");

    for (int i = 0; messages != NULL && i < messages->count; i++) {
        const struct json_node *m = &messages->items[i];
        struct bytes handle = json_tree_string(json_tree_get(m, "ReceiptHandle"));
        struct bytes sequence =
            json_tree_string(json_tree_get(json_tree_get(m, "Attributes"), "SequenceNumber"));
        struct receipt_handle parsed;

        SCENARIO_CHECK(receipt_handle_parse(&c->all->arena, handle, &parsed),
                       "invalid receipt handle");
        sns_model_received(&c->all->model, (enum sns_model_queue)c->role,
                           (int)number_of(json_tree_string(json_tree_get(m, "Body"))),
                           sequence.len == 0
                               ? parsed.receipt.offset + ((int64_t)parsed.receipt.partition << 32)
                               : number_of(bytes_slice(sequence, 2, SIZE_MAX)));
        entries = arena_format(&c->all->arena, "%.*s%s{\"Id\":\"%d\",\"ReceiptHandle\":\"%.*s\"}",
                               BYTES_ARG(entries), i > 0 ? "," : "", i, BYTES_ARG(handle));
    }
    keep_text(c, entries);
}

/* A message whose delete fails is received again. */
static void receive(struct client *c)
{
    struct bytes members =
        c->text[0] == 0 ? BYTES(
                              "\"MaxNumberOfMessages\":10,\"VisibilityTimeout\":3,"
                              "\"WaitTimeSeconds\":5,\"AttributeNames\":[\"SequenceNumber\"]")
                        : arena_format(&c->all->arena, "\"Entries\":[%s]", c->text);
    bool deletes = c->text[0] != 0;

    if (c->role == SNS_MODEL_BRIEF && c->all->brief_messages_left > 0) {
        c->wake_us = now_us(c) + RETRY_US;
        return;
    }
    c->text[0] = 0;
    request(c, deletes ? "DeleteMessageBatch" : "ReceiveMessage",
            arena_format(&c->all->arena, "{\"QueueUrl\":\"%s\",%.*s}", queue_names[c->role],
                         BYTES_ARG(members)),
            deletes ? pause_a_while : received);
}

/* ---- publishers ---- */

static void send_next_number(struct client *c, void (*succeeded)(struct client *c))
{
    c->number = sns_model_publishing(&c->all->model);
    request(c, NULL,
            arena_format(&c->all->arena,
                         "Action=Publish&" TOPIC "news&Message=%d&"
                         "MessageAttributes.entry.1.Name=rest&"
                         "MessageAttributes.entry.1.Value.DataType=Number&"
                         "MessageAttributes.entry.1.Value.StringValue=%d&"
                         "MessageAttributes.entry.2.Name=rare&"
                         "MessageAttributes.entry.2.Value.DataType=String&"
                         "MessageAttributes.entry.2.Value.StringValue=%d&"
                         "MessageAttributes.entry.3.Name=padding&"
                         "MessageAttributes.entry.3.Value.DataType=String&"
                         "MessageAttributes.entry.3.Value.StringValue=%0*d",
                         c->number, c->number % 2, c->number % SNS_MODEL_RARITY,
                         c->number % SNS_MODEL_LARGE_EVERY == 0 ? SMALL_BYTES_MAX : 1, 0),
            succeeded);
}

/* Pauses the client if only the numbers for the last messages are left. */
static bool has_numbers(struct client *c, int used)
{
    c->wake_us = now_us(c) + SECOND_US;
    return c->all->is_finishing || used < SNS_MODEL_MESSAGES - LAST_MESSAGES;
}

static void published(struct client *c)
{
    sns_model_published(&c->all->model, c->number, false);
    c->next = c->is_last ? NULL : c->next;
    pause_a_while(c);
}

static void publish(struct client *c)
{
    c->is_last = c->all->is_finishing;
    if (has_numbers(c, c->all->model.published)) {
        send_next_number(c, published);
    }
}

static void published_in_order(struct client *c)
{
    if (response_has(c, "<Failed></Failed>")) {
        sns_model_published_in_order(&c->all->model, c->number);
        c->number = 0;
        c->next = c->is_last ? NULL : c->next;
    }
    pause_a_while(c);
}

static void publish_in_order(struct client *c)
{
    struct bytes form = BYTES("Action=PublishBatch&" TOPIC "news.fifo");

    if (c->number == 0 && !has_numbers(c, c->all->model.ordered)) {
        return;
    }
    if (c->number == 0) {
        c->number = 1 + draw(c, PUBLISH_BATCH_MAX);
        c->is_last = c->all->is_finishing;
    }
    for (int i = 1, n = c->all->model.ordered; i <= c->number; i++, n++) {
        form = arena_format(&c->all->arena,
                            "%.*s" ENTRY "Id=%d" ENTRY "Message=%d" ENTRY "MessageGroupId=%d" ENTRY
                            "MessageDeduplicationId=%d",
                            BYTES_ARG(form), i, n, i, n, i, n % SNS_MODEL_GROUPS, i, n);
    }
    request(c, NULL, form, published_in_order);
}

/* ---- the subscriber: subscribes, publishes at once, changes its filter, and unsubscribes when its messages have arrived ---- */

static void subscribe(struct client *c);

static void unsubscribed(struct client *c)
{
    c->next = c->all->is_finishing ? NULL : subscribe;
    pause_a_while(c);
}

static void unsubscribe(struct client *c)
{
    if (sns_model_missing(&c->all->model, SNS_MODEL_BRIEF) >= 0) {
        c->wake_us = now_us(c) + RETRY_US;
        return;
    }
    request(c, NULL, arena_format(&c->all->arena, "Action=Unsubscribe&SubscriptionArn=%s", c->text),
            unsubscribed);
}

static void filter_changed(struct client *c)
{
    c->next = unsubscribe;
}

/* The new filter matches nothing, but the message that was published before it must still be
 * delivered. */
static void change_filter(struct client *c)
{
    request(c, NULL,
            arena_format(&c->all->arena,
                         "Action=SetSubscriptionAttributes&SubscriptionArn=%s&"
                         "AttributeName=FilterPolicy&AttributeValue={\"rest\":[2]}",
                         c->text),
            filter_changed);
}

static void published_while_subscribed(struct client *c)
{
    sns_model_published(&c->all->model, c->number, true);
    c->next = --c->all->brief_messages_left == 0 ? change_filter : c->next;
}

static void publish_while_subscribed(struct client *c)
{
    if (has_numbers(c, c->all->model.published)) {
        send_next_number(c, published_while_subscribed);
    }
}

static struct bytes subscription_arn(const struct client *c)
{
    const struct bytes body = c->link.body;
    const uint8_t *arn = memmem(body.at, body.len, "arn:", strlen("arn:"));

    SCENARIO_CHECK(arn != NULL, "Subscribe returns no ARN");

    struct bytes rest = bytes_slice(body, (size_t)(arn - body.at), body.len);

    return bytes_slice(rest, 0, (size_t)bytes_find(rest, '<'));
}

static void subscribed(struct client *c)
{
    keep_text(c, subscription_arn(c));
    c->all->brief_messages_left = 1 + draw(c, BRIEF_MESSAGES_MAX);
    c->next = publish_while_subscribed;
}

static void subscribe(struct client *c)
{
    c->all->model.has_subscribe_begun = true;
    request(c, NULL, BYTES(SUBSCRIBE TOPIC "news&Endpoint=" QUEUE "brief"), subscribed);
}

/* ---- the redirector: changes the size limit of the queue "even", and its subscription's dead-letter queue ---- */

static void redirected(struct client *c)
{
    c->number++;
    c->wake_us += (uint64_t)draw(c, REDIRECT_US_MAX);
}

/* Four steps: the other dead-letter queue, a high limit, the low limit, the first dead-letter queue. */
static void redirect(struct client *c)
{
    const int step = c->number % 4;

    if (c->all->is_finishing || !c->all->has_level_7) {
        c->next = NULL;
        return;
    }
    c->all->model.has_redirect_begun = true;
    if (step == 1 || step == 2) {
        request(
            c, "SetQueueAttributes",
            arena_format(&c->all->arena,
                         "{\"QueueUrl\":\"even\",\"Attributes\":{\"MaximumMessageSize\":\"%d\"}}",
                         step == 1 ? 2 * SMALL_BYTES_MAX : SMALL_BYTES_MAX),
            redirected);
    } else {
        request(c, NULL,
                arena_format(&c->all->arena,
                             "Action=SetSubscriptionAttributes&SubscriptionArn=%s&"
                             "AttributeName=RedrivePolicy&AttributeValue=" DEAD_LETTERS_TO("%s"),
                             c->text,
                             queue_names[step == 0 ? SNS_MODEL_OTHER_DEAD : SNS_MODEL_DEAD]),
                redirected);
    }
}

/* ---- movers: start tasks until one has completed ---- */

static void list_tasks(struct client *c);

static const char *source_of(const struct client *c)
{
    return queue_names[SNS_MODEL_QUEUES + c->role - MOVER];
}

static enum sns_model_queue destination_of(const struct client *c)
{
    return (enum sns_model_queue)(SNS_MODEL_MOVED + c->role - MOVER);
}

static void counted(struct client *c)
{
    const struct json_node *counts = response_member(c, "Attributes");
    int64_t sum = 0;

    for (int i = 0; i < counts->count; i++) {
        sum += number_of(json_tree_string(&counts->members[i].value));
    }
    c->next = sum == 0 || c->all->may_have_late_letters ? NULL : c->next;
    pause_a_while(c);
}

static void count_source(struct client *c)
{
    request(c, "GetQueueAttributes",
            arena_format(&c->all->arena,
                         "{\"QueueUrl\":\"%s\",\"AttributeNames\":[\"ApproximateNumberOfMessages\","
                         "\"ApproximateNumberOfMessagesNotVisible\"]}",
                         source_of(c)),
            counted);
}

static void start_task(struct client *c)
{
    c->next = list_tasks;
    request(c, "StartMessageMoveTask",
            arena_format(&c->all->arena,
                         "{\"SourceArn\":\"" QUEUE "%s\",\"DestinationArn\":\"" QUEUE
                         "%s\",\"MaxNumberOfMessagesPerSecond\":%d}",
                         source_of(c), queue_names[destination_of(c)], 2 + draw(c, 3)),
            pause_a_while);
}

static void cancel_task(struct client *c)
{
    c->next = list_tasks;
    request(c, "CancelMessageMoveTask",
            arena_format(&c->all->arena, "{\"TaskHandle\":\"%s\"}", c->text), pause_a_while);
}

static void listed(struct client *c)
{
    const struct json_node *tasks = response_member(c, "Results");

    SCENARIO_CHECK(!response_has(c, "FAILED"), "a task failed: %.*s", BYTES_ARG(c->link.body));
    if (response_has(c, "COMPLETED")) {
        sns_model_move_completed(&c->all->model, destination_of(c));
        c->next = count_source;
    } else if (!response_has(c, "RUNNING")) {
        c->next = start_task;
    } else if ((c->role == MOVER || c->all->has_level_5) && !c->all->is_finishing &&
               draw(c, PERCENT) < 10) {
        keep_text(c, json_tree_string(json_tree_get(&tasks->items[0], "TaskHandle")));
        c->next = cancel_task;
    }
    pause_a_while(c);
}

static void list_tasks(struct client *c)
{
    request(c, "ListMessageMoveTasks",
            arena_format(&c->all->arena, "{\"SourceArn\":\"" QUEUE "%s\"}", source_of(c)), listed);
}

/* ---- the setup, by the first client ---- */

static void step_done(struct client *c)
{
    if (!response_has(c, "SenderFault")) {
        c->number++;
        c->all->is_sending_letters = false;
    }
}

static void subscribed_with_policy(struct client *c)
{
    keep_text(&c->all->clients[REDIRECTOR], subscription_arn(c));
    step_done(c);
}

static void send_letters(struct client *c, int batch)
{
    const bool is_fifo = batch % MOVES == 1;
    struct arena *a = &c->all->arena;
    struct bytes entries = BYTES("");

    for (int n = batch / MOVES * BATCH_MAX, i = 0; i < BATCH_MAX; i++, n++) {
        struct bytes ids =
            arena_format(a, ",\"MessageGroupId\":\"%d\",\"MessageDeduplicationId\":\"%d\"",
                         n % SNS_MODEL_GROUPS, n);

        entries =
            arena_format(a, "%.*s%s{\"Id\":\"%d\",\"MessageBody\":\"%d\"%.*s}", BYTES_ARG(entries),
                         i == 0 ? "" : ",", n, n, BYTES_ARG(is_fifo ? ids : BYTES("")));
    }
    c->all->may_have_late_letters |= c->all->is_sending_letters;
    c->all->is_sending_letters = true;
    request(c, "SendMessageBatch",
            arena_format(a, "{\"QueueUrl\":\"%s\",\"Entries\":[%.*s]}",
                         queue_names[SNS_MODEL_QUEUES + is_fifo], BYTES_ARG(entries)),
            step_done);
}

static void begin_work(struct sns_clients *all)
{
    static void (*const firsts[])(struct client *) = {publish,  publish_in_order, subscribe,
                                                      redirect, list_tasks,       list_tasks};

    all->is_set_up = true;
    for (struct client *c = all->clients; c < all->clients + CLIENTS; c++) {
        c->next = c->role < SNS_MODEL_QUEUES ? receive : firsts[c->role - SNS_MODEL_QUEUES];
        c->number = 0;
        c->wake_us = now_us(c) + (c->role == SUBSCRIBER || c->role == REDIRECTOR ? SECOND_US : 0);
    }
}

static void set_up(struct client *c)
{
    static const char *const attributes[] = {"",
                                             "\"MaximumMessageSize\":\"1024\"",
                                             "",
                                             "",
                                             "",
                                             "",
                                             FIFO,
                                             (REDRIVE_TO("letters")),
                                             (FIFO "," REDRIVE_TO("letters.fifo")),
                                             "",
                                             FIFO};
    static const char *const forms[] = {
        "Action=CreateTopic&Name=news",
        ("Action=CreateTopic&Name=news.fifo&Attributes.entry.1.key=FifoTopic&"
         "Attributes.entry.1.value=true"),
        (SUBSCRIBE TOPIC "news&Endpoint=" QUEUE "all"),
        (SUBSCRIBE TOPIC "news&Endpoint=" QUEUE "even&Attributes.entry.2.key=FilterPolicy&"
                         "Attributes.entry.2.value={\"rest\":[0]}&"
                         "Attributes.entry.3.key=RedrivePolicy&"
                         "Attributes.entry.3.value=" DEAD_LETTERS_TO("undelivered")),
        (SUBSCRIBE TOPIC "news&Endpoint=" QUEUE "rare&Attributes.entry.2.key=FilterPolicy&"
                         "Attributes.entry.2.value={\"rare\":[\"0\"]}"),
        (SUBSCRIBE TOPIC "news.fifo&Endpoint=" QUEUE "news.fifo")};
    const int queue = (int)COUNT_OF(queue_names) - 1 - c->number; /* dead-letter queues first */
    const int form = c->number - (int)COUNT_OF(queue_names), batch = form - (int)COUNT_OF(forms);

    if (queue >= 0) {
        request(c, "CreateQueue",
                arena_format(&c->all->arena, "{\"QueueName\":\"%s\",\"Attributes\":{%s}}",
                             queue_names[queue], attributes[queue]),
                step_done);
    } else if (batch < 0) {
        request(c, NULL, bytes_of(forms[form]),
                strstr(forms[form], "RedrivePolicy") != NULL ? subscribed_with_policy : step_done);
    } else if (batch < MOVES * SNS_MODEL_LETTERS / BATCH_MAX) {
        send_letters(c, batch);
    } else {
        begin_work(c->all);
    }
}

/* ---- the actor ---- */

static bool step(void *context)
{
    struct sns_clients *all = context;
    struct env_event events[CLIENTS];
    uint64_t start_us = now_us(all->clients), wake_us = start_us + SECOND_US;

    for (const struct client *c = all->clients; c < all->clients + CLIENTS; c++) {
        wake_us = c->next == NULL ? wake_us : MIN(wake_us, MAX(c->wake_us, start_us));
    }
    int count = env_poll(all->env, all->poller, events, CLIENTS, (int64_t)(wake_us - start_us));

    arena_reset(&all->arena);
    for (int i = 0; i < count; i++) {
        struct client *c = CONTAINER_OF((struct sqs_link *)events[i].tag, struct client, link);

        if (sqs_link_ready(&c->link) && c->succeeded != NULL) {
            end_request(c);
        }
    }
    for (struct client *c = all->clients; c < all->clients + CLIENTS; c++) {
        if (c->wake_us <= now_us(c) && c->succeeded != NULL) {
            sqs_link_close(&c->link);
            end_request(c);
        } else if (c->wake_us <= now_us(c) && c->next != NULL) {
            c->next(c);
        }
    }
    return !all->is_stopping;
}

struct sns_clients *sns_clients_new(struct cluster_stage *s, bool has_level_5, bool has_level_7)
{
    struct sns_clients *all = sim_alloc(sizeof(*all));

    all->stage = s;
    all->env = sim_node_env(sim_node_add(s->run->sim, "10.0.9.25"));
    all->random = sim_random_of(s->run->seed, CLIENTS);
    arena_init(&all->arena, ARENA_BYTES);
    ASSERT(env_poller_new(all->env, &all->poller) == OK);
    for (int i = 0; i < CLIENTS; i++) {
        all->clients[i].all = all;
        all->clients[i].role = i;
        sqs_link_init(&all->clients[i].link, all->env, all->poller);
    }
    all->clients[0].next = set_up;
    ASSERT(env_thread_start(all->env, "sns clients", step, all, &all->thread) == OK);
    all->has_level_5 = has_level_5;
    all->has_level_7 = has_level_7;
    return all;
}

void sns_clients_expect_full_disks(struct sns_clients *all)
{
    all->has_full_disks = true;
}

void sns_clients_free(struct sns_clients *all)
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

bool sns_clients_are_set_up(void *clients)
{
    return ((const struct sns_clients *)clients)->is_set_up;
}

void sns_clients_finish(struct sns_clients *all)
{
    all->is_finishing = true;
    if (all->is_set_up) {
        all->clients[PUBLISHER].next = publish;
        all->clients[ORDERED_PUBLISHER].next = publish_in_order;
    }
}

/* Does the node lead the standard topic, and have state for more groups than the topic has
 * subscriptions? */
static bool has_orphans(struct node *n)
{
    const struct image *image = n == NULL ? NULL : node_core(n, 0)->image;
    const struct sns_topic_record *topic = image_sns_topic(image, BYTES("news"));

    if (topic == NULL) {
        return false;
    }
    struct core *core = node_core(n, core_of_partition(n, &topic->topic_id, 0));
    const struct share_leader *l = share_leader_active(partition_find(core, &topic->topic_id, 0));

    return l != NULL && l->groups.len > 0 &&
           image_forwarding_at(image, topic->topic_id, (int32_t)l->groups.len - 1) == NULL;
}

const struct sns_model *sns_clients_model(const struct sns_clients *all)
{
    return &all->model;
}

const char *sns_clients_pending(struct sns_clients *all)
{
    for (int i = 0; i < CLIENTS; i++) {
        int missing =
            i < SNS_MODEL_QUEUES ? sns_model_missing(&all->model, (enum sns_model_queue)i) : -1;

        if (missing >= 0) {
            (void)snprintf(all->pending, sizeof(all->pending), "the queue %s lacks message %d",
                           queue_names[i], missing);
            return all->pending;
        }
        if (i >= SNS_MODEL_QUEUES && (!all->is_set_up || all->clients[i].next != NULL)) {
            (void)snprintf(all->pending, sizeof(all->pending), "SNS client %d has not finished", i);
            return all->pending;
        }
    }
    for (int i = 0; i < all->stage->count; i++) {
        if (has_orphans(all->stage->brokers[i].node)) {
            return "a removed subscription still has its share group's state";
        }
    }
    return NULL;
}

/* tests/sim/move_handover_scenario.c: one way of moving SQS dead letters is interrupted after its write, and another way finishes.
 *
 * Odd seeds use FIFO queues, and every other pair of seeds runs at feature level 4.
 */
#include "broker/queues/share_call.h"
#include "broker/sqs/forward/move_change.h"
#include "tests/sim/operator/shell.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sqs_caller.h"
#include "tests/sim/sqs_clients.h"

#define ARN "arn:aws:sqs:us-east-1:000000000000:"

enum {
    LETTERS = 3,
    REQUESTS_MAX = 23, /* of one redrive */
    RESPONSE_US = 200 * 1000,
    SETTLE_MS = 8000,
    HIDDEN_MS = 6 * 60 * 1000,
    SCRATCH_BYTES = 64 << 20,
};

struct handover {
    struct estate e;
    struct sqs_caller *sqs;
    const char *host, *queue, *dead;
    int queue_node; /* has a replica of `queue` */
    bool is_fifo, is_level_4;
    int32_t hidden_count; /* by the last hide_all() */
};

static const struct json_node *call(struct handover *h, const char *action, const char *json)
{
    const struct json_node *response = sqs_caller_try(h->sqs, h->host, action, json);

    SCENARIO_CHECK(response != NULL, "%s %s fails", action, json);
    return response;
}

#define CALL(h, action, ...) call(h, action, estate_text(&(h)->e, __VA_ARGS__))

static void make_dead_letters(struct handover *h)
{
    const char *kind =
        h->is_fifo ? "'FifoQueue':'true','ContentBasedDeduplication':'true'" : "'DelaySeconds':'0'";

    CALL(h, "CreateQueue", "{'QueueName':'%s','Attributes':{%s}}", h->dead, kind);
    CALL(h, "CreateQueue",
         "{'QueueName':'%s','Attributes':{%s,'RedrivePolicy':"
         "'{\\'maxReceiveCount\\':1,\\'deadLetterTargetArn\\':\\'" ARN "%s\\'}'}}",
         h->queue, kind, h->dead);
    if (!h->is_fifo) {
        (void)shell_until(&h->e, h->e.primary, "topic add-partitions q 2");
    }
    for (int i = 0; i < LETTERS; i++) {
        CALL(h, "SendMessage", "{'QueueUrl':'%s','MessageBody':'%d','MessageGroupId':'%d'}",
             h->queue, i, i);
    }
    for (int i = 0; i < 2 * LETTERS; i++) {
        CALL(h, "ReceiveMessage", "{'QueueUrl':'%s','VisibilityTimeout':0}", h->queue);
    }
    estate_sleep(&h->e, SETTLE_MS);
}

static void begin_with(struct handover *h, struct scenario_run *run, int nodes, bool is_level_4)
{
    const struct sim_profile calm = sim_profile_calm();
    static const char *const settings[] = {"offsets.topic.num.partitions", "1",
                                           "share.coordinator.state.topic.num.partitions", "1",
                                           NULL};

    sim_profile_set(run->sim, &calm);
    *h = (struct handover){.e = {.run = run,
                                 .sim = run->sim,
                                 .desk = sim_node_add(run->sim, "10.0.6.1"),
                                 .bucket = bucket_new(run->sim)},
                           .sqs = sqs_caller_new(run->sim, "10.0.9.26", run->arena),
                           .is_fifo = run->seed % 2,
                           .is_level_4 = is_level_4};
    arena_init(&h->e.scratch, SCRATCH_BYTES);
    struct site *s = site_new(run, &(struct site_options){.count = nodes,
                                                          .settings = settings,
                                                          .bucket = h->e.bucket,
                                                          .scratch = &h->e.scratch});

    h->e.primary = s;
    h->host = s->stage.voters[0].at.host;
    h->queue = h->is_fifo ? "q.fifo" : "q";
    h->dead = h->is_fifo ? "dead.fifo" : "dead";
    for (int i = 0; i < nodes; i++) {
        sqs_clients_configure(&s->stage, i);
        cluster_stage_configure(&s->stage, i, "weir.feature.level.max", is_level_4 ? "4" : "-1");
    }
    site_power_on(s, SITE_ALL);
    shell_await_health(&h->e, s);
    make_dead_letters(h);
}

static void begin(struct handover *h, struct scenario_run *run)
{
    begin_with(h, run, 1, run->seed / 2 % 2);
}

static int64_t copy_count(const struct handover *h)
{
    int64_t count = -LETTERS;

    for (int32_t i = 0; i < (h->is_fifo ? 1 : 2); i++) {
        count += replica_promised(
            &script_replica(h->e.primary->client, h->queue_node, h->queue, i)->replica);
    }
    return count;
}

static void end(struct handover *h, int64_t copies)
{
    estate_sleep(&h->e, SETTLE_MS);
    SCENARIO_CHECK(copy_count(h) == copies, "the queue has %" PRId64 " copies", copy_count(h));
    sqs_caller_free(h->sqs);
    site_free(h->e.primary);
    bucket_free(h->e.bucket);
    arena_deinit(&h->e.scratch);
}

static struct bytes start_task(struct handover *h)
{
    return json_tree_string(
        json_tree_find(CALL(h, "StartMessageMoveTask",
                            "{'SourceArn':'" ARN "%s','MaxNumberOfMessagesPerSecond':1}", h->dead),
                       BYTES("TaskHandle")));
}

static int redrive(struct handover *h)
{
    return shell_try(&h->e, h->e.primary, estate_text(&h->e, "dlq redrive sqs.%s", h->queue))
        .status;
}

static void cut_off_after_write(void *handover, uint32_t request)
{
    struct handover *h = handover;

    (void)request;
    if (copy_count(h) > (int64_t)(h->e.run->seed / 4 % 2)) {
        sim_net_cut_both(h->e.desk, h->e.primary->stage.brokers[0].machine);
    }
}

static void interrupt_redrive(struct handover *h)
{
    const struct command how = {.machine = h->e.desk,
                                .arena = h->e.run->arena,
                                .on_request = cut_off_after_write,
                                .context = h};

    SCENARIO_CHECK(command_run(&how, "dlq redrive sqs.%s -b %s", h->queue, h->host).status != 0 &&
                       copy_count(h) > 0,
                   "the redrive was not interrupted");
    estate_sleep(&h->e, HIDDEN_MS);
    sim_net_heal_all(h->e.sim);
}

SCENARIO(move_handover_from_an_interrupted_redrive_to_a_task, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    interrupt_redrive(&h);
    (void)start_task(&h);
    end(&h, LETTERS);
}

static void reset_and_heal(void *handover)
{
    const struct handover *h = handover;

    sim_net_reset(h->e.desk, h->e.primary->stage.brokers[0].machine);
    sim_net_heal_all(h->e.sim);
}

static void lose_one_response(void *handover, uint32_t request)
{
    struct handover *h = handover;

    if (request == 1 + h->e.run->seed % REQUESTS_MAX) {
        sim_net_cut(h->e.primary->stage.brokers[0].machine, h->e.desk);
        (void)sim_after(h->e.sim, RESPONSE_US, reset_and_heal, h);
    }
}

/* A broker without SQS closes the connection too. The redrive must not take the dead-letter queue for a plain topic because of that,
 * nor for empty because its own receive has hidden the messages. */
SCENARIO(move_handover_from_a_redrive_that_lost_a_connection, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    const struct command how = {
        .machine = h.e.desk, .arena = run->arena, .on_request = lose_one_response, .context = &h};
    const int status = command_run(&how, "dlq redrive sqs.%s -b %s", h.queue, h.host).status;

    SCENARIO_CHECK(status != 0 || copy_count(&h) == LETTERS, "the redrive succeeds too early");
    estate_sleep(&h.e, HIDDEN_MS);
    (void)start_task(&h);
    end(&h, LETTERS);
}

SCENARIO(move_handover_is_refused_after_the_retention_of_the_copy, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    CALL(&h, "SetQueueAttributes", "{'QueueUrl':'%s','Attributes':{'MessageRetentionPeriod':'60'}}",
         h.queue);
    interrupt_redrive(&h);
    estate_sleep(&h.e, 2 * HIDDEN_MS);
    const int64_t copies = copy_count(&h);

    (void)start_task(&h);
    estate_sleep(&h.e, SETTLE_MS);
    SCENARIO_CHECK(copy_count(&h) == copies, "the task is not refused");
    (void)shell_until(&h.e, h.e.primary, estate_text(&h.e, "dlq redrive sqs.%s --force", h.queue));
    end(&h, LETTERS);
}

static bool has_two_copies(void *handover)
{
    return copy_count(handover) == 2;
}

static bool hide_all(struct handover *h)
{
    const struct json_node *response = sqs_caller_try(
        h->sqs, h->host, "ReceiveMessage",
        estate_text(&h->e, "{'QueueUrl':'%s','VisibilityTimeout':300,'MaxNumberOfMessages':10}",
                    h->dead));
    const struct json_node *messages =
        response == NULL ? NULL : json_tree_get(response, "Messages");

    h->hidden_count = messages == NULL ? 0 : (int32_t)messages->count;
    return response != NULL;
}

/* Below level 5, a FIFO queue's later tasks fail at the copied message, unless the resumed task removed it before it was hidden. */
static bool later_tasks_fail(const struct handover *h)
{
    return h->is_fifo && h->is_level_4 && h->hidden_count >= LETTERS - 1;
}

/* Leaves the second message in both queues. The task resumes while a consumer hides its remaining messages. */
static void interrupt_task(struct handover *h)
{
    (void)start_task(h);
    SCENARIO_CHECK(sim_run_until(h->e.sim, has_two_copies, h, PATIENCE_US), "nothing is moved");
    site_power_off(h->e.primary, 0);
    estate_sleep(&h->e, HIDDEN_MS);
    site_power_on(h->e.primary, 0);
    for (int i = 0; !hide_all(h); i++) {
        SCENARIO_CHECK(i < SETTLE_MS, "the node does not start");
        estate_sleep(&h->e, 1);
    }
    estate_sleep(&h->e, SETTLE_MS);
}

SCENARIO(move_handover_from_an_interrupted_task_to_a_redrive, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    interrupt_task(&h);
    estate_sleep(&h.e, HIDDEN_MS);
    SCENARIO_CHECK(redrive(&h) == 1, "the redrive is not refused");
    (void)start_task(&h);
    end(&h, later_tasks_fail(&h) ? 2 : LETTERS);
}

SCENARIO(move_handover_from_a_cancelled_task_to_a_redrive, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    const struct bytes handle = start_task(&h);

    SCENARIO_CHECK(sim_run_until(run->sim, has_two_copies, &h, PATIENCE_US), "nothing is moved");
    CALL(&h, "CancelMessageMoveTask", "{'TaskHandle':'%.*s'}", BYTES_ARG(handle));
    estate_sleep(&h.e, SETTLE_MS);
    SCENARIO_CHECK(redrive(&h) == (h.is_fifo || h.is_level_4), "the redrive has the wrong status");
    (void)start_task(&h);
    end(&h, LETTERS);
}

/* ---- copies that are hard to find ---- */

static void run_task(struct handover *h, const char *status)
{
    (void)start_task(h);
    estate_sleep(&h->e, SETTLE_MS);
    const struct json_node *tasks = json_tree_get(
        CALL(h, "ListMessageMoveTasks", "{'SourceArn':'" ARN "%s'}", h->dead), "Results");
    const struct bytes found = json_tree_string(json_tree_get(tasks->items, "Status"));

    SCENARIO_CHECK(bytes_equal(found, bytes_of(status)), "the task is %.*s", BYTES_ARG(found));
}

static void upgrade(struct handover *h)
{
    site_shut_down(h->e.primary, 0);
    cluster_stage_configure(&h->e.primary->stage, 0, "weir.feature.level.max", "-1");
    site_power_on(h->e.primary, 0);
    estate_sleep(&h->e, SETTLE_MS);
}

static void trim(struct handover *h)
{
    (void)shell_until(&h->e, h->e.primary,
                      estate_text(&h->e, "topic trim %s --to end --yes", h->queue));
}

static void force_redrive(struct handover *h)
{
    (void)shell_until(&h->e, h->e.primary,
                      estate_text(&h->e, "dlq redrive sqs.%s --force", h->queue));
}

SCENARIO(move_handover_outlasts_the_list_of_tasks, SIM_FEW_SEEDS)
{
    struct handover h;

    begin_with(&h, run, 1, true);
    interrupt_task(&h);
    if (run->seed / 2 % 2) {
        upgrade(&h);
    }
    for (int i = 0; i <= MOVE_TASKS_KEPT; i++) {
        run_task(&h, "COMPLETED");
    }
    estate_sleep(&h.e, HIDDEN_MS);
    SCENARIO_CHECK(redrive(&h) == 1, "the redrive is not refused");
    for (int i = 0; i <= MOVE_TASKS_KEPT; i++) {
        run_task(&h, later_tasks_fail(&h) ? "FAILED" : "COMPLETED");
    }
    end(&h, later_tasks_fail(&h) ? 2 : LETTERS);
}

/* 0.2.0 completes a task although a copied message is hidden. Its copy in a standard queue has no id. */
SCENARIO(move_handover_distrusts_the_leftovers_of_an_old_task, SIM_FEW_SEEDS)
{
    struct handover h;

    begin_with(&h, run, 1, true);
    SCENARIO_CHECK(hide_all(&h), "nothing is hidden");
    run_task(&h, "COMPLETED");
    if (!h.is_fifo) {
        (void)shell_until(&h.e, h.e.primary, "produce q 0 1 2 -p 1");
    }
    if (run->seed / 2 % 2) {
        upgrade(&h);
    }
    estate_sleep(&h.e, HIDDEN_MS);
    SCENARIO_CHECK(redrive(&h) == 1, "the redrive is not refused");
    run_task(&h, h.is_fifo ? "COMPLETED" : "FAILED");
    end(&h, LETTERS);
}

SCENARIO(move_handover_is_refused_after_the_copy_of_a_task_is_deleted, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    interrupt_task(&h);
    if (run->seed / 4 % 2) {
        CALL(&h, "SetQueueAttributes",
             "{'QueueUrl':'%s','Attributes':{'MessageRetentionPeriod':'60'}}", h.queue);
        estate_sleep(&h.e, 2 * HIDDEN_MS);
        CALL(&h, "SetQueueAttributes",
             "{'QueueUrl':'%s','Attributes':{'MessageRetentionPeriod':'86400'}}", h.queue);
    } else {
        trim(&h);
        estate_sleep(&h.e, HIDDEN_MS);
    }
    run_task(&h, "FAILED");
    SCENARIO_CHECK(copy_count(&h) == 2, "the task has repeated a message");
    force_redrive(&h);

    /* The doubt does not extend to later dead letters. At level 4, a completed task must show that. */
    if (h.is_level_4) {
        run_task(&h, "COMPLETED");
    }
    const int64_t copies = copy_count(&h);

    for (int i = 0; i < 2 * LETTERS; i++) {
        CALL(&h, "ReceiveMessage", "{'QueueUrl':'%s','VisibilityTimeout':0,'WaitTimeSeconds':1}",
             h.queue);
    }
    estate_sleep(&h.e, HIDDEN_MS);
    trim(&h);
    run_task(&h, "COMPLETED");
    SCENARIO_CHECK(copy_count(&h) > copies, "no later dead letter has returned");
    end(&h, copy_count(&h));
}

SCENARIO(move_handover_is_refused_after_the_copy_of_a_redrive_is_trimmed, SIM_FEW_SEEDS)
{
    struct handover h;

    begin(&h, run);
    interrupt_redrive(&h);
    trim(&h);
    run_task(&h, "FAILED");
    force_redrive(&h);
    end(&h, LETTERS);
}

/* The old leader learns of the cancellation, but is cut off from the other replica, which may have taken over. */
SCENARIO(move_handover_ignores_a_deposed_mover, SIM_FEW_SEEDS)
{
    struct handover h;

    begin_with(&h, run, 3, false);
    struct site *s = h.e.primary;
    const int controller = script_controller(s->client);

    (void)shell_until(&h.e, s,
                      estate_text(&h.e, "partition move %s --onto %d,%d", h.dead,
                                  (controller + 1) % 3, (controller + 2) % 3));
    estate_sleep(&h.e, SETTLE_MS);
    h.host = s->stage.voters[controller].at.host;
    const int old = script_leader(s->client, h.dead, 0);
    const struct bytes handle = start_task(&h);

    estate_sleep(&h.e, 300);
    sim_net_cut_both(s->stage.brokers[old].machine, s->stage.brokers[3 - old - controller].machine);
    CALL(&h, "CancelMessageMoveTask", "{'TaskHandle':'%.*s'}", BYTES_ARG(handle));
    estate_sleep(&h.e, 100);
    site_power_off(s, old);
    sim_net_heal_all(run->sim);
    site_power_on(s, old);
    estate_sleep(&h.e, SETTLE_MS);
    SCENARIO_CHECK(redrive(&h) == 1, "a mover without a majority has settled its task");
    run_task(&h, "COMPLETED");
    end(&h, LETTERS);
}

/* The records without ids stand for the copies that 0.2.0 wrote just before it stopped. */
SCENARIO(move_handover_distrusts_the_first_part_of_a_resumed_old_task, SIM_FEW_SEEDS)
{
    struct handover h;

    begin_with(&h, run, 1, true);
    (void)start_task(&h);
    estate_sleep(&h.e, 300);
    if (!h.is_fifo) {
        (void)shell_until(&h.e, h.e.primary, "produce q 0 1 2 -p 1");
    }
    upgrade(&h);
    end(&h, h.is_fifo ? LETTERS : 1 + LETTERS);
}

/* ---- deposed leaders ---- */

static struct sim_node *machine(const struct handover *h, int node)
{
    return h->e.primary->stage.brokers[node].machine;
}

static void move_onto(struct handover *h, const char *topic, const char *nodes)
{
    (void)shell_until(&h->e, h->e.primary,
                      estate_text(&h->e, "partition move %s --onto %s", topic, nodes));
    estate_sleep(&h->e, SETTLE_MS);
}

/* The old leader's second write reaches the destination only after its successor has finished the task. */
SCENARIO(move_handover_refuses_the_delayed_write_of_a_deposed_mover, SIM_FEW_SEEDS)
{
    struct handover h;

    begin_with(&h, run, 3, run->seed / 2 % 2);
    struct site *s = h.e.primary;
    const int old = script_leader(s->client, h.dead, 0);
    const int store = script_leader(s->client, "__share_group_state", 0);

    h.queue_node = (old + 1) % 3 == store ? (old + 2) % 3 : (old + 1) % 3;
    move_onto(&h, h.queue, estate_text(&h.e, "%d", h.queue_node));
    (void)start_task(&h);
    estate_sleep(&h.e, 900);
    sim_net_cut(machine(&h, old), machine(&h, h.queue_node));
    estate_sleep(&h.e, 300);
    sim_net_cut_both(machine(&h, old), machine(&h, 3 - old - h.queue_node));
    estate_sleep(&h.e, SETTLE_MS);
    SCENARIO_CHECK(copy_count(&h) == LETTERS, "no successor has finished the task");
    sim_net_heal_all(run->sim);
    end(&h, LETTERS);
}

/* Other records arrive between the search and the first write, so the destination cannot rule out a copy among them. */
SCENARIO(move_handover_searches_again_after_a_conflict, SIM_FEW_SEEDS)
{
    enum { OTHERS = 100, LATENCY_US = 30 * US_PER_MS };
    const struct batch_builder_record other = {.key = BYTES("k"), .value = BYTES("other")};
    struct handover h;

    begin_with(&h, run, 3, run->seed / 2 % 2);
    const int mover = script_leader(h.e.primary->client, h.dead, 0);

    h.queue_node = (mover + 1) % 3;
    move_onto(&h, h.queue, estate_text(&h.e, "%d", h.queue_node));
    sim_net_latency_set(machine(&h, mover), machine(&h, h.queue_node), LATENCY_US, LATENCY_US);
    (void)start_task(&h);
    for (int i = 0; i < OTHERS; i++) {
        (void)script_try_produce(h.e.primary->client, h.queue, 0, &other, 1);
        estate_sleep(&h.e, 10);
    }
    end(&h, LETTERS + OTHERS);
}

static void ignore_result(struct share_call *call)
{
    (void)call;
}

static bool is_done(void *call)
{
    return ((const struct share_call *)call)->is_done;
}

/* Accepts the record at `accepted` unless that is -1, and returns the number of records that the same call has acquired. */
static int32_t take_one(struct handover *h, int node, int64_t accepted, bool stores_lock)
{
    const struct partition *p = script_replica(h->e.primary->client, node, h->dead, 0);
    const struct share_ack ack = {accepted, accepted, &(int8_t){SHARE_ACK_ACCEPT}, 1};
    struct share_part part = {.request = {.topic_id = p->key.topic_id,
                                          .acks = &ack,
                                          .ack_count = accepted >= 0,
                                          .acquire = true}};
    struct share_call take = {.core = p->core,
                              .group = bytes_of(estate_text(&h->e, "sqs.%s", h->dead)),
                              .member = BYTES("worker"),
                              .parts = &part,
                              .count = 1,
                              .records_max = 1,
                              .bytes_max = 1024,
                              .record_limit = true,
                              .wait_us = US_PER_S,
                              .may_create = true,
                              .receive = {.is_wanted = stores_lock, .hide_ms = SETTLE_MS},
                              .done = ignore_result};

    (void)core_act_as(take.core);
    take.core->now_us = env_now_us(take.core->env);
    share_call_start(&take);
    (void)core_act_as(NULL);
    env_wake(take.core->env, take.core->poller);
    SCENARIO_CHECK(sim_run_until(h->e.sim, is_done, &take, PATIENCE_US), "the fetch hangs");
    (void)core_act_as(take.core);
    share_call_end(&take);
    (void)core_act_as(NULL);
    return part.result.acquired_count;
}

/* The leader loses its majority just after a confirmation, but can still commit the state of its groups. */
SCENARIO(move_handover_gets_no_message_from_a_leader_without_a_majority, SIM_FEW_SEEDS)
{
    const bool stores_lock = run->seed % 2;
    struct handover h;

    begin_with(&h, run, 3, false);
    const int store = script_leader(h.e.primary->client, "__share_group_state", 0);

    move_onto(&h, h.dead, estate_text(&h.e, "%d,%d", (store + 1) % 3, (store + 2) % 3));
    const int old = script_leader(h.e.primary->client, h.dead, 0);

    SCENARIO_CHECK(take_one(&h, old, -1, stores_lock) == 1, "nothing is delivered");
    sim_net_cut_both(machine(&h, old), machine(&h, 3 - old - store));
    SCENARIO_CHECK(take_one(&h, old, stores_lock ? -1 : 0, stores_lock) == 0,
                   "a leader without a majority has delivered a message");
    sim_net_heal_all(run->sim);
    end(&h, 0);
}

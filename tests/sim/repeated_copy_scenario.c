/* tests/sim/repeated_copy_scenario.c: `weir dlq redrive` and `weir link copy-back` are killed, repeated and run twice at once.
 *
 * Each command is disturbed once at every one of its requests.
 */
#include "broker/calls/task.h"
#include "broker/sqs/forward/move_change.h"
#include "protocol/batch_copy_range.h"
#include "schema/alter_sqs_queue.h"
#include "schema/describe_producers.h"
#include "tests/sim/command_pair.h"
#include "tests/sim/script_records.h"
#include "tools/cli/cli.h"

#define COPY_BACK "link copy-back dr -o jsonl" ON_TARGET
#define REDRIVE   "dlq redrive g -o jsonl" ON_TARGET
#define SHORT_SESSIONS                                                                      \
    "group.share.session.timeout.ms", "2000", "group.share.min.session.timeout.ms", "2000", \
        "group.share.heartbeat.interval.ms", "500", "group.share.min.heartbeat.interval.ms", "500"

static const char *const settings[] = {"weir.link.sync.interval.ms", "1000",
                                       "offsets.topic.num.partitions", "1", NULL};

#define SECURED                                                    \
    SHORT_SESSIONS, "authorizer.class.name",                       \
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer", \
        "allow.everyone.if.no.acl.found", "true", "offsets.topic.num.partitions", "1"

static const char *const secured[] = {SECURED, NULL};

enum { SESSION_MS = 46 * 1000, HIDDEN_MS = 301 * 1000 };

struct rival {
    struct command how;
    const char *line;
    uint32_t starts_at;
};

static void run_rival(void *context, uint32_t number)
{
    const struct rival *r = context;

    if (number == r->starts_at) {
        (void)command_run(&r->how, "%s", r->line);
    }
}

/* When the command reaches request `r->starts_at`, kills the command or runs its rival. Returns
 * false if the command ends before that request. */
static bool disturb(const struct command_pair *p, struct rival *r, const char *line, bool kills)
{
    struct command how = p->how;

    how.dies_at = kills ? r->starts_at : 0;
    how.on_request = kills ? NULL : run_rival;
    how.context = r;
    return command_run(&how, "%s", line).requests >= r->starts_at;
}

static struct rival rival_of(struct scenario_run *run, const char *line)
{
    return (struct rival){
        {.machine = sim_node_add(run->sim, "10.0.6.2"), .arena = run->arena}, line, 1};
}

static void write_letter(const struct command_pair *p, int offset, const char *value)
{
    pair_run(p, CLI_OK,
             pair_format(p,
                         "produce dlq.g %s -p 0 -H __dlq.errors.group=g -H __dlq.errors.topic=jobs "
                         "-H __dlq.errors.partition=%d -H __dlq.errors.offset=%d" ON_TARGET,
                         value, offset % 2, offset));
}

static void check_once_in(const struct command_pair *p, const char *topic, int count)
{
    const char *all = pair_run(p, CLI_OK, pair_format(p, "consume %s -e" ON_TARGET, topic));

    for (int i = 0; i < count; i++) {
        const char *value = pair_format(p, "<%d>", i), *first = strstr(all, value);

        SCENARIO_CHECK(first != NULL && strstr(first + 1, value) == NULL, "job %d is sent %s", i,
                       first == NULL ? "never" : "twice");
    }
}

static void check_once(const struct command_pair *p, int count)
{
    check_once_in(p, "jobs", count);
}

static void disturb_redrives(struct scenario_run *run, const char *level)
{
    enum { KILLED, KILLED_WITH_ONLY, KILLED_BEFORE_ONLY, OVERTAKEN, CASES, LETTERS = 4 };
    const char *const at_level[] = {SHORT_SESSIONS,
                                    "weir.feature.level.max",
                                    level,
                                    "offsets.topic.num.partitions",
                                    "1",
                                    "share.coordinator.state.topic.num.partitions",
                                    "3",
                                    NULL};
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 3, at_level);
    struct rival rival = rival_of(run, REDRIVE " -n 3");

    pair_run(&p, CLI_OK, "share create g jobs -p 2 -r 3" ON_TARGET);
    for (int kind = 0; kind < CASES; kind++) {
        rival.starts_at = 1;
        for (bool goes_on = true; goes_on; rival.starts_at++) {
            for (int i = 0; i < LETTERS; i++, count++) {
                write_letter(&p, count, pair_format(&p, "<%d>", count));
            }
            const char *only = pair_format(&p, REDRIVE " --only jobs:1:%d", count - 1);

            goes_on =
                disturb(&p, &rival, kind == KILLED_WITH_ONLY ? only : REDRIVE, kind != OVERTAKEN);
            pair_sleep_ms(&p, 50);
            if (kind == KILLED_BEFORE_ONLY) {
                (void)command_run(&p.how, "%s", only);
            }
            pair_run(&p, CLI_OK, REDRIVE);
        }
        check_once(&p, count);
    }
    pair_sleep_ms(&p, SESSION_MS);
    pair_run(&p, CLI_OK, "group delete weir-redrive.g --yes" ON_TARGET);
    pair_expect(&p, CLI_OK, REDRIVE, "\"redriven\":0");
    pair_run(&p, CLI_OK, "group delete weir-redrive.g --yes" ON_TARGET);
    pair_expect(&p, CLI_OK, REDRIVE " --again -n 2", "\"redriven\":2");
    pair_end(&p);
}

SCENARIO(redrive_sends_each_dead_letter_once, SIM_FEW_SEEDS)
{
    disturb_redrives(run, "5");
}

SCENARIO(redrive_repeats_nothing_at_feature_level_4, SIM_FEW_SEEDS)
{
    disturb_redrives(run, "4");
}

static void allow_on_jobs(const struct command_pair *p, const char *operations)
{
    pair_run(
        p, CLI_OK,
        pair_format(p, "acl add User:ANONYMOUS --topic jobs --operation %s" ON_TARGET, operations));
}

/* Adds dead letters, and returns the command that redrives only the last one. */
static const char *add_letters(const struct command_pair *p, int *count)
{
    for (int i = 0; i < 4; i++, ++*count) {
        write_letter(p, *count, pair_format(p, "<%d>", *count));
    }
    return pair_format(p, REDRIVE " --only jobs:1:%d", *count - 1);
}

static void race_with_only(struct scenario_run *run, const char *level)
{
    const char *const at_level[] = {"weir.feature.level.max", level, "offsets.topic.num.partitions",
                                    "1", NULL};
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, at_level);
    struct rival rival = rival_of(run, NULL);

    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    for (int is_first = 0; is_first < 2; is_first++) {
        rival.starts_at = 1;
        for (bool goes_on = true; goes_on; rival.starts_at++) {
            const char *only = add_letters(&p, &count);

            /* The first run is suspended while its rival runs, so the rival must time out before
             * the first run's session expires. */
            rival.line = pair_format(&p, "%s --timeout 1", is_first ? REDRIVE : only);
            goes_on = disturb(&p, &rival, is_first ? only : REDRIVE, false);
            pair_run(&p, CLI_OK, REDRIVE);
        }
        check_once(&p, count);
    }
    pair_end(&p);
}

SCENARIO(redrive_of_one_letter_excludes_other_runs, SIM_FEW_SEEDS)
{
    race_with_only(run, "5");
}

SCENARIO(redrive_excludes_other_runs_at_feature_level_4, SIM_FEW_SEEDS)
{
    race_with_only(run, "4");
}

static void stall(void *context, uint32_t number)
{
    (void)number;
    pair_sleep_ms(context, 700);
}

SCENARIO(redrive_stops_when_its_session_has_ended, SIM_FEW_SEEDS)
{
    static const char *const brief[] = {SHORT_SESSIONS, "offsets.topic.num.partitions", "1", NULL};
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, brief);
    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    struct command slow = p.how;

    slow.on_request = stall;
    slow.context = &p;
    const struct command_result r = command_run(&slow, "%s", add_letters(&p, &count));

    SCENARIO_CHECK(r.status != CLI_OK && strstr(r.err, "run it again") != NULL, "it goes on: %s",
                   r.err);
    pair_expect(&p, CLI_OK, REDRIVE, "\"redriven\":4");
    pair_end(&p);
}

SCENARIO(redrive_needs_no_read_to_recognize_its_copies, SIM_FEW_SEEDS)
{
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 3, secured);
    struct rival killer = rival_of(run, NULL);

    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    allow_on_jobs(&p, "Write");
    for (bool goes_on = true; goes_on; killer.starts_at++) {
        const char *only = add_letters(&p, &count);

        goes_on = disturb(&p, &killer, REDRIVE, true);
        const struct command_result r = command_run(&p.how, "%s", only);

        SCENARIO_CHECK(r.status == CLI_OK || r.status == CLI_NOT_FOUND, "%s", r.err);
        pair_run(&p, CLI_OK, REDRIVE);
    }
    allow_on_jobs(&p, "Read");
    check_once(&p, count);
    pair_end(&p);
}

SCENARIO(redrive_again_continues_after_a_kill, SIM_FEW_SEEDS)
{
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, settings);
    struct rival killer = rival_of(run, NULL);

    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    for (bool goes_on = true; goes_on; killer.starts_at++) {
        (void)add_letters(&p, &count);
        goes_on = disturb(&p, &killer, REDRIVE " --again", true);
        pair_run(&p, CLI_OK, REDRIVE " --again");
    }
    check_once(&p, count);
    pair_sleep_ms(&p, SESSION_MS);
    pair_run(&p, CLI_OK, "group delete weir-redrive.g --yes" ON_TARGET);
    pair_expect(&p, CLI_OK, REDRIVE " --again -n 2", "a new --id");
    pair_run(&p, CLI_USAGE, REDRIVE " --id third");
    pair_expect(&p, CLI_OK, REDRIVE " --again --id third -n 2", "\"redriven\":2");
    pair_end(&p);
}

/* Commands that make a redrive unable to send its dead letters, and that undo this. */
struct obstacle {
    const char *add, *remove;
};

static const struct obstacle no_rights = {
    "acl add User:other --topic jobs --operation All" ON_TARGET,
    "acl delete User:other --yes" ON_TARGET};
static const struct obstacle no_room = {"topic alter jobs -c max.message.bytes=10" ON_TARGET,
                                        "topic alter jobs --unset max.message.bytes" ON_TARGET};

struct hindered_rival {
    const struct obstacle *obstacle;
    struct rival rival;
};

static void run_hindered(void *context, uint32_t number)
{
    struct hindered_rival *h = context;

    if (number == h->rival.starts_at) {
        SCENARIO_CHECK(command_run(&h->rival.how, "%s", h->obstacle->add).status == CLI_OK,
                       "no obstacle");
        run_rival(&h->rival, number);
        SCENARIO_CHECK(command_run(&h->rival.how, "%s", h->obstacle->remove).status == CLI_OK,
                       "the obstacle stays");
    }
}

/* A run that cannot send the dead letters follows a killed run, or overtakes a running one. */
static void hinder_redrives(struct scenario_run *run, const struct obstacle *obstacle, bool kills)
{
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, kills ? secured : settings);
    struct hindered_rival h = {obstacle, rival_of(run, REDRIVE " --timeout 1")};
    struct command how = p.how;

    how.on_request = kills ? NULL : run_hindered;
    how.context = &h;
    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    for (bool goes_on = true; goes_on; h.rival.starts_at++) {
        (void)add_letters(&p, &count);
        how.dies_at = kills ? h.rival.starts_at : 0;
        goes_on = command_run(&how, REDRIVE).requests >= h.rival.starts_at;
        run_hindered(&h, how.dies_at);
        pair_run(&p, CLI_OK, REDRIVE);
    }
    check_once(&p, count);
    pair_end(&p);
}

SCENARIO(redrive_resumed_with_fewer_rights_repeats_nothing, SIM_FEW_SEEDS)
{
    hinder_redrives(run, &no_rights, true);
}

SCENARIO(redrive_resumed_with_a_lower_size_limit_repeats_nothing, SIM_FEW_SEEDS)
{
    hinder_redrives(run, &no_room, true);
}

SCENARIO(redrive_that_skips_excludes_other_runs, SIM_FEW_SEEDS)
{
    hinder_redrives(run, &no_room, false);
}

SCENARIO(redrive_without_rights_on_the_queue_needs_force, SIM_FEW_SEEDS)
{
    struct command_pair p;

    pair_begin(&p, run, 1, secured);
    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    write_letter(&p, 0, "<0>");
    pair_run(&p, CLI_OK, no_rights.add);
    pair_expect(&p, CLI_DENIED, REDRIVE, "--force");
    pair_expect(&p, CLI_PARTLY, REDRIVE " --force", "\"skipped\":1");
    pair_run(&p, CLI_OK, no_rights.remove);
    pair_run(&p, CLI_OK, REDRIVE);
    check_once(&p, 1);
    pair_end(&p);
}

SCENARIO(redrive_resumed_without_again_repeats_nothing, SIM_FEW_SEEDS)
{
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, secured);
    struct rival killer = rival_of(run, NULL);

    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    for (bool goes_on = true; goes_on; killer.starts_at++) {
        (void)add_letters(&p, &count);
        goes_on = disturb(&p, &killer, REDRIVE " --again --id first", true);
        pair_run(&p, CLI_OK, REDRIVE);
    }
    check_once(&p, count);
    pair_end(&p);
}

struct hitch {
    const struct command_pair *pair;
    uint32_t at; /* the number of the request that it precedes */
};

static void delay_sync(void *context, uint32_t number)
{
    const struct hitch *h = context;

    if (number == h->at) {
        sim_disk_faults_clear(sim_node_disk(h->pair->target.brokers[0].machine));
        sim_disk_fault_add(
            sim_node_disk(h->pair->target.brokers[0].machine),
            &(struct sim_disk_fault){
                .op = SIM_DISK_SYNC, .path_part = "/journal/", .nth = 1, .slow_us = 4 * US_PER_S});
    }
}

SCENARIO(redrive_does_not_rely_on_an_uncommitted_copy, SIM_FEW_SEEDS)
{
    enum { FIRST = 28 }; /* no earlier request writes a copy */
    struct command_pair p;
    struct hitch h = {&p, FIRST};
    int count = 0, refusals = 0;

    pair_begin(&p, run, 1, secured);
    pair_run(&p, CLI_OK, "share create g jobs -p 2" ON_TARGET);
    struct command how = p.how;

    how.on_request = delay_sync;
    how.context = &h;
    /* Each request gets eight rounds, because the kill may come before the request is sent. If that happens in all of them, the
     * rounds start again. */
    for (uint32_t round = 0, passes = 0; passes < (refusals == 0 ? 4 : 1) || round > 0;) {
        (void)add_letters(&p, &count);
        how.dies_at = h.at = FIRST + round++ / 8;
        if (command_run(&how, REDRIVE " --again").requests < h.at) {
            round = 0;
            passes++;
        }
        refusals += strstr(command_run(&p.how, REDRIVE " --dry-run --timeout 1").err,
                           "not committed yet") != NULL;
        pair_await(&p, REDRIVE, "\"redriven\":0");
    }
    SCENARIO_CHECK(refusals > 0, "no run has waited for a copy");
    check_once(&p, count);
    pair_end(&p);
}

static void create_queue(const struct command_pair *p, const char *name, const char *policy)
{
    struct alter_sqs_queue_request_attribute attributes[] = {
        {.name = BYTES("FifoQueue"), .text = BYTES("true")},
        {.name = BYTES("RedrivePolicy"), .text = bytes_of(policy)}};
    const bool is_fifo = strstr(name, ".fifo") != NULL;
    struct alter_sqs_queue_request in;
    struct alter_sqs_queue_response out;

    alter_sqs_queue_request_init(&in);
    in.operation = BYTES("CreateQueue");
    in.name = bytes_of(name);
    in.queue_id = uuid_random(1, bytes_hash(in.name, 0));
    in.attributes = (struct alter_sqs_queue_request_attributes){attributes + !is_fifo,
                                                                is_fifo + (policy[0] != 0)};
    SCENARIO_CHECK(script_call(p->target_client, 0, API_ALTER_SQS_QUEUE, &in, &out) &&
                       out.error_code == KAFKA_NONE,
                   "cannot create %s", name);
    pair_await(p, pair_format(p, "share status sqs.%s -o jsonl" ON_TARGET, name), "\"partition\"");
}

static void create_queues(const struct command_pair *p)
{
    pair_run(p, CLI_OK, "share create first first" ON_TARGET); /* starts the group coordinator */
    create_queue(p, "dead", "");
    create_queue(p, "jobs",
                 "{\"maxReceiveCount\":1,\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:"
                 "000000000000:dead\"}");
    pair_run(p, CLI_OK, "topic add-partitions jobs 2" ON_TARGET);
}

static void add_messages(const struct command_pair *p, int *count)
{
    for (int i = 0; i < 3; i++, ++*count) {
        pair_run(p, CLI_OK,
                 pair_format(p,
                             "produce dead <%d> -H __dlq.errors.group=sqs.jobs -H "
                             "__dlq.errors.topic=jobs -H __dlq.errors.partition=%d -H "
                             "__dlq.errors.offset=%d" ON_TARGET,
                             *count, i / 2, *count));
    }
}

static void suspend(void *context, uint32_t number)
{
    const struct hitch *h = context;

    pair_sleep_ms(h->pair, number == h->at ? 160 * 1000 : 0);
}

SCENARIO(sqs_redrive_stops_before_its_messages_become_visible, SIM_FEW_SEEDS)
{
    struct command_pair p;
    struct hitch h = {&p, 1};
    int count = 0;

    pair_begin(&p, run, 1, settings);
    create_queues(&p);
    struct command how = p.how;

    how.on_request = suspend;
    how.context = &h;
    for (bool has_stopped = false; !has_stopped; h.at++) {
        add_messages(&p, &count);
        const struct command_result r =
            command_run(&how, "dlq redrive sqs.jobs --timeout 200" ON_TARGET);

        SCENARIO_CHECK(r.requests >= h.at, "it never stops");
        has_stopped = strstr(r.err, "for too long") != NULL;
    }
    pair_run(&p, CLI_OK, "dlq redrive sqs.jobs" ON_TARGET);
    check_once(&p, count);
    pair_end(&p);
}

/* Once a redrive has written its first batch, `act` runs before the next request. */
struct ambush {
    const struct command_pair *pair;
    struct rival rival;
    void (*act)(struct ambush *a, int64_t producer_id);
};

static void act_after_first_batch(void *context, uint32_t number)
{
    struct ambush *a = context;
    struct describe_producers_request_topic topic = {.name = BYTES("jobs"),
                                                     .partition_indexes = {&(int32_t){0}, 1}};
    const struct describe_producers_request in = {.topics = {&topic, 1}};
    struct describe_producers_response out;

    (void)number;
    SCENARIO_CHECK(script_call(a->pair->target_client, 0, API_DESCRIBE_PRODUCERS, &in, &out),
                   "no response");
    const struct describe_producers_response_active_producers marks =
        out.topics.at[0].partitions.at[0].active_producers;

    if (marks.len > 0 && a->act != NULL) {
        a->act(a, marks.at[0].producer_id);
        a->act = NULL;
    }
}

static void expect_refusal(struct scenario_run *run, struct ambush a, const char *reason)
{
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, settings);
    create_queues(&p);
    add_messages(&p, &count);
    struct command how = p.how;

    a.pair = &p;
    a.rival = rival_of(run, "dlq redrive sqs.jobs --timeout 400" ON_TARGET);
    how.on_request = act_after_first_batch;
    how.context = &a;
    const struct command_result r = command_run(&how, "%s", a.rival.line);

    SCENARIO_CHECK(r.status != CLI_OK && strstr(r.err, reason) != NULL, "no refusal: %s", r.err);
    pair_run(&p, CLI_OK, a.rival.line);
    check_once(&p, count);
    pair_end(&p);
}

static void use_same_id(struct ambush *a, int64_t producer_id)
{
    const struct script_producer as = {.id = producer_id,
                                       .epoch = 100,
                                       .topic = "jobs",
                                       .partition = 1,
                                       .sequence = copy_range_sequence(100)};
    const struct batch_builder_record other = {.value = BYTES("other")};

    SCENARIO_CHECK(script_try_produce_as(a->pair->target_client, &as, &other, 1).error ==
                       KAFKA_NONE,
                   "cannot write");
}

SCENARIO(sqs_redrive_loses_nothing_if_its_producer_id_is_taken, SIM_FEW_SEEDS)
{
    expect_refusal(run, (struct ambush){.act = use_same_id}, "the same producer id");
}

static void outwait_receipts(struct ambush *a, int64_t producer_id)
{
    (void)producer_id;
    pair_sleep_ms(a->pair, HIDDEN_MS);
    run_rival(&a->rival, a->rival.starts_at);
}

SCENARIO(sqs_redrive_stops_when_its_receipts_have_expired, SIM_FEW_SEEDS)
{
    expect_refusal(run, (struct ambush){.act = outwait_receipts}, "for too long");
}

/* `may_read` applies to the interrupted runs. The run that finishes their work has the opposite right. */
static void disturb_sqs_redrives(struct scenario_run *run, bool may_read, const char *level)
{
    const char *const at_level[] = {SECURED, "weir.feature.level.max",
                                    level,   "producer.id.expiration.ms",
                                    "60000", "producer.id.expiration.check.interval.ms",
                                    "10000", NULL};
    struct rival rival;
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, may_read ? 1 : 3, at_level);
    rival = rival_of(run, "dlq redrive sqs.jobs" ON_TARGET);
    create_queues(&p);
    if (!may_read) {
        allow_on_jobs(&p, "Write");
    }
    /* A kill may come before or after its request is sent, so one round of kills may leave no copy behind. */
    for (int round = 0; round < 4; round++) {
        rival.starts_at = 1;
        for (bool goes_on = true; goes_on; rival.starts_at++) {
            add_messages(&p, &count);
            goes_on = disturb(&p, &rival, rival.line, round > 0);
            pair_run(&p, CLI_OK, rival.line);
        }
    }
    allow_on_jobs(&p, may_read ? "Write" : "Read");
    pair_sleep_ms(&p, HIDDEN_MS);
    pair_expect(&p, CLI_OK, pair_format(&p, "%s --force", rival.line), "already handled");
    allow_on_jobs(&p, "Read");
    check_once(&p, count);
    pair_expect(&p, CLI_OK, "dlq list sqs.jobs -o jsonl" ON_TARGET, "\"pending\":0");
    pair_end(&p);
}

SCENARIO(sqs_redrive_sends_each_dead_letter_once, SIM_FEW_SEEDS)
{
    disturb_sqs_redrives(run, true, "5");
}

SCENARIO(sqs_redrive_repeats_nothing_without_read, SIM_FEW_SEEDS)
{
    disturb_sqs_redrives(run, false, "5");
}

SCENARIO(sqs_redrive_repeats_nothing_at_feature_level_4, SIM_FEW_SEEDS)
{
    disturb_sqs_redrives(run, true, "4");
}

static void move_started(struct task *t)
{
    SCENARIO_CHECK(t->err == OK, "the controller does not respond");
}

static void run_move_task(const struct command_pair *p)
{
    struct alter_move_task_request in;
    struct alter_move_task_response out;
    struct task t;

    alter_move_task_request_init(&in);
    in.action = BYTES(MOVE_ACTION_START);
    in.source = BYTES("dead.fifo");
    in.task_id = uuid_random(1, 2);
    task_init(&t, node_core(p->target.brokers[0].node, 0), 1 << 20);
    const struct core *before = core_act_as(t.core);

    task_call(&t,
              (struct task_call){
                  .to = task_controller(), .api = API_ALTER_MOVE_TASK, .in = &in, .out = &out},
              move_started);
    (void)core_act_as(before);
    pair_await(p, "dlq list sqs.jobs.fifo -o jsonl" ON_TARGET, "\"pending\":0");
    task_deinit(&t);
}

static void move_after_killed_redrives(struct scenario_run *run, const char *level)
{
    const char *const at_level[] = {"weir.feature.level.max", level, "offsets.topic.num.partitions",
                                    "1", NULL};
    struct command_pair p;
    int count = 0;

    pair_begin(&p, run, 1, at_level);
    struct rival killer = rival_of(run, "dlq redrive sqs.jobs.fifo" ON_TARGET);

    pair_run(&p, CLI_OK, "share create first first" ON_TARGET);
    create_queue(&p, "dead.fifo", "");
    create_queue(&p, "jobs.fifo",
                 "{\"maxReceiveCount\":1,\"deadLetterTargetArn\":\"arn:aws:sqs:us-east-1:"
                 "000000000000:dead.fifo\"}");
    /* Each request gets four rounds, because the kill may come before or after the request is sent. */
    for (bool goes_on = true; goes_on; killer.starts_at = 1 + (uint32_t)++count / 4) {
        pair_run(&p, CLI_OK,
                 pair_format(&p,
                             "produce dead.fifo <%d> -k %d -H __dlq.errors.group=sqs.jobs.fifo -H "
                             "__dlq.errors.topic=jobs.fifo -H __dlq.errors.partition=0 -H "
                             "__dlq.errors.offset=0" ON_TARGET,
                             count, count));
        goes_on = disturb(&p, &killer, killer.line, true);
    }
    pair_sleep_ms(&p, HIDDEN_MS);
    run_move_task(&p);
    check_once_in(&p, "jobs.fifo", count);
    pair_end(&p);
}

SCENARIO(move_task_recognizes_a_killed_redrive, SIM_FEW_SEEDS)
{
    move_after_killed_redrives(run, "5");
}

SCENARIO(move_task_recognizes_a_killed_redrive_at_feature_level_4, SIM_FEW_SEEDS)
{
    move_after_killed_redrives(run, "4");
}

static void check_same(const struct command_pair *p)
{
    for (int i = 0; i < 2; i++) {
        const char *line = pair_format(p, "consume orders -e -p %d -o jsonl", i);

        SCENARIO_CHECK(strcmp(pair_run(p, CLI_OK, pair_format(p, "%s" ON_SOURCE, line)),
                              pair_run(p, CLI_OK, pair_format(p, "%s" ON_TARGET, line))) == 0,
                       "partition %d differs", i);
    }
}

static void check_refusals(const struct command_pair *p)
{
    pair_run(p, CLI_OK, "produce orders forgotten -p 0" ON_SOURCE);
    pair_run(p, CLI_OK, "produce orders last -p 0" ON_TARGET);
    pair_expect(p, CLI_PARTLY, COPY_BACK, "match none here");
    pair_expect(p, CLI_OK, COPY_BACK " --force --dry-run", "\"appended\":0,\"missing\":1");
    pair_expect(p, CLI_OK, COPY_BACK " --force", "\"appended\":1,\"missing\":0");
    pair_expect(p, CLI_OK, COPY_BACK " --force", "\"appended\":0,\"missing\":0");
    pair_run(p, CLI_OK, "topic trim orders -p 1 --to 3 --yes" ON_SOURCE);
    pair_expect(p, CLI_PARTLY, COPY_BACK, "no longer has the offset");
    pair_run(p, CLI_OK, "topic alter orders -c cleanup.policy=compact" ON_SOURCE);
    pair_expect(p, CLI_PARTLY, COPY_BACK " --force", "INVALID_RECORD");
    pair_run(p, CLI_OK, "topic trim orders -p 0 --to 3 --yes" ON_TARGET);
    pair_expect(p, CLI_PARTLY, COPY_BACK, "this cluster has deleted");
    pair_run(p, CLI_OK, "topic add-partitions orders 3" ON_TARGET);
    pair_await(p, COPY_BACK, "add the new ones");
}

SCENARIO(copy_back_appends_each_record_once, SIM_FEW_SEEDS)
{
    struct command_pair p;

    pair_begin(&p, run, 3, settings);
    struct rival rival = rival_of(run, COPY_BACK);

    pair_run(&p, CLI_OK, "topic create orders -p 2" ON_SOURCE);
    pair_run(&p, CLI_OK, "produce orders first -p 0" ON_SOURCE);
    pair_link(&p);
    pair_run(&p, CLI_OK, "link promote dr --quiet-time 100ms" ON_TARGET);
    for (int kills = 0; kills < 2; kills++) {
        rival.starts_at = 1;
        for (bool goes_on = true; goes_on; rival.starts_at++) {
            pair_run(&p, CLI_OK, "produce orders same same -p 0 -k key -H h=1" ON_TARGET);
            pair_run(&p, CLI_OK, "produce orders packed -p 1 -z lz4" ON_TARGET);
            goes_on = disturb(&p, &rival, COPY_BACK, kills == 1);
            pair_run(&p, CLI_OK, COPY_BACK);
        }
        check_same(&p);
    }
    check_refusals(&p);
    pair_end(&p);
}

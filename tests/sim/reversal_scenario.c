/* tests/sim/reversal_scenario.c: the primary fails over to a standby and goes back, twice, with the real commands.
 *
 * The seed chooses the replicas, the kind of topic, and the trouble during each reversal: interrupted commands and all faults of the
 * nemesis, the loss of the leader's disk, or a broker that misses one or both truncations.
 *
 * CHECKED  The topic keeps its id. Every replica ends up with the common records, also those that the standby has trimmed, and then the
 *          standby's. The other records are in a file. No group is beyond the end of the common copy.
 */
#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/cluster_links.h"
#include "broker/partition/remote_log.h"
#include "broker/replica/raft_group_internal.h"
#include "protocol/reused_offsets.h"
#include "storage/plog_discard.h"
#include "tests/sim/command.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_records.h"
#include "tests/sim/tiered_model.h"

#define TOPIC     "orders"
#define WEST_HOST "10.0.9.1"
#define EAST      " -b 10.0.0.1,10.0.0.2,10.0.0.3"
#define WEST      " -b " WEST_HOST
#define REVERSE   "link reverse dr --source " WEST_HOST " --save-to /saved --yes" EAST

enum {
    BROKERS = 3,
    ROUNDS = 2,
    OFFSETS_MAX = 256,
    KEYS = 5,
    TRIES = 100,
    SECOND_US = 1000 * 1000,
    FILES_BYTES_MAX = 1 << 20
};
enum kind { PLAIN, TRIMMED, COMPACTED, TIERED, QUEUE, KINDS };

struct reversal_world {
    struct cluster_stage east, west;
    struct script_client *on_east, *on_west;
    struct command how;
    enum kind kind;
    int32_t replicas, spare_brokers;
    int absent; /* a broker that is down, or -1 */
    int first;  /* the leader before the truncation */
    bool is_disturbed, needs_recovery, erases_soon;
    int64_t serial, end;
    int64_t values[OFFSETS_MAX]; /* what each offset must have in the end */
    int64_t read[OFFSETS_MAX];
};

static uint64_t draw(const struct reversal_world *w, uint64_t low, uint64_t high)
{
    return sim_random_range(w->east.random, low, high);
}

static const char *must(struct reversal_world *w, const char *line)
{
    for (int i = 0;; i++) {
        const struct command_result r = command_run(&w->how, "%s", line);

        if (r.status == 0) {
            return r.out;
        }
        SCENARIO_CHECK(i < 3, "%s: status %d\n%s%s", line, r.status, r.out, r.err);
        script_sleep(w->on_east, 2 * (uint64_t)SECOND_US);
    }
}

static const char *with_number(const struct reversal_world *w, const char *text, int64_t number)
{
    return (const char *)arena_format(w->how.arena, "%s %" PRId64 "%c", text, number, 0).at;
}

/* A write without a response may have happened, so it is repeated with the same value. */
static void write_some(struct reversal_world *w, struct script_client *c)
{
    for (uint64_t left = draw(w, 1, 12); left > 0; left--) {
        const int64_t value = ++w->serial;
        const struct batch_builder_record record = {
            .key = arena_format(w->how.arena, "%" PRId64, value % KEYS),
            .value = arena_format(w->how.arena, "%" PRId64, value)};
        struct script_ack ack = {.error = KAFKA_NETWORK_EXCEPTION};

        for (int i = 0; ack.error != KAFKA_NONE; i++) {
            SCENARIO_CHECK(i < TRIES, "cannot write: error %d", ack.error);
            ack = script_try_produce(c, TOPIC, 0, &record, 1);
            script_sleep(c, draw(w, 0, SECOND_US / 2));
        }
        SCENARIO_CHECK(ack.offset >= w->end && ack.offset < OFFSETS_MAX, "offset %" PRId64,
                       ack.offset);
        while (w->end <= ack.offset) {
            w->values[w->end++] = value;
        }
    }
}

static void start_west(struct reversal_world *w, struct scenario_run *run)
{
    struct cluster_broker *b = &w->west.brokers[0];

    w->west = (struct cluster_stage){
        .run = run, .count = 1, .voters = cluster_stage_voters(run, WEST_HOST)};
    b->machine = sim_node_add(run->sim, WEST_HOST);
    SCENARIO_CHECK(config_new(&b->config) == OK, "%s", err_crumb());
    cluster_stage_configure(&w->west, 0, "listeners", "PLAINTEXT://" WEST_HOST ":9092");
    cluster_stage_configure(&w->west, 0, "node.id", "0");
    cluster_stage_configure(&w->west, 0, "weir.link.sync.interval.ms", "500");
    const struct node_options options = {.env = sim_node_env(b->machine),
                                         .config = b->config,
                                         .data_dir = BYTES("/data"),
                                         .core_count = 1,
                                         .memory_bytes = 64 << 20};

    SCENARIO_CHECK(node_new(&options, &b->node) == OK && node_start(b->node) == OK, "%s",
                   err_crumb());
    w->on_west = script_client_new(&w->west, "10.0.9.2", NULL);
}

static void begin(struct reversal_world *w, struct scenario_run *run)
{
    static const char *const settings[] = {"weir.erase.delay.ms",
                                           "100",
                                           TIERED_SETTINGS,
                                           "log.retention.check.interval.ms",
                                           "500",
                                           "log.cleaner.backoff.ms",
                                           "200",
                                           "weir.link.sync.interval.ms",
                                           "500",
                                           "offsets.topic.num.partitions",
                                           "1",
                                           NULL};
    static const char *const of_kind[KINDS][4] = {
        [COMPACTED] = {"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01"},
        [TIERED] = {"remote.storage.enable", "true", "local.retention.ms", "1000"},
        [QUEUE] = {"weir.queue", "true"}};
    const char *const *more = of_kind[w->kind];

    w->east = (struct cluster_stage){.run = run,
                                     .count = BROKERS + w->spare_brokers,
                                     .settings = w->erases_soon ? settings : settings + 2,
                                     .bucket = bucket_new(run->sim)};
    w->on_east = script_client_begin(&w->east);
    cluster_stage_check(&w->east);
    w->how = (struct command){.machine = sim_node_add(run->sim, "10.0.6.1"), .arena = run->arena};
    start_west(w, run);
    script_create(w->on_east, &(struct script_topic){TOPIC,
                                                     1,
                                                     {0, 1, 2},
                                                     w->replicas,
                                                     {"segment.ms", "1000", "retention.ms", "-1",
                                                      "min.insync.replicas", "1", more[0], more[1],
                                                      more[2], more[3], NULL}});
    (void)must(w,
               "link create dr --topics " TOPIC " --groups none --source 10.0.0.1,10.0.0.2" WEST);
}

static void end(struct reversal_world *w)
{
    script_client_free(w->on_west);
    sim_node_power_off(w->west.brokers[0].machine);
    node_free(w->west.brokers[0].node);
    config_free(w->west.brokers[0].config);
    script_client_end(w->on_east);
}

static void check_saved(struct reversal_world *w, int64_t first, int64_t last)
{
    const struct sim_disk *disk = sim_node_disk(w->how.machine);
    struct buf names, text;

    buf_init(&names, FILES_BYTES_MAX);
    buf_init(&text, FILES_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(disk, &names) == OK, "%s", err_crumb());
    for (int64_t value = w->kind == COMPACTED ? MAX(first, last - KEYS + 1) : first; value <= last;
         value++) {
        const struct bytes wanted = arena_format(w->how.arena, "\"value\":\"%" PRId64 "\"", value);
        int count = 0;

        for (size_t at = 0; at < names.len; at += strlen((const char *)names.at + at) + 1) {
            const char *name = (const char *)names.at + at;

            buf_reset(&text);
            count += strstr(name, ".tmp") == NULL && sim_disk_peek(disk, name, &text) == OK &&
                     text.len > 0 && memmem(text.at, text.len, wanted.at, wanted.len) != NULL;
        }
        SCENARIO_CHECK(count == 1, "record %" PRId64 " is in %d files", value, count);
    }
    buf_deinit(&names);
    buf_deinit(&text);
}

static void bring_back(struct reversal_world *w)
{
    if (w->absent >= 0) {
        (void)sim_node_restart(w->east.brokers[w->absent].machine);
        (void)cluster_stage_up(&w->east, w->absent);
        w->absent = -1;
    }
}

static bool is_truncating(void *world)
{
    const struct reversal_world *w = world;

    for (int i = 0; i < BROKERS; i++) {
        const struct partition *p = script_replica(w->on_east, i, TOPIC, 0);

        if (p != NULL && mirror_is_truncating(image_mirror(p->core->image, p->key.topic_id))) {
            return true;
        }
    }
    return false;
}

/* If the others have truncated and lack the new configuration, they need a forced recovery, which loses nothing. */
static void lose_first_replica(struct reversal_world *w)
{
    script_sleep(w->on_east, draw(w, 0, SECOND_US / 2));
    cluster_stage_empty(&w->east, w->first);
    script_sleep(w->on_east, 20 * (uint64_t)SECOND_US);
    w->needs_recovery = script_serving(w->on_east, TOPIC, 0) < 0;
}

/* Dense faults would keep the command from getting this far, so they begin with the truncation. */
static void disturb(void *world, uint32_t request)
{
    struct reversal_world *w = world;

    (void)request;
    if (w->is_disturbed || !is_truncating(w)) {
        return;
    }
    w->is_disturbed = true;
    if (w->replicas == BROKERS && draw(w, 0, 3) == 0) {
        lose_first_replica(w);
        return;
    }
    struct nemesis *nemesis = cluster_stage_nemesis(&w->east, draw(w, SECOND_US / 20, SECOND_US),
                                                    2 * (uint64_t)SECOND_US);

    script_sleep(w->on_east, draw(w, 1, 6) * SECOND_US);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
}

static void reverse_with_trouble(struct reversal_world *w)
{
    struct command how = w->how;

    if (w->absent < 0 && w->replicas > 1 && draw(w, 0, 2) == 0) {
        w->absent = (int)draw(w, 0, (uint64_t)w->replicas - 1);
        sim_node_power_off(w->east.brokers[w->absent].machine);
        cluster_stage_down(&w->east, w->absent);
        script_sleep(w->on_east, 15 * (uint64_t)SECOND_US);
    }
    w->is_disturbed = w->absent >= 0;
    w->first = script_leader(w->on_east, TOPIC, 0);
    w->needs_recovery = false;
    how.on_request = disturb;
    how.context = w;
    how.dies_at = (uint32_t)draw(w, 20, 90);
    (void)command_run(&how, REVERSE);
    how.dies_at = 0;
    (void)command_run(&how, REVERSE);
    if (w->needs_recovery) {
        (void)must(w, "partition recover " TOPIC " --yes" EAST);
    }
    (void)must(w, REVERSE);
    if (draw(w, 0, 1) == 0) {
        bring_back(w);
    }
}

static void fail_over_and_go_back(struct reversal_world *w)
{
    write_some(w, w->on_east);
    (void)must(w, "link status dr " TOPIC " --wait 1m" WEST);
    (void)must(w, "link promote dr --quiet-time 100ms --wait 1m" WEST);
    const int64_t common_end = w->end, first_extra = w->serial + 1;

    if (w->kind == TRIMMED) {
        (void)must(w, with_number(w, "topic trim " TOPIC WEST " --yes --to", common_end - 1));
    }
    write_some(w, w->on_east);
    (void)must(w, with_number(w, "group seek billing --topic " TOPIC EAST " --yes --to", w->end));
    const int64_t last_extra = w->serial;

    w->end = common_end;
    write_some(w, w->on_west);
    reverse_with_trouble(w);
    check_saved(w, first_extra, last_extra);
    (void)must(w, "link promote dr --quiet-time 100ms --wait 2m" EAST);
    const struct partition *p =
        script_replica(w->on_east, script_leader(w->on_east, TOPIC, 0), TOPIC, 0);

    SCENARIO_CHECK(p != NULL &&
                       offset_may_be_reused(p->key.topic_id, partition_epoch_at(p, common_end)),
                   "nothing shows that offset %" PRId64 " is reused", common_end);
    const char *lag = must(w, "group lag billing -o jsonl" EAST);

    SCENARIO_CHECK(command_number(command_row(lag, "topic", TOPIC), "committed") == common_end,
                   "the group is not at offset %" PRId64 ": %s", common_end, lag);
    (void)must(w, "link reverse dr --source 10.0.0.1,10.0.0.2 --yes" WEST);
}

static void take(void *world, const struct script_record *r)
{
    struct reversal_world *w = world;

    SCENARIO_CHECK(r->offset < w->end && bytes_to_i64(r->value, &w->read[r->offset]) == OK,
                   "offset %" PRId64 " was never written", r->offset);
}

static void check_records(struct reversal_world *w)
{
    bool is_replaced[KEYS] = {0};

    memset(w->read, 0, sizeof(w->read));
    script_read_all(w->on_east,
                    &(struct script_reader){.topic = TOPIC, .take = take, .context = w});
    for (int64_t offset = w->end - 1; offset >= 0; offset--) {
        const int64_t value = w->values[offset];

        SCENARIO_CHECK(
            w->read[offset] == value || (w->read[offset] == 0 && is_replaced[value % KEYS]),
            "offset %" PRId64 " has %" PRId64 ", not %" PRId64, offset, w->read[offset], value);
        is_replaced[value % KEYS] = w->kind == COMPACTED;
    }
}

static void check_replica(struct reversal_world *w, int broker)
{
    for (int i = 0, leader; (leader = script_leader(w->on_east, TOPIC, 0)) != broker; i++) {
        struct partition *p =
            (struct partition *)(uintptr_t)script_replica(w->on_east, leader, TOPIC, 0);
        const struct partition *to = script_replica(w->on_east, broker, TOPIC, 0);

        SCENARIO_CHECK(i < TRIES && to != NULL, "broker %d cannot lead", broker);
        scenario_core_enter(p->core);
        replica_transfer_leadership(&p->replica, to->replica.id);
        scenario_core_leave(p->core);
        script_sleep(w->on_east, SECOND_US);
    }
    check_records(w);
}

SCENARIO(reversal_truncates_every_replica_and_keeps_the_rest, 0)
{
    const enum log_level level = log_level();
    struct reversal_world *w = ARENA_NEW(run->arena, struct reversal_world);

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    w->kind = (enum kind)(run->seed % KINDS);
    w->replicas = 1 + (int32_t)(run->seed % BROKERS);
    w->absent = -1;
    begin(w, run);
    const struct uuid id = script_topic_id(w->on_east, TOPIC);

    for (int i = 0; i < ROUNDS; i++) {
        fail_over_and_go_back(w);
        check_records(w);
    }
    bring_back(w);
    write_some(w, w->on_east);
    cluster_stage_blackout(&w->east);
    for (int i = 0; i < w->replicas; i++) {
        check_replica(w, i);
    }
    SCENARIO_CHECK(uuid_equal(script_topic_id(w->on_east, TOPIC), id), "the topic was replaced");
    const char *health = command_run(&w->how, "cluster health" EAST).out;

    SCENARIO_CHECK(strstr(health, "histories") == NULL, "the truncation looks like a loss: %s",
                   health);
    end(w);
    log_level_set(level);
}

/* ---- a reassignment during the truncation ---- */

static void isolate_when_truncating(void *world)
{
    enum { POLL_US = 100 };
    struct reversal_world *w = world;
    const struct partition *p = script_replica(w->on_east, w->first, TOPIC, 0);

    if (p->replica.group->truncation.term == 0) {
        (void)sim_after(w->east.run->sim, POLL_US, isolate_when_truncating, w);
        return;
    }
    for (int i = 0; i < w->east.count; i++) {
        if (i != w->first) {
            sim_net_cut_both(w->east.brokers[w->first].machine, w->east.brokers[i].machine);
        }
    }
    w->is_disturbed = true;
}

static bool has_only_replicas(const struct reversal_world *w, const struct script_topic *target)
{
    int matching = 0, count = 0;

    for (int i = 0; i < target->replicas; i++) {
        matching += script_replica(w->on_east, target->brokers[i], TOPIC, 0) != NULL;
    }
    for (int i = 0; i < w->east.count; i++) {
        count += script_replica(w->on_east, i, TOPIC, 0) != NULL;
    }
    return matching == target->replicas && count == matching;
}

static void diverge_with_spare_brokers(struct reversal_world *w, struct scenario_run *run)
{
    w->spare_brokers = 2;
    begin(w, run);
    write_some(w, w->on_east);
    (void)must(w, "link status dr " TOPIC " --wait 1m" WEST);
    (void)must(w, "link promote dr --quiet-time 100ms --wait 1m" WEST);
    const int64_t common_end = w->end;

    write_some(w, w->on_east);
    w->end = common_end;
    write_some(w, w->on_west);
    w->first = script_leader(w->on_east, TOPIC, 0);
}

static void finish_move_and_reversal(struct reversal_world *w, const struct script_topic *target)
{
    sim_net_heal_all(w->east.run->sim);
    for (int i = 0; !has_only_replicas(w, target); i++) {
        SCENARIO_CHECK(i < TRIES, "the move does not end");
        script_sleep(w->on_east, SECOND_US);
    }
    (void)must(w, REVERSE);
    (void)must(w, "link promote dr --quiet-time 100ms --wait 2m" EAST);
    for (int i = 0; i < BROKERS; i++) {
        check_replica(w, target->brokers[i]);
    }
    end(w);
}

/* The isolated replica needs the votes of the replicas that the move removes, unless it is removed itself. */
SCENARIO(reversal_survives_a_move_while_the_truncating_replica_is_isolated, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct reversal_world *w = ARENA_NEW(run->arena, struct reversal_world);
    const bool keeps_first = run->seed % 3 != 0;

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    w->replicas = BROKERS;
    diverge_with_spare_brokers(w, run);
    isolate_when_truncating(w);
    (void)command_run(&w->how, REVERSE);
    SCENARIO_CHECK(w->is_disturbed, "the leader has not begun a truncation");
    const int32_t other = (w->first + 1) % BROKERS;
    const struct script_topic target = {
        TOPIC, 1, {3, 4, keeps_first ? w->first : other}, BROKERS, {NULL}};

    script_reassign(w->on_east, &target);
    script_sleep(w->on_east, 30 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(keeps_first ||
                       script_replica(w->on_east, (other + 1) % BROKERS, TOPIC, 0) == NULL,
                   "the move waits for a replica that it removes");
    finish_move_and_reversal(w, &target);
    log_level_set(level);
}

SCENARIO(reversal_does_not_wait_for_a_stalled_move, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct reversal_world *w = ARENA_NEW(run->arena, struct reversal_world);

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    w->replicas = 1 + (int32_t)(run->seed % BROKERS);
    diverge_with_spare_brokers(w, run);
    const int32_t kept = (w->first + (int32_t)(run->seed % 2)) % BROKERS;
    const struct script_topic target = {TOPIC, 1, {kept, 3, 4}, BROKERS, {NULL}};

    sim_node_power_off(w->east.brokers[4].machine);
    cluster_stage_down(&w->east, w->absent = 4);
    script_reassign(w->on_east, &target);
    script_sleep(w->on_east, 15 * (uint64_t)SECOND_US);
    const int32_t epoch = script_replica(w->on_east, w->first, TOPIC, 0)->image_epoch;

    (void)must(w, REVERSE);
    SCENARIO_CHECK(script_replica(w->on_east, w->first, TOPIC, 0)->image_epoch > epoch,
                   "a report with partition epoch %d would still complete the move", epoch);
    bring_back(w);
    finish_move_and_reversal(w, &target);
    log_level_set(level);
}

/* ---- appending the saved records ---- */

enum { SAVED_LINES = 40, SAVED_KEY_BYTES = 60 << 10, SECOND_PARTITION_FROM = 36 };

/* The keys are so long that partition 0 needs several batches. */
static void put_saved_file(struct reversal_world *w, const char *path)
{
    struct buf text;

    buf_init(&text, 2 * (size_t)SAVED_LINES * SAVED_KEY_BYTES);
    for (int i = 0; i < SAVED_LINES; i++) {
        SCENARIO_CHECK(buf_add_format(&text,
                                      "{\"partition\":%d,\"key\":\"%*s\",\"value\":\"%d\"}\n",
                                      i >= SECOND_PARTITION_FROM, SAVED_KEY_BYTES, path, i) == OK,
                       "no line");
    }
    sim_disk_put(sim_node_disk(w->how.machine), path, buf_view(&text));
    buf_deinit(&text);
}

static void take_saved(void *count, const struct script_record *r)
{
    int64_t value = -1;

    SCENARIO_CHECK(bytes_to_i64(r->value, &value) == OK && value == (*(int64_t *)count)++,
                   "offset %" PRId64 " has line %" PRId64, r->offset, value);
}

static void must_refuse(struct reversal_world *w, const char *line, const char *reason)
{
    const struct command_result r = command_run(&w->how, "%s", line);

    SCENARIO_CHECK(r.status != 0 && strstr(r.err, reason) != NULL, "%s: status %d\n%s", line,
                   r.status, r.err);
}

SCENARIO(saved_records_are_appended_once, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct reversal_world *w = ARENA_NEW(run->arena, struct reversal_world);
    int64_t count = 0;

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    w->replicas = 1;
    begin(w, run);
    (void)must(w, "topic create live other -p 2 -r 1" EAST);
    put_saved_file(w, "/a");
    put_saved_file(w, "/b");
    must_refuse(w, "link append " TOPIC " /a" EAST, "line 37 is not");
    sim_disk_fault_add(sim_node_disk(w->how.machine),
                       &(struct sim_disk_fault){.op = SIM_DISK_LOCK, .nth = 1, .err = ERR_IO});
    must_refuse(w, "link append live /a" EAST, "cannot append /a");
    struct command how = w->how;

    for (how.dies_at = 5; command_run(&how, "link append live /a" EAST).status != 0;
         how.dies_at++) {
        SCENARIO_CHECK(how.dies_at < TRIES, "the file is never appended");
    }
    (void)must(w, "link append live /a" EAST);
    for (int32_t i = 0; i < 2; i++) {
        script_read_all(w->on_east, &(struct script_reader){.topic = "live",
                                                            .partition = i,
                                                            .take = take_saved,
                                                            .context = &count});
    }
    SCENARIO_CHECK(count == SAVED_LINES, "the topic has %" PRId64 " lines", count);
    must_refuse(w, "link append other /a" EAST, "another topic");

    for (how.dies_at = 5, count = 0; count == 0; how.dies_at++) {
        SCENARIO_CHECK(command_run(&how, "link append other /b" EAST).status == COMMAND_KILLED,
                       "not interrupted");
        script_sleep(w->on_east, SECOND_US);
        script_read_all(w->on_east, &(struct script_reader){
                                        .topic = "other", .take = take_saved, .context = &count});
    }
    (void)must(w, with_number(w, "topic trim other -p 0" EAST " --yes --to", count));
    must_refuse(w, "link append other /b" EAST, "appended twice");
    (void)must(w, "link append other /b --force" EAST);
    end(w);
    log_level_set(level);
}

/* ---- a plan that becomes outdated ---- */

/* Trims the topic after the plan is confirmed, and waits until its segment is rewritten. */
static void erase_first_record(void *world, uint32_t request)
{
    struct reversal_world *w = world;
    const struct partition *p = script_replica(w->on_east, 0, TOPIC, 0);

    (void)request;
    if (w->is_disturbed || image_link_by_name(p->core->image, BYTES("dr")) == NULL) {
        return;
    }
    w->is_disturbed = true;
    (void)must(w, "topic trim " TOPIC " --to 1 --yes" EAST);
    for (int i = 0; plog_rewritten_end(p->log) == 0; i++) {
        SCENARIO_CHECK(i < TRIES, "nothing is erased");
        script_sleep(w->on_east, SECOND_US / 10);
    }
}

SCENARIO(reversal_empties_no_partition_that_its_plan_did_not_name, SIM_FEW_SEEDS)
{
    const enum log_level level = log_level();
    struct reversal_world *w = ARENA_NEW(run->arena, struct reversal_world);

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    w->replicas = 1;
    w->erases_soon = true;
    begin(w, run);
    (void)must(w, "produce " TOPIC " a b c" EAST);
    (void)must(w, "link promote dr --quiet-time 100ms --wait 1m" WEST);
    (void)must(w, "produce " TOPIC " extra" EAST);
    const struct command how = {.machine = sim_node_add(run->sim, "10.0.6.2"),
                                .arena = run->arena,
                                .on_request = erase_first_record,
                                .context = w};
    const struct command_result r = command_run(&how, REVERSE);

    SCENARIO_CHECK(strstr(r.err, "must now be emptied") != NULL, "%s%s", r.out, r.err);
    SCENARIO_CHECK(strstr(must(w, REVERSE), "empty") != NULL, "the partition is not emptied");
    end(w);
    log_level_set(level);
}

/* tests/sim/mirror_compaction_scenario.c: mirrors of a real broker that compacts while they are away, and what `weir link verify` says.
 *
 * The seed's number decides on restarts and the feature level, so that few seeds cover all cases.
 */
#include "broker/image/cluster_links.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/produce.h"
#include "tests/sim/command_pair.h"
#include "tests/sim/script_records.h"
#include "tools/cli/cli.h"

#define SETTINGS                                                                               \
    "log.cleaner.backoff.ms", "300", "weir.link.sync.interval.ms", "1000",                     \
        "log.retention.check.interval.ms", "500", "transaction.state.log.num.partitions", "1", \
        "offsets.topic.num.partitions", "1"
#define COMPACTED                                                                   \
    " -c cleanup.policy=compact -c delete.retention.ms=20000 -c segment.ms=500 -c " \
    "min.cleanable.dirty.ratio=0"
#define CAUGHT_UP "link status dr --wait 60s" ON_TARGET
#define VERIFY    "link verify dr" ON_TARGET

enum { SHORT_S = 4, LONG_S = 30, MORE_KEYS = 16, BATCH_BYTES_MAX = 1024 };

static const char *const settings[] = {SETTINGS, NULL};
static const char *const level_4[] = {SETTINGS, "weir.feature.level.max", "4", NULL};

static void begin(struct command_pair *p, struct scenario_run *run, const char *const *with,
                  const char *topic)
{
    pair_begin(p, run, 3, with);
    pair_run(p, CLI_OK, pair_format(p, "topic create kv%s" ON_SOURCE, topic));
    pair_run(p, CLI_OK, "produce kv -k deleted old" ON_SOURCE);
    pair_run(p, CLI_OK, "produce kv -k kept old" ON_SOURCE);
}

/* Keeps the source's compaction busy. */
static void overwrite(const struct command_pair *p, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        pair_run(p, CLI_OK, "produce kv -k clock tick" ON_SOURCE);
        pair_sleep_ms(p, 1000);
    }
}

static void pause_link(const struct command_pair *p)
{
    pair_run(p, CLI_OK, "link pause dr" ON_TARGET);
    pair_sleep_ms(p, 1000);
}

static void resume_link(struct command_pair *p, bool restarts)
{
    if (restarts) {
        cluster_stage_blackout(&p->target);
    }
    pair_await(p, "link list" ON_TARGET, "paused");
    pair_run(p, CLI_OK, "link resume dr" ON_TARGET);
}

static void await_stop(const struct command_pair *p)
{
    pair_await(p, "link status dr -o json" ON_TARGET, "records-lost");
    pair_expect(p, CLI_CHECK, "link promote dr --dry-run" ON_TARGET, "may keep deleted keys");
}

static void accept_loss(const struct command_pair *p)
{
    pair_run(p, CLI_REFUSED, "link resume dr kv" ON_TARGET);
    pair_run(p, CLI_OK, "link resume dr kv --accept-loss" ON_TARGET);
    pair_sleep_ms(p, 1000);
    pair_run(p, CLI_OK, CAUGHT_UP);
}

SCENARIO(mirror_stops_if_it_may_have_missed_a_tombstone, SIM_FEW_SEEDS)
{
    struct command_pair p;

    /* The topic may become compacted only during the pause. */
    begin(&p, run, run->seed % 4 == 0 ? level_4 : settings, run->seed % 3 == 0 ? "" : COMPACTED);
    for (int i = 0; i < MORE_KEYS; i++) {
        pair_run(&p, CLI_OK, pair_format(&p, "produce kv -k %d old" ON_SOURCE, i));
    }
    pair_link(&p);
    pause_link(&p);
    for (int i = 0; i < MORE_KEYS; i += 2) {
        pair_run(&p, CLI_OK, pair_format(&p, "produce kv -k %d -Z" ON_SOURCE, i));
    }
    pair_run(&p, CLI_OK, "topic alter kv" COMPACTED ON_SOURCE);
    pair_run(&p, CLI_OK, "produce kv -k deleted -Z" ON_SOURCE);
    overwrite(&p, LONG_S);
    resume_link(&p, run->seed % 2 == 0);
    await_stop(&p);
    accept_loss(&p);
    pair_expect(&p, CLI_CHECK, VERIFY, "9 keys, such as that of offset 0 on this cluster");
    pair_expect(&p, CLI_CHECK, VERIFY " --max-keys 2", "9 keys, such as that of offset 0");
    pair_run(&p, CLI_USAGE, VERIFY " --max-keys 0");
    pair_run(&p, CLI_OK, "topic delete kv --yes" ON_TARGET);
    pair_await(&p, "consume kv -e" ON_TARGET, "tick");
    pair_run(&p, CLI_OK, CAUGHT_UP);
    pair_run(&p, CLI_OK, VERIFY);
    pair_end(&p);
}

SCENARIO(mirror_of_a_compacted_topic_goes_on_if_it_missed_nothing, SIM_FEW_SEEDS)
{
    const bool is_level_4 = run->seed % 3 == 0;
    struct command_pair p;

    begin(&p, run, is_level_4 ? level_4 : settings, COMPACTED);
    overwrite(&p, SHORT_S);
    pair_link(&p);
    pause_link(&p); /* a long pause, but the topic is idle */
    pair_sleep_ms(&p, LONG_S * UINT64_C(1000));
    pair_run(&p, CLI_OK, "produce kv -k late new" ON_SOURCE);
    resume_link(&p, run->seed % 2 == 0);
    pair_run(&p, CLI_OK, CAUGHT_UP);

    pair_sleep_ms(&p, LONG_S * UINT64_C(1000));
    pause_link(&p); /* a short pause, but the newest record is old */
    pair_run(&p, CLI_OK, "produce kv -k deleted -Z" ON_SOURCE);
    overwrite(&p, SHORT_S);
    pair_run(&p, CLI_OK, VERIFY);
    resume_link(&p, !is_level_4);
    pair_run(&p, CLI_OK, CAUGHT_UP);
    pair_run(&p, CLI_OK, VERIFY);
    const struct partition *replica = script_replica(p.target_client, 0, "kv", 0);

    SCENARIO_CHECK((image_mirror(replica->core->image, replica->key.topic_id)->marks.len == 0) ==
                       is_level_4,
                   "marks must be stored from feature level 5 on, and only then");
    pair_end(&p);
}

SCENARIO(mirror_stops_if_its_first_copy_outlasts_a_tombstone, SIM_FEW_SEEDS)
{
    enum { RECORDS = 30, VALUE_BYTES = 4000 };
    struct command_pair p;

    begin(&p, run, settings, COMPACTED);
    for (int i = 0; i < RECORDS; i++) {
        const struct batch_builder_record record = {
            .key = arena_format(run->arena, "%d", i),
            .value = {arena_alloc(run->arena, VALUE_BYTES), VALUE_BYTES}};

        SCENARIO_CHECK(script_try_produce(p.source_client, "kv", 0, &record, 1).error == KAFKA_NONE,
                       "a record is refused");
    }
    pair_run(&p, CLI_OK, "link create dr --source 10.0.9.1:9092 --throttle 2KiB" ON_TARGET);
    pair_await(&p, "consume kv -e" ON_TARGET, "old");
    pair_run(&p, CLI_OK, "produce kv -k deleted -Z" ON_SOURCE);
    overwrite(&p, LONG_S);
    if (run->seed % 2 == 0) {
        cluster_stage_blackout(&p.target);
    }
    await_stop(&p);
    pair_end(&p);
}

/* Whether the link is reversed early or late, the newest record that both clusters have is older
 * than delete.retention.ms. */
SCENARIO(mirror_is_copied_again_only_if_it_is_reversed_late, SIM_FEW_SEEDS)
{
    const bool is_late = run->seed % 2 == 0;
    struct command_pair p;

    begin(&p, run, settings, COMPACTED);
    pair_run(&p, CLI_OK, "link create dr --source 10.0.9.1:9092" ON_TARGET);
    pair_sleep_ms(&p, LONG_S * UINT64_C(1000));
    pair_run(&p, CLI_OK, "link failover dr --yes" ON_TARGET);
    pair_run(&p, CLI_OK, "produce kv -k deleted -Z" ON_TARGET);
    for (int i = 0; i < (is_late ? LONG_S : SHORT_S); i++) {
        pair_run(&p, CLI_OK, "produce kv -k clock tick" ON_TARGET);
        pair_sleep_ms(&p, 1000);
    }
    pair_run(&p, CLI_OK, VERIFY);
    pair_expect(&p, CLI_OK, "link reverse dr --source 10.0.0.1:9092 --yes" ON_SOURCE,
                is_late ? "are emptied" : "continue");
    pair_run(&p, CLI_OK, "link status dr --wait 60s" ON_SOURCE);
    pair_run(&p, CLI_OK, "link verify dr" ON_SOURCE);
    pair_end(&p);
}

SCENARIO(mirror_goes_on_for_good_without_the_tombstone_check, SIM_FEW_SEEDS)
{
    const bool is_level_4 = run->seed % 3 == 0;
    struct command_pair p;

    begin(&p, run, is_level_4 ? level_4 : settings, COMPACTED);
    pair_run(&p, CLI_OK, "topic alter kv -c delete.retention.ms=100" ON_SOURCE);
    pair_link(&p);
    pair_run(&p, is_level_4 ? CLI_REFUSED : CLI_OK,
             "link alter dr --skip tombstone-check" ON_TARGET);
    for (int i = 0; i < 2 && !is_level_4; i++) {
        pause_link(&p);
        overwrite(&p, SHORT_S);
        resume_link(&p, i == 0);
        pair_run(&p, CLI_OK, CAUGHT_UP);
    }
    pair_end(&p);
}

/* ---- transactions ---- */

/* Writes one record in a new transaction, and returns the request that ends it. The id is also the record's key. */
static struct end_txn_request open_transaction(const struct command_pair *p, struct bytes id,
                                               struct bytes value)
{
    struct find_coordinator_response found;
    struct init_producer_id_request init;
    struct init_producer_id_response producer;
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder builder;
    struct produce_response produced;
    struct buf batch;

    (void)script_call(
        p->source_client, 0, API_FIND_COORDINATOR,
        &(struct find_coordinator_request){.key_type = 1, .coordinator_keys = {&id, 1}}, &found);
    pair_sleep_ms(p, 500);
    init_producer_id_request_init(&init);
    init.transactional_id = id;
    init.transaction_timeout_ms = 600000;
    SCENARIO_CHECK(script_call(p->source_client, 0, API_INIT_PRODUCER_ID, &init, &producer) &&
                       producer.error_code == KAFKA_NONE,
                   "no producer id");
    options.attributes = BATCH_TRANSACTIONAL;
    options.producer_id = producer.producer_id;
    options.producer_epoch = producer.producer_epoch;
    options.base_sequence = 0;
    batch_builder_init(&builder, BATCH_BYTES_MAX);
    buf_init(&batch, BATCH_BYTES_MAX);
    const struct batch_builder_record record = {.timestamp_ms = 1, .key = id, .value = value};

    SCENARIO_CHECK(batch_builder_add(&builder, &record) == OK &&
                       batch_builder_finish(&builder, &options, &batch) == OK,
                   "no batch");
    struct produce_request_partition partition = {.records = buf_view(&batch)};
    struct produce_request_topic topic = {.name = BYTES("kv"), .partition_data = {&partition, 1}};
    const struct produce_request produce = {
        .transactional_id = id, .acks = -1, .timeout_ms = 10000, .topic_data = {&topic, 1}};

    SCENARIO_CHECK(script_call(p->source_client, 0, API_PRODUCE, &produce, &produced) &&
                       produced.responses.at[0].partition_responses.at[0].error_code == KAFKA_NONE,
                   "the record is refused");
    buf_deinit(&batch);
    batch_builder_deinit(&builder);
    return (struct end_txn_request){.transactional_id = id,
                                    .producer_id = producer.producer_id,
                                    .producer_epoch = producer.producer_epoch};
}

static void end_transaction(const struct command_pair *p, struct end_txn_request in, bool commits)
{
    struct end_txn_response out;

    in.committed = commits;
    SCENARIO_CHECK(script_call(p->source_client, 0, API_END_TXN, &in, &out) &&
                       out.error_code == KAFKA_NONE,
                   "the transaction does not end");
    pair_sleep_ms(p, 100);
}

static void check_committed(const struct command_pair *p, const char *value)
{
    const char *read = pair_run(p, CLI_OK, "consume kv -e --isolation read_committed" ON_TARGET);

    SCENARIO_CHECK(strstr(read, "aborted") == NULL && strstr(read, value) != NULL,
                   "a consumer of the mirror reads:\n%s", read);
}

SCENARIO(mirror_replaces_markers_that_compaction_has_removed, SIM_FEW_SEEDS)
{
    enum { LATER_TRANSACTIONS = 12 }; /* a broker keeps each producer's last batches */
    struct command_pair p;

    begin(&p, run, settings, COMPACTED);
    const struct end_txn_request open[] = {open_transaction(&p, BYTES("a"), BYTES("aborted")),
                                           open_transaction(&p, BYTES("b"), BYTES("committed")),
                                           open_transaction(&p, BYTES("c"), BYTES("aborted"))};

    pair_run(&p, CLI_OK,
             "link create dr --source 10.0.9.1:9092 --replicas 3 --skip settings" ON_TARGET);
    pair_run(&p, CLI_OK, CAUGHT_UP);
    pause_link(&p);
    for (size_t i = 0; i < COUNT_OF(open); i++) {
        const size_t k = (i + run->seed) % COUNT_OF(open);

        end_transaction(&p, open[k], k == 1);
    }
    for (int i = 0; i < LATER_TRANSACTIONS; i++) {
        end_transaction(&p, open_transaction(&p, BYTES("a"), BYTES("later")), true);
        end_transaction(&p, open_transaction(&p, BYTES("c"), BYTES("later")), true);
    }
    overwrite(&p, LONG_S);
    resume_link(&p, run->seed % 2 == 0);
    await_stop(&p);
    check_committed(&p, "old");
    accept_loss(&p);
    check_committed(&p, "committed");
    pair_run(&p, CLI_OK, VERIFY);
    pair_end(&p);
}

/* One offset is lost, and it had the marker of the newer of two open transactions. */
SCENARIO(mirror_replaces_a_marker_among_lost_records, SIM_FEW_SEEDS)
{
    struct command_pair p;

    begin(&p, run, settings, "");
    const struct end_txn_request older = open_transaction(&p, BYTES("a"), BYTES("committed"));
    const struct end_txn_request newer = open_transaction(&p, BYTES("b"), BYTES("aborted"));

    pair_link(&p);
    pause_link(&p);
    end_transaction(&p, newer, false);
    overwrite(&p, (int)(run->seed % 2));
    pair_run(&p, CLI_OK, "topic trim kv --to 5 --yes" ON_SOURCE);
    resume_link(&p, false);
    pair_await(&p, "link status dr -o json" ON_TARGET, "records-lost");
    pair_run(&p, CLI_OK, "link resume dr kv --accept-loss" ON_TARGET);
    pair_sleep_ms(&p, 3000);
    end_transaction(&p, older, true);
    overwrite(&p, SHORT_S);
    pair_run(&p, CLI_OK, CAUGHT_UP);
    check_committed(&p, "tick");
    pair_run(&p, CLI_OK, VERIFY);
    pair_end(&p);
}

/* ---- the log start ---- */

/* The source has one segment, which its retention keeps. The mirror has several. */
SCENARIO(mirror_keeps_what_its_source_has_in_spite_of_size_retention, SIM_FEW_SEEDS)
{
    struct command_pair p;

    begin(&p, run, settings, " -c retention.bytes=100");
    pair_run(&p, CLI_OK, "config set log.roll.ms=500" ON_TARGET);
    pair_link(&p);
    overwrite(&p, 2 * SHORT_S);
    pair_expect(&p, CLI_OK, "consume kv -e" ON_TARGET, "old");
    SCENARIO_CHECK(strstr(pair_run(&p, CLI_OK, "link promote dr --dry-run" ON_TARGET), "later") ==
                       NULL,
                   "a warning about a complete mirror");
    pair_run(&p, CLI_OK, "link alter dr --skip settings" ON_TARGET);
    pair_await(&p, VERIFY, "later than its source");
    pair_expect(&p, CLI_OK, "link promote dr --dry-run" ON_TARGET,
                "kv starts later than its source, and");
    pair_expect(&p, CLI_OK, "link promote dr kv" ON_TARGET, "kv starts later than its source, and");
    pair_end(&p);
}

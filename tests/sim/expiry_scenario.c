/* tests/sim/expiry_scenario.c: records are deleted on time, whatever happens to the cluster and its clocks meanwhile.
 *
 * CHECKED  On partition 0, every POLL_US: no replica has deleted a record that is younger than the retention time. Age counts
 *          from the append, which can be seconds before the acknowledgement. Once the faults are over,
 *          no replica keeps a record for more than LATE_US beyond it.
 */
#include "base/expiry_clock.h"
#include "broker/partition/partition.h"
#include "tests/sim/cluster_stage.h"

enum {
    SECOND_US = 1000 * 1000,
    POLL_US = 100 * 1000,
    RETENTION_US = 50 * SECOND_US,
    FAULTS_END_US = 36 * SECOND_US,
    LATE_US = 4 * SECOND_US, /* the span of a segment, and the check interval */
    SETTLED_US = 60 * SECOND_US,
    DAY_MS = 24 * 60 * 60 * 1000,
};

struct watch {
    struct cluster_stage stage;
    uint64_t acked_us[CLUSTER_VALUES_EACH]; /* by offset */
    int32_t acked;
    uint64_t appended_us[CLUSTER_VALUES_EACH]; /* when each record reached its first replica */
    int32_t appended;
};

static uint64_t now_us(const struct watch *w)
{
    return sim_now(w->stage.run->sim);
}

/* Returns NULL if the broker has no replica. */
static const struct plog *log_on(const struct cluster_stage *s, int broker)
{
    struct node *n = s->brokers[broker].node;
    const struct image_topic *t = image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC));
    const struct partition *p =
        t == NULL ? NULL : partition_find(node_core(n, core_of_partition(n, &t->id, 0)), &t->id, 0);

    return p == NULL ? NULL : p->log;
}

/* Returns the log start of the broker's replica, or -1 if the broker has no replica. */
static int64_t start_on(const struct cluster_stage *s, int broker)
{
    return log_on(s, broker) == NULL ? -1 : plog_start(log_on(s, broker));
}

static void poll_once(struct watch *w)
{
    sim_run_for(w->stage.run->sim, POLL_US);
    while (w->acked < node_writer_acked(w->stage.writers[0])) {
        w->acked_us[w->acked++] = now_us(w);
    }
    for (int i = 0; i < w->stage.count; i++) {
        const struct plog *log = log_on(&w->stage, i);
        int64_t start = start_on(&w->stage, i);

        while (log != NULL && w->appended < MIN(plog_end(log), (int64_t)CLUSTER_VALUES_EACH)) {
            w->appended_us[w->appended++] = now_us(w);
        }
        SCENARIO_CHECK(start <= 0 ||
                           (start <= w->acked &&
                            now_us(w) - w->appended_us[start - 1] + SECOND_US > RETENTION_US),
                       "broker %d deleted offset %" PRId64 " early", i, start - 1);
    }
}

static void poll_for(struct watch *w, uint64_t us)
{
    for (uint64_t end_us = now_us(w) + us; now_us(w) < end_us;) {
        poll_once(w);
    }
}

static void check_not_late(const struct watch *w)
{
    for (int i = 0; i < w->stage.count; i++) {
        int64_t start = start_on(&w->stage, i);

        SCENARIO_CHECK(start < 0 || start == w->acked ||
                           now_us(w) - w->acked_us[start] < RETENTION_US + LATE_US,
                       "broker %d keeps offset %" PRId64 " too long", i, start);
    }
}

/* Returns when all values are written and read. */
static void begin(struct watch *w, const char *retention_ms)
{
    struct cluster_stage *s = &w->stage;
    const struct sim_profile calm = sim_profile_calm();
    const char *settings[][2] = {{"log.retention.ms", retention_ms},
                                 {"log.retention.check.interval.ms", "500"},
                                 {"producer.id.expiration.ms", retention_ms},
                                 {"producer.id.expiration.check.interval.ms", "500"}};

    sim_profile_set(s->run->sim, &calm);
    cluster_stage_set(s);
    for (int i = 0; i < s->count; i++) {
        for (size_t k = 0; k < COUNT_OF(settings); k++) {
            SCENARIO_CHECK(config_set(s->brokers[i].config, bytes_of(settings[k][0]),
                                      bytes_of(settings[k][1]), CONFIG_FROM_SET) == OK,
                           "%s", settings[k][0]);
        }
    }
    cluster_stage_blackout(s);
    while (w->acked < CLUSTER_VALUES_EACH) {
        SCENARIO_CHECK(now_us(w) < SETTLED_US, "the writer does not finish");
        poll_once(w);
    }
    cluster_stage_check(s);
}

static void step_clocks(const struct cluster_stage *s, int64_t ms)
{
    for (int i = 0; i < s->count; i++) {
        sim_node_wall_jump(s->brokers[i].machine, ms);
    }
}

static void reassign(struct watch *w)
{
    struct cluster_stage *s = &w->stage;
    int32_t brokers[CLUSTER_BROKERS_MAX],
        first = (int32_t)sim_random_below(s->random, (uint64_t)s->count);
    int32_t count = sim_random_below(s->random, 2) == 0 ? 1 : s->count;

    for (int32_t i = 0; i < count; i++) {
        brokers[i] = (first + i) % s->count;
    }
    cluster_stage_move_first(s, brokers, count);
}

static void one_fault(struct watch *w)
{
    struct cluster_stage *s = &w->stage;
    int64_t step_ms = sim_random_below(s->random, 2) == 0 ? 400LL * DAY_MS : -400LL * DAY_MS;

    step_ms = sim_random_below(s->random, 3) == 0 ? step_ms : 0;
    step_clocks(s, step_ms);
    switch (sim_random_below(s->random, 4)) {
    case 0:
        cluster_stage_blackout(s);
        break;
    case 1:
        cluster_stage_power_cut(s, (int)sim_random_below(s->random, (uint64_t)s->count));
        break;
    default:
        reassign(w);
    }
    poll_for(w, 4ULL * SECOND_US);
    step_clocks(s, -step_ms);
    SCENARIO_CHECK(cluster_stage_wait(s, cluster_stage_is_settled, SETTLED_US),
                   "it does not settle");
}

static size_t producers_on(const struct cluster_stage *s, int broker)
{
    struct node *n = s->brokers[broker].node;
    const struct uuid *id = &image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC))->id;

    return producers_count(
        plog_producers(partition_find(node_core(n, core_of_partition(n, id, 1)), id, 1)->log));
}

SCENARIO(records_expire_on_time_across_elections_moves_and_crashes, SIM_FEW_SEEDS)
{
    struct watch w = {.stage = {.run = run, .count = 3, .pause_us_max = SECOND_US / 2}};

    begin(&w, "50000");
    while (now_us(&w) < FAULTS_END_US) {
        one_fault(&w);
    }
    for (int i = 0; i < w.stage.count; i++) {
        SCENARIO_CHECK(producers_on(&w.stage, i) == 1, "broker %d forgot a producer early", i);
    }
    while (now_us(&w) < w.acked_us[w.acked - 1] + RETENTION_US + 2ULL * LATE_US) {
        poll_once(&w);
        check_not_late(&w);
    }
    for (int i = 0; i < w.stage.count; i++) {
        SCENARIO_CHECK(producers_on(&w.stage, i) == 0, "broker %d keeps an idle producer", i);
    }
    cluster_stage_teardown(&w.stage);
}

/* At first, a broker cannot tell a week of downtime from a clock that is a week ahead. */
SCENARIO(time_switched_off_counts_once_the_clock_has_held, SIM_FEW_SEEDS)
{
    struct watch w = {.stage = {.run = run, .count = 1}};
    struct cluster_stage *s = &w.stage;
    bool corrected = run->seed % 2 == 0;

    begin(&w, "604800000");
    step_clocks(s, 8LL * DAY_MS);
    cluster_stage_blackout(s);
    sim_run_for(run->sim, (uint64_t)EXPIRY_FORWARD_HOLD_MS * US_PER_MS - LATE_US);
    SCENARIO_CHECK(start_on(s, 0) == 0, "records were deleted before the clock had held");
    step_clocks(s, corrected ? -8LL * DAY_MS : 0);
    sim_run_for(run->sim, 2ULL * LATE_US);
    SCENARIO_CHECK(start_on(s, 0) == (corrected ? 0 : CLUSTER_VALUES_EACH),
                   "the log starts at %" PRId64, start_on(s, 0));
    cluster_stage_teardown(s);
}

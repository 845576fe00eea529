/* tests/sim/operator/estate.c: the settings of the clusters and topics. Intervals are short, so that a seed takes little time.
 *
 * All clusters have the same settings and share one bucket.
 */
#include "tests/sim/operator/estate.h"

#include "broker/image/remote_folders.h"
#include "broker/tiering/store_access.h"
#include "tests/sim/operator/shell.h"

#define WINDOW "4000" /* WINDOW_MS as the value of a setting */

const char *const topic_names[TOPIC_COUNT] = {"plain", "tiered", "compacted", "transactional",
                                              "expiring"};

static const char *const topic_settings[TOPIC_COUNT] = {
    [PLAIN] = "",
    [TIERED] = "-c remote.storage.enable=true -c local.retention.ms=1000",
    [COMPACTED] = "-c cleanup.policy=compact -c segment.ms=500 -c delete.retention.ms=" WINDOW,
    [TRANSACTIONAL] = "",
    [EXPIRING] = "-c retention.ms=" WINDOW,
};

/* clang-format off */
static const char *const settings[] = {
    "log.roll.ms",                                            "2000",
    "log.cleaner.backoff.ms",                                 "500",
    "log.cleaner.min.cleanable.ratio",                        "0.01",
    "log.retention.check.interval.ms",                        "500",
    "offsets.topic.num.partitions",                           "1",
    "producer.id.expiration.ms",                              WINDOW,
    "producer.id.expiration.check.interval.ms",               "1000",
    "share.coordinator.state.topic.num.partitions",           "1",
    "transaction.state.log.num.partitions",                   "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000",
    "weir.backup.key",                                        "0123456789abcdef0123456789abcdef",
    "weir.erase.delay.ms",                                    "3000",
    "weir.link.sync.interval.ms",                             "500",
    "weir.remote.url",                                        "file:///simulated",
    "weir.remote.heartbeat.interval.ms",                      "1000",
    "weir.remote.lag.max.ms",                                 "200",
    "weir.remote.request.timeout.ms",                         "1000",
    "weir.remote.snapshot.interval.ms",                       "5000",
    "weir.remote.state.topic.num.partitions",                 "1",
    NULL,
};
/* clang-format on */

struct site *estate_add_site(struct estate *e, int node_count)
{
    SCENARIO_CHECK(e->site_count < SITES_MAX, "too many clusters; use fewer steps");
    struct site *s = site_new(e->run, &(struct site_options){.number = e->site_count++,
                                                             .count = node_count,
                                                             .uses_seeds = e->uses_seeds,
                                                             .settings = settings,
                                                             .bucket = e->bucket,
                                                             .scratch = &e->scratch});

    for (int i = 0; i < node_count; i++) {
        if (e->has_acls) {
            cluster_stage_configure(&s->stage, i, "authorizer.class.name",
                                    "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
            cluster_stage_configure(&s->stage, i, "super.users", "User:ANONYMOUS");
        }
        if (e->is_level_4) {
            cluster_stage_configure(&s->stage, i, "weir.feature.level.max", "4");
        }
    }
    return s;
}

void estate_create_topics(struct estate *e)
{
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        if (e->has_topic[t]) {
            (void)shell_until(e, e->primary,
                              estate_text(e, "topic create %s -p %d -r %d --if-not-exists %s",
                                          topic_names[t], e->partition_count,
                                          e->primary->stage.count, topic_settings[t]));
        }
    }
}

void estate_replicate(struct estate *e)
{
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        if (e->has_topic[t]) {
            (void)shell_until(
                e, e->primary,
                estate_text(e, "topic alter %s -r %d", topic_names[t], e->primary->stage.count));
        }
    }
}

bool estate_has_store_access(void *site)
{
    const struct cluster_stage *s = &((const struct site *)site)->stage;

    for (int i = 0; i < s->count; i++) {
        if (s->brokers[i].node != NULL &&
            store_access(node_core(s->brokers[i].node, 0)) == STORE_GRANTED) {
            return true;
        }
    }
    return false;
}

bool estate_is_tiered(const struct site *s)
{
    const struct uuid id = script_topic_id(s->client, topic_names[TIERED]);

    for (int i = 0; i < s->stage.count; i++) {
        const struct node *n = s->stage.brokers[i].node;

        if (n != NULL && remote_folder_of(node_core(n, 0)->image, id) != NULL) {
            return true;
        }
    }
    return false;
}

int estate_below(struct estate *e, int below)
{
    return (int)sim_random_below(sim_random(e->sim), (uint64_t)below);
}

bool estate_chance(struct estate *e, int percent)
{
    return estate_below(e, 100) < percent;
}

enum topic estate_any_topic(struct estate *e)
{
    const enum topic t = (enum topic)estate_below(e, TOPIC_COUNT);

    if (e->has_topic[t]) {
        return t;
    }
    return e->has_topic[TIERED] ? TIERED : PLAIN;
}

void estate_sleep(struct estate *e, int ms)
{
    sim_run_for(e->sim, (uint64_t)ms * US_PER_MS);
}

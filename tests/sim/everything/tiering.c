/* tests/sim/everything/tiering.c: a tiered topic with a short local retention, and a store that may be faulty or down.
 *
 * CHECKED  The promises of tests/sim/tiered_model.h. The topics of transactions and links may become tiered too, and their own models
 *          must not notice. No restart or election is taken for a copy, or for a second history.
 *          With `tiering_ends`, another topic is deleted, or stops being tiered and is then trimmed. Once such a step is acknowledged,
 *          the bucket cannot restore its records.
 */
#include "tests/sim/everything/replicas.h"
#include "tests/sim/ledger.h"
#include "tests/sim/script_log_dirs.h"
#include "tests/sim/tiered_model.h"

#define ENDING_TOPIC "archive-that-ends"

enum {
    LEVEL_TRIES = 20,
    SPREAD_PERCENT = 30,
    END_PERCENT = 10,
    OUTAGE_PERCENT = 5,
    RECOVERY_PERCENT = 20,
    PENDING_SECONDS = 150
};

struct tiering_part {
    struct tiered_model model;
    int64_t local_ms, lag_ms;
    bool is_active; /* the feature level allowed the topic */
    bool spreads;
    bool has_faults, has_outages, is_down;
    bool has_ending_topic;
    struct remote_folder_record ending_folder;
};

static void draw(struct world *w, void *state)
{
    static const char *const settings[] = {TIERED_SETTINGS};
    struct tiering_part *t = state;

    for (size_t i = 0; i < COUNT_OF(settings); i += 2) {
        world_setting(w, settings[i], settings[i + 1]);
    }
    world_pick_setting(w, "weir.remote.object.bytes", 1024, 8192, 1 << 20);
    t->local_ms = world_pick(w, "archive_local_ms", 1, 2000);
    t->lag_ms = world_pick(w, "archive_lag_ms", 0, 1000, 600000);
    t->spreads = world_option(w, "others_tiered", 60);
    t->has_faults = world_option(w, "faulty_store", 60);
    t->has_outages = world_option(w, "store_outages", 40);
    t->has_ending_topic = world_option(w, "tiering_ends", 50);
    world_pick_setting(w, "weir.remote.heartbeat.interval.ms", 0, 3000);
    t->model = (struct tiered_model){
        .stage = &w->cluster, .bucket = bucket_new(w->sim), .partition_count = 1};
    w->cluster.bucket = t->model.bucket;
}

static void set_up(struct world *w, void *state)
{
    struct tiering_part *t = state;

    for (int i = 0; i < LEVEL_TRIES && !t->is_active; i++) {
        sim_run_for(w->sim, 100 * MS_US);
        t->is_active = image_allows(replicas_image(w), FEATURE_LEVEL_3);
    }
    t->model.client = w->admin;
    if (!t->is_active) {
        t->model.partition_count = 0;
        return;
    }
    script_create(w->admin,
                  &(struct script_topic){TIERED_TOPIC,
                                         1,
                                         {SCRIPT_SPREAD},
                                         w->replicas,
                                         {"remote.storage.enable", "true", "retention.ms", "-1",
                                          "local.retention.ms", world_number(w, t->local_ms),
                                          "weir.remote.lag.max.ms", world_number(w, t->lag_ms)}});
    if (t->has_ending_topic && image_allows(replicas_image(w), FEATURE_LEVEL_8)) {
        script_create(w->admin, &(struct script_topic){ENDING_TOPIC,
                                                       1,
                                                       {SCRIPT_SPREAD},
                                                       w->replicas,
                                                       {"remote.storage.enable", "true",
                                                        "remote.log.delete.on.disable", "true",
                                                        "weir.remote.lag.max.ms", "0"}});
        t->ending_folder = tiered_copy_folder(&t->model, ENDING_TOPIC);
    }
}

/* Returns true if a step was acknowledged that a restore must not undo. */
static bool take_ending_step(struct world *w, struct tiering_part *t)
{
    static const char *const disable[] = {"remote.storage.enable", "false", NULL};
    const struct batch_builder_record record = {.value = BYTES("ends")};
    const struct script_ack ack = script_try_produce(w->admin, ENDING_TOPIC, 0, &record, 1);
    const int leader = script_serving(w->admin, ENDING_TOPIC, 0);
    const struct partition *p =
        leader < 0 ? NULL : script_replica(w->admin, leader, ENDING_TOPIC, 0);

    if (ack.error == KAFKA_NONE && p != NULL && !p->settings.remote.enabled &&
        world_chance(w, 50)) {
        return script_try_trim(w->admin, leader, ENDING_TOPIC, ack.offset + 1) == KAFKA_NONE;
    }
    if (!world_chance(w, t->is_down ? 4 * END_PERCENT : END_PERCENT)) {
        return false;
    }
    return (world_chance(w, 25) ? tiered_delete(&t->model, ENDING_TOPIC)
                                : tiered_alter(&t->model, ENDING_TOPIC, disable)) == KAFKA_NONE;
}

static void spread(struct world *w, struct tiering_part *t)
{
    static const char *const topics[] = {LEDGER_TOPIC, "mirrored"};
    static const char *const settings[] = {"remote.storage.enable", "true", "local.retention.ms",
                                           "1", NULL};

    if (t->is_active && t->spreads && world_chance(w, SPREAD_PERCENT)) {
        /* The topic may not exist. */
        (void)tiered_alter(&t->model, topics[world_below(w, COUNT_OF(topics))], settings);
    }
}

static void act(struct world *w, void *state)
{
    struct tiering_part *t = state;
    struct bucket_faults faults = t->has_faults ? tiered_faults() : BUCKET_CALM;

    t->is_down = t->has_outages && (t->is_down ? !world_chance(w, RECOVERY_PERCENT)
                                               : world_chance(w, OUTAGE_PERCENT));
    faults.is_down = t->is_down;
    bucket_faults_set(t->model.bucket, faults);
    tiered_act(&t->model);
    spread(w, t);
    if (t->ending_folder.generation != 0 && take_ending_step(w, t)) {
        SCENARIO_CHECK(!tiered_is_restorable(&t->model, &t->ending_folder),
                       "a restore would bring deleted records back");
    }
}

static void calm(struct world *w, void *state)
{
    (void)w;
    bucket_faults_set(((struct tiering_part *)state)->model.bucket, BUCKET_CALM);
}

static const char *pending(struct world *w, void *state)
{
    struct tiered_model *m = &((struct tiering_part *)state)->model;

    (void)w;
    tiered_check_bucket(m);
    return tiered_pending(m);
}

static uint32_t pending_seconds(const void *state)
{
    (void)state;
    return PENDING_SECONDS; /* allows for weir.erase.delay.ms and the sweeps */
}

static void verify(struct world *w, void *state)
{
    struct tiering_part *t = state;

    (void)w;
    if (t->is_active) {
        tiered_check_records(&t->model, 0);
    }
}

const struct part tiering_part = {.state_bytes = sizeof(struct tiering_part),
                                  .draw = draw,
                                  .set_up = set_up,
                                  .act = act,
                                  .calm = calm,
                                  .pending = pending,
                                  .pending_seconds = pending_seconds,
                                  .verify = verify};

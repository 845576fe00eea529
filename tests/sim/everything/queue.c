/* tests/sim/everything/queue.c: a work queue with any combination of its options. queue_ledger.h says what is checked.
 *
 * With logins, a user without special rights owns the group. Denials come and go: they pause workers or dead letters, and must
 * lose nothing.
 */
#include "schema/delete_records.h"
#include "tests/sim/draws.h"
#include "tests/sim/everything/acls.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/queue_stage.h"

enum {
    DENIAL_PERCENT = 10,
    TRIM_PERCENT = 6,
    KEPT_MAX = 40,
    REST_PPM = 150 * 1000,
    HISTORY_AGE_US = 2 * SECOND_US, /* after a shorter log.roll.ms, jobs begin a new segment */
    DRAIN_SECONDS = 300
};

static const struct acl denials[] = {
    {"owner", ACL_DENY, ACL_READ, ACL_TOPIC, QUEUE_TOPIC},
    {"owner", ACL_DENY, ACL_WRITE, ACL_TOPIC, QUEUE_DEAD_TOPIC},
    {WORLD_APP, ACL_DENY, ACL_READ, ACL_TOPIC, QUEUE_TOPIC},
};

static uint32_t draw_features(struct world *w)
{
    static const struct {
        const char *name;
        uint32_t percent, bit;
    } options[] = {
        {"key_order", 50, QUEUE_KEY_ORDER},
        {"filter", 30, QUEUE_FILTER},
        {"delays", 50, QUEUE_DELAYS},
        {"priorities", 40, QUEUE_PRIORITIES},
        {"expiry", 30, QUEUE_EXPIRY},
        {"dedup_ids", 40, QUEUE_IDS},
        {"job_transactions", 30, QUEUE_TRANSACTIONS},
        {"read_committed", 50, QUEUE_READ_COMMITTED},
        {"no_dead_letters", 15, QUEUE_DROPS},
    };
    uint32_t features = 0;

    for (size_t i = 0; i < COUNT_OF(options); i++) {
        features |= world_option(w, options[i].name, options[i].percent) ? options[i].bit : 0;
    }
    if ((features & QUEUE_IDS) != 0 && (features & QUEUE_TRANSACTIONS) != 0 &&
        world_option(w, "transaction_ids", 75)) {
        features |= QUEUE_TRANSACTION_IDS;
    }
    /* Only the index files have the ids of deleted records, and that fault removes them from all replicas. */
    const bool may_trim = (features & QUEUE_IDS) == 0 || !world_has(w, "derived_files");

    return may_trim && world_option(w, "trims", 25) ? features | QUEUE_TRIMS : features;
}

static void draw(struct world *w, void *state)
{
    static const char *const settings[] = {QUEUE_BROKER_SETTINGS};
    struct queue_stage *q = state;

    for (size_t i = 0; i < COUNT_OF(settings); i += 2) {
        world_setting(w, settings[i], settings[i + 1]);
    }
    world_pick_setting(w, "share.coordinator.state.topic.segment.bytes", 2000, 16777216);
    q->ledger.features = draw_features(w);
    q->ledger.job_count = (int32_t)world_pick(w, "jobs", 50, 100, QUEUE_JOBS_MAX);
    q->ledger.producer_count = QUEUE_PRODUCERS_MAX;
    q->ledger.backoff_ms =
        world_option(w, "backoff", 50) ? (int32_t)world_pick(w, "backoff_ms", 1, 300, 2000) : 0;
    q->ledger.ttl_ms =
        world_option(w, "ttl", 25) ? (int32_t)world_pick(w, "ttl_ms", 500, 4000, 15000) : 0;
    q->ledger.may_be_denied = world_has(w, "logins") && world_option(w, "queue_denials", 50);
    q->ledger.may_be_turned_off = world_has(w, "switches");
    q->is_queue_topic =
        (q->ledger.features & QUEUE_HEADERS) != 0 || world_option(w, "queue_topic", 50);
    q->depth_max =
        world_option(w, "depth_limit", 25) ? (int32_t)world_pick(w, "depth_max", 1, 10, 40) : 0;
    q->ledger.overflow_depth =
        q->is_queue_topic && q->depth_max > 0 && world_option(w, "overflow", 50) ? q->depth_max : 0;
    q->limits_bytes = q->ledger.overflow_depth > 0 && world_option(w, "overflow_bytes", 50);
    /* As for trims, the ids of deleted records need their index files. */
    q->deletes_finished =
        q->is_queue_topic &&
        ((q->ledger.features & QUEUE_IDS) == 0 || !world_has(w, "derived_files")) &&
        world_option(w, "deletes_finished", 35);
    q->history =
        world_option(w, "long_log", 35) ? (int32_t)world_pick(w, "history", 4090, 9000) : 0;
    q->pause_us_max = (uint32_t)world_pick(w, "job_pause_ms", 100, 1000, 2000) * MS_US;
    q->is_fair = world_option(w, "fair_jobs", 50);
    q->idle_ppm = REST_PPM;
}

static void set_up(struct world *w, void *state)
{
    struct queue_stage *q = state;

    q->cluster = &w->cluster;
    q->admin = w->admin;
    q->owner = world_client(w, "10.0.5.2", "owner");
    q->replicas = w->replicas;
    if (world_has(w, "logins")) {
        acl_set(w, &(struct acl){"owner", ACL_ALLOW, ACL_ALL, ACL_GROUP, QUEUE_GROUP}, true);
        acl_set(w, &(struct acl){"owner", ACL_ALLOW, ACL_READ, ACL_TOPIC, QUEUE_TOPIC}, true);
        acl_set(w, &(struct acl){"owner", ACL_ALLOW, ACL_WRITE, ACL_TOPIC, QUEUE_DEAD_TOPIC}, true);
    }
    if (!image_allows(replicas_image(w), FEATURE_LEVEL_7)) {
        q->deletes_finished = q->limits_bytes = false;
        q->ledger.overflow_depth = 0;
    }
    if (!image_allows(replicas_image(w), FEATURE_LEVEL_8)) {
        q->ledger.features &= ~(uint32_t)QUEUE_TRANSACTION_IDS;
    }
    if ((q->ledger.features & QUEUE_TRANSACTION_IDS) != 0) {
        draw_note(w->run, "transaction_ids_used");
    }
    queue_stage_set(q);
    script_client_free(q->owner);
    q->owner = NULL;
    if (q->history > 0 && world_option(w, "old_history", 50)) {
        sim_run_for(w->sim, HISTORY_AGE_US);
    }
}

static void start(struct world *w, void *state)
{
    queue_stage_start(state, world_user(w, WORLD_APP));
}

static void trim(struct world *w, struct queue_ledger *l, int32_t partition)
{
    const struct partition *leader = replicas_leader(w, QUEUE_TOPIC, partition);
    const int64_t offset =
        leader == NULL ? 0 : partition_high_watermark(leader) - (int64_t)world_below(w, KEPT_MAX);
    struct delete_records_request rq;
    struct delete_records_response rs;

    if (offset <= 0) {
        return;
    }
    sim_note(w->sim, "trim partition %d of the queue to %" PRId64, partition, offset);
    l->trimmed[partition] = MAX(l->trimmed[partition], offset);
    delete_records_request_init(&rq);
    rq.timeout_ms = SCRIPT_TRY_US / MS_US;
    rq.topics = delete_records_request_topics_new(&w->scratch, 1);
    rq.topics.at[0].name = BYTES(QUEUE_TOPIC);
    rq.topics.at[0].partitions = delete_records_request_partitions_new(&w->scratch, 1);
    rq.topics.at[0].partitions.at[0].partition_index = partition;
    rq.topics.at[0].partitions.at[0].offset = offset;
    (void)script_try(w->admin, script_serving(w->admin, QUEUE_TOPIC, partition), API_DELETE_RECORDS,
                     &rq, &rs);
}

static void act(struct world *w, void *state)
{
    struct queue_stage *q = state;

    if ((q->ledger.features & QUEUE_TRIMS) != 0 && world_chance(w, TRIM_PERCENT)) {
        trim(w, &q->ledger, (int32_t)world_below(w, QUEUE_PARTITIONS));
    }
    if (q->ledger.may_be_denied && world_chance(w, DENIAL_PERCENT)) {
        const struct acl *denial = &denials[world_below(w, COUNT_OF(denials))];

        (void)acl_try_set(w, denial, world_chance(w, 40));
    }
}

static void watch(struct world *w, void *state)
{
    (void)w;
    queue_stage_watch(state);
}

static void quiet(struct world *w, void *state)
{
    struct queue_stage *q = state;

    for (size_t i = 0; q->ledger.may_be_denied && i < COUNT_OF(denials); i++) {
        acl_set(w, &denials[i], false);
    }
    q->ledger.is_ending = true;
}

static const char *pending(struct world *w, void *state)
{
    struct queue_stage *q = state;

    for (size_t i = 0; q->ledger.may_be_denied && i < COUNT_OF(denials); i++) {
        const char *late = acl_pending(w, &denials[i], false);

        if (late != NULL) {
            return late;
        }
    }
    return queue_stage_pending(q);
}

/* With room for one job, no two batches overlap, and their delays and back-offs alone can add up to five minutes. */
static uint32_t drain_seconds(const void *state)
{
    return ((const struct queue_stage *)state)->depth_max == 1 ? 2 * DRAIN_SECONDS : DRAIN_SECONDS;
}

static void verify(struct world *w, void *state)
{
    (void)w;
    queue_stage_check(state);
}

static void release(struct world *w, void *state)
{
    (void)w;
    queue_stage_end(state);
}

const struct part queue_part = {.state_bytes = sizeof(struct queue_stage),
                                .draw = draw,
                                .set_up = set_up,
                                .start = start,
                                .act = act,
                                .watch = watch,
                                .quiet = quiet,
                                .pending = pending,
                                .pending_seconds = drain_seconds,
                                .verify = verify,
                                .free = release};

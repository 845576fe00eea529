/* tests/sim/everything/snapshots.c: all volumes are snapshotted, during the faults or after them. In the end the snapshots start on other
 * machines, and an operator trims and deletes the tiered topic there. They get a copy of the bucket, so they see the original as stopped.
 *
 * CHECKED  The snapshots change nothing in the bucket. Those that were taken after the faults report that they are a copy.
 *          With `snapshots_reclaim`, last snapshots share the original's bucket and reclaim it by force. The original then trims or deletes
 *          the tiered topic, and the copy must still have its records.
 */
#include "broker/tiering/store_access.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/everything/terminal.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/site.h"
#include "tests/sim/tiered_model.h"

#define HEARTBEAT_KEY "weir.remote.heartbeat.interval.ms"
#define HEARTBEAT_MS  "3000"
#define SECOND_DIR    SITE_DATA "/second" /* see log_dirs.c */

enum {
    SITE_NUMBER = 7,
    TAKE_PERCENT = 10,
    RECLAIM_TRIES = 60,
    PAUSE_US_MAX = 60 * SECOND_US,
    MISUSE_US = 15 * SECOND_US, /* longer than any watch of a stopped heartbeat */
};

struct snapshots {
    bool is_taken_in_faults, is_checked, reclaims;
    struct site *site;     /* NULL before the snapshots are taken, and after the check */
    struct bucket *bucket; /* likewise */
};

static void draw(struct world *w, void *state)
{
    struct snapshots *s = state;

    s->is_taken_in_faults = world_option(w, "snapshots_in_faults", 50);
    s->reclaims = world_option(w, "snapshots_reclaim", 60);
    world_setting(w, HEARTBEAT_KEY, HEARTBEAT_MS);
}

static void starting(struct world *w, void *state, int broker)
{
    (void)state;
    if (w->cluster.brokers[broker].starts == 0) {
        sim_disk_attach(world_disk(w, broker));
    }
}

static void copy_volume(struct world *w, struct site *site, int broker)
{
    const char *dir = world_text(w, "/data%d", w->cluster.brokers[broker].disks);
    const struct sim_disk *from = world_disk(w, broker);
    struct sim_disk *to = site_disk(site, broker);

    if (!sim_disk_exists(from, dir)) {
        return;
    }
    sim_disk_copy(from, dir, to, SITE_DATA);
    sim_disk_keep_times(from, to);
    sim_disk_put(to, "/proc/sys/kernel/random/boot_id", BYTES("spare\n"));
    if (sim_disk_exists(to, SECOND_DIR)) {
        cluster_stage_configure(&site->stage, broker, "log.dirs", SECOND_DIR "," SITE_DATA);
    }
}

static struct site *new_copy(struct world *w, int number, struct bucket *bucket)
{
    static const char *const settings[] = {TIERED_SETTINGS, HEARTBEAT_KEY, HEARTBEAT_MS, NULL};
    struct site *site = site_new(w->run, &(struct site_options){.number = number,
                                                                .count = w->cluster.count,
                                                                .settings = settings,
                                                                .bucket = bucket,
                                                                .scratch = &w->scratch});

    for (int i = 0; i < w->cluster.count; i++) {
        copy_volume(w, site, i);
    }
    return site;
}

static void take(struct world *w, struct snapshots *s)
{
    s->bucket = bucket_new(w->sim);
    s->site = new_copy(w, SITE_NUMBER, s->bucket);
}

static void act(struct world *w, void *state)
{
    struct snapshots *s = state;

    if (s->is_taken_in_faults && s->site == NULL && world_chance(w, TAKE_PERCENT)) {
        take(w, s);
    }
}

static void release(struct world *w, void *state)
{
    struct snapshots *s = state;

    (void)w;
    if (s->site != NULL) {
        site_free(s->site);
        bucket_free(s->bucket);
        s->site = NULL;
    }
}

/* The snapshots know the addresses of the original and of its links' sources. */
static void isolate(struct world *w, const struct site *site)
{
    const struct bytes network = bytes_of(world_text(w, "10.1.%d.", site->options.number));

    for (uint32_t i = 0; i < sim_node_count(w->sim); i++) {
        struct sim_node *other = sim_node_at(w->sim, i);
        const bool is_member = bytes_starts_with(bytes_of(sim_node_host(other)), network);

        for (int k = 0; !is_member && k < site->stage.count; k++) {
            sim_net_cut_both(other, site->stage.brokers[k].machine);
        }
    }
}

static bool reports_copy(void *context)
{
    const struct site *site = context;

    for (int i = 0; i < site->stage.count; i++) {
        struct node *n = site->stage.brokers[i].node;

        if (n != NULL && store_is_of_original(node_core(n, 0))) {
            return true;
        }
    }
    return false;
}

static void verify(struct world *w, void *state)
{
    const struct bucket *live = w->cluster.bucket;
    struct snapshots *s = state;
    const bool is_final = s->site == NULL;

    if (s->is_checked || bucket_object_count(live) == 0) {
        return;
    }
    s->is_checked = true;
    if (is_final) {
        take(w, s);
    }
    for (uint32_t i = 0; i < bucket_object_count(live); i++) {
        bucket_write(s->bucket, bucket_key_at(live, i), bucket_read(live, bucket_key_at(live, i)));
    }
    isolate(w, s->site);
    site_power_on(s->site, SITE_ALL);
    const bool is_paused = sim_run_until(w->sim, reports_copy, s->site, PAUSE_US_MAX);
    const struct command how = {.machine = sim_node_add(w->sim, "10.0.6.3"), .arena = &w->scratch};

    SCENARIO_CHECK(is_paused || !is_final, "the snapshots do not report that they are a copy: %s",
                   s->site->refusal);
    (void)command_run(&how, "topic trim " TIERED_TOPIC " --to end --yes -b %s", s->site->addresses);
    (void)command_run(&how, "topic delete " TIERED_TOPIC " --yes -b %s", s->site->addresses);
    sim_run_for(w->sim, MISUSE_US);
    const struct bucket_counts counts = bucket_counts(s->bucket);

    SCENARIO_CHECK(counts.requests[OBJECT_PUT] + counts.requests[OBJECT_DELETE] == 0,
                   "the snapshots have changed the bucket");
    release(w, s);
}

static bool has_access(void *context)
{
    const struct site *site = context;

    for (int i = 0; i < site->stage.count; i++) {
        struct node *n = site->stage.brokers[i].node;

        if (n != NULL && object_store_exists(n) && store_access(node_core(n, 0)) == STORE_GRANTED) {
            return true;
        }
    }
    return false;
}

static void add_to_hash(void *context, const struct script_record *r)
{
    *(uint64_t *)context = bytes_hash(r->value, *(uint64_t *)context + (uint64_t)r->offset);
}

static uint64_t hash_records(struct script_client *client)
{
    uint64_t hash = 0;
    struct script_reader reader = {.topic = TIERED_TOPIC, .take = add_to_hash, .context = &hash};

    script_read_all(client, &reader);
    return hash;
}

static void finish(struct world *w, void *state)
{
    if (!((struct snapshots *)state)->reclaims || bucket_object_count(w->cluster.bucket) == 0 ||
        !image_allows(replicas_image(w), FEATURE_LEVEL_5)) {
        return;
    }
    const uint64_t hash = hash_records(w->admin);
    struct site *copy = new_copy(w, SITE_NUMBER + 1, w->cluster.bucket);
    const struct command original = terminal_add(w, "10.0.6.4");
    struct command_result r;

    isolate(w, copy);
    const struct command how = {.machine = sim_node_add(w->sim, "10.0.6.5"), .arena = &w->scratch};

    site_power_on(copy, SITE_ALL);
    sim_run_for(w->sim, world_below(w, MISUSE_US));
    for (int i = 0;
         (r = command_run(&how, "remote reclaim --all --force -b %s", copy->addresses)).status != 0;
         i++) {
        SCENARIO_CHECK(i < RECLAIM_TRIES, "the copy cannot reclaim the store: %s", r.err);
        sim_run_for(w->sim, SECOND_US);
    }
    (void)terminal_run(w, original,
                       world_chance(w, 50) ? "topic trim " TIERED_TOPIC " --to end --yes"
                                           : "topic delete " TIERED_TOPIC " --yes",
                       0);
    sim_run_for(w->sim, MISUSE_US);
    site_power_off(copy, SITE_ALL); /* after a restart, the log start comes from the store */
    site_power_on(copy, SITE_ALL);
    SCENARIO_CHECK(sim_run_until(w->sim, has_access, copy, PAUSE_US_MAX),
                   "the copy has no access to the store");
    sim_run_for(w->sim, MISUSE_US);
    SCENARIO_CHECK(hash_records(copy->client) == hash, "the copy has lost records");
    site_free(copy);
}

const struct part snapshots_part = {.state_bytes = sizeof(struct snapshots),
                                    .draw = draw,
                                    .starting = starting,
                                    .act = act,
                                    .verify = verify,
                                    .finish = finish,
                                    .free = release};

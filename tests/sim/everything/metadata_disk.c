/* tests/sim/everything/metadata_disk.c: a broker gets an empty metadata disk, and keeps its second log directory.
 *
 * Two producers of transaction version 1 have aborted before. Each has a transaction open on a sole replica in that directory, and on
 * a replicated partition. One commits and one aborts, at any time after the disk is lost. The other faults go on, except for those
 * that destroy data: they wait until the broker has recovered and the sole replica's partition has been given more replicas.
 *
 * CHECKED  In both partitions, a read_committed consumer gets the committed record once, and no aborted record.
 */
#include "broker/core/directories.h"
#include "broker/image/features.h"
#include "tests/sim/draws.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/script_log_dirs.h"
#include "tests/sim/script_transactions.h"
#include "tests/sim/sim_disk_copy.h"

#define REPLICATED_TOPIC "beside-sole"
#define COMMITTED        BYTES("committed")
#define ABORTED          BYTES("aborted")

enum { COMMITTER, ABORTER, PRODUCERS };
enum {
    REPLACE_PERCENT = 40,
    END_PERCENT = 20,
    DOWN_US_MAX = 3 * SECOND_US,
    RETRY_US = 200 * MS_US,
    FINISH_US_MAX = 120 * SECOND_US,
    PATHS_BYTES_MAX = 64 << 20,
};

struct metadata_disk {
    enum { OFF, AWAITING_LOSS, RECOVERING, REPLICATING, DONE } phase;
    int broker;
    struct script_client *client;
    struct script_producer producers[PRODUCERS];
    bool has_ended[PRODUCERS];
};

/* ---- the transactions ---- */

static void write_to_both(struct metadata_disk *d, struct script_producer *as, struct bytes value)
{
    struct script_producer replicated = *as;

    replicated.topic = REPLICATED_TOPIC;
    script_add_and_write(d->client, &replicated, value);
    script_add_and_write(d->client, as, value);
}

static void open_transaction(struct metadata_disk *d, int producer)
{
    struct script_producer *as = &d->producers[producer];

    as->transactional_id = bytes_of(producer == COMMITTER ? "sole-committer" : "sole-aborter");
    as->topic = SOLE_TOPIC;
    script_init_producer(d->client, as);
    write_to_both(d, as, ABORTED);
    script_end_transaction(d->client, as, false);
    write_to_both(d, as, producer == COMMITTER ? COMMITTED : ABORTED);
}

static void try_end_transaction(struct world *w, struct metadata_disk *d, int producer)
{
    struct script_producer *as = &d->producers[producer];

    if (!d->has_ended[producer] && world_chance(w, END_PERCENT)) {
        const int coordinator =
            script_try_transaction_coordinator(d->client, world_any_broker(w), as);

        d->has_ended[producer] =
            script_try_end_transaction(d->client, coordinator, as, producer == COMMITTER);
    }
}

static void count_committed(void *count, const struct script_record *r)
{
    SCENARIO_CHECK(bytes_equal(r->value, COMMITTED),
                   "the aborted record at offset %" PRId64 " is visible", r->offset);
    ++*(int *)count;
}

static void check_topic(struct metadata_disk *d, const char *topic)
{
    int count = 0;
    struct script_reader r = {.topic = topic, .take = count_committed, .context = &count};

    script_read_committed(d->client, &r);
    SCENARIO_CHECK(count == 1, "topic %s shows the committed record %d times", topic, count);
}

/* ---- the disk ---- */

static const char *path_of(struct world *w, int broker, const char *name)
{
    return world_text(w, "/data%d/%s", w->cluster.brokers[broker].disks, name);
}

/* The second directory is inside the metadata directory, like a mount point. */
static void empty_metadata_directory(struct world *w, int broker)
{
    const struct bytes home = bytes_of(path_of(w, broker, ""));
    const struct bytes second = bytes_of(path_of(w, broker, "second/"));
    struct buf paths;

    buf_init(&paths, PATHS_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(world_disk(w, broker), &paths) == OK, "too many files");
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;

        if (bytes_starts_with(bytes_of(path), home) && !bytes_starts_with(bytes_of(path), second)) {
            const int len = (int)(home.len + strcspn(path + home.len, "/"));

            sim_disk_remove(world_disk(w, broker), world_text(w, "%.*s", len, path));
        }
    }
    buf_deinit(&paths);
    /* This directory may hold only empty folders, which the list of files does not show. */
    sim_disk_remove(world_disk(w, broker), path_of(w, broker, "topics"));
}

/* False also while a move between the directories is under way. */
static bool is_only_in_second(struct world *w, int broker)
{
    const struct partition *p = script_replica(w->admin, broker, SOLE_TOPIC, 0);

    return p != NULL && directory_of_log(p->core, p->log) > DIRECTORY_HOME &&
           sim_disk_count_files(world_disk(w, broker),
                                path_of(w, broker, "topics/" SOLE_TOPIC "/")) == 0;
}

static void move_to_second(struct world *w, int broker)
{
    (void)script_try_move(w->admin, broker,
                          &(struct script_topic){.name = SOLE_TOPIC, .partitions = 1},
                          path_of(w, broker, "second"));
}

/* log_dirs.c creates the file `new-disk` at the next startup. */
static void try_replace(struct world *w, struct metadata_disk *d)
{
    struct sim_node *machine = w->cluster.brokers[d->broker].machine;

    if (!is_only_in_second(w, d->broker)) {
        move_to_second(w, d->broker);
        return;
    }
    if (w->has_damage || !world_chance(w, REPLACE_PERCENT) ||
        !replicas_are_redundant_except_sole(w)) {
        return;
    }
    sim_note(w->sim, "broker %d gets an empty metadata disk", d->broker);
    d->phase = RECOVERING;
    w->has_damage = true;
    sim_node_power_off(machine);
    if (w->nemesis != NULL) {
        draw_note(w->run, "metadata_disk_lost_in_faults");
        nemesis_restart(w->nemesis, (uint32_t)d->broker, DOWN_US_MAX);
        empty_metadata_directory(w, d->broker);
        return;
    }
    cluster_stage_down(&w->cluster, d->broker);
    empty_metadata_directory(w, d->broker);
    (void)sim_node_restart(machine);
    (void)cluster_stage_up(&w->cluster, d->broker);
}

static void follow_recovery(struct world *w, struct metadata_disk *d)
{
    const struct node *n = w->cluster.brokers[d->broker].node;

    /* The node stops once it has registered. The real program then restarts it, to open the second directory. */
    if (n != NULL && n->rejoins) {
        world_restart(w, d->broker, MS_US);
    }
    try_end_transaction(w, d, COMMITTER);
    try_end_transaction(w, d, ABORTER);
    if (d->has_ended[COMMITTER] && d->has_ended[ABORTER] && replicas_are_redundant_except_sole(w)) {
        d->phase = REPLICATING;
        w->has_damage = false;
    }
}

/* ---- the part ---- */

static void set_up(struct world *w, void *state)
{
    struct metadata_disk *d = state;

    if (!image_allows(replicas_image(w), FEATURE_LEVEL_8)) {
        return;
    }
    d->phase = AWAITING_LOSS;
    d->broker = world_any_broker(w);
    if (directory_count(w->cluster.brokers[d->broker].node) == 1) { /* log_dir_added */
        world_restart(w, d->broker, 0);
        replicas_await_ready(w);
    }
    script_create(w->admin, &(struct script_topic){
                                SOLE_TOPIC, 1, {d->broker}, 1, {"min.insync.replicas", "1"}});
    script_create(w->admin, &(struct script_topic){
                                REPLICATED_TOPIC, 1, {SCRIPT_SPREAD}, w->replicas, {NULL}});
    move_to_second(w, d->broker);
    d->client = world_client(w, "10.0.5.31", WORLD_APP);
    script_client_use_old_transactions(d->client);
    open_transaction(d, COMMITTER);
    open_transaction(d, ABORTER);
}

static void act(struct world *w, void *state)
{
    struct metadata_disk *d = state;

    if (d->phase == AWAITING_LOSS) {
        try_replace(w, d);
    } else if (d->phase == RECOVERING) {
        follow_recovery(w, d);
    } else if (d->phase == REPLICATING && replicas_try_replicate_sole(w, d->broker)) {
        d->phase = DONE;
    }
}

/* Takes the remaining steps while the clients of the other parts still run. */
static void calm(struct world *w, void *state)
{
    struct metadata_disk *d = state;
    const uint64_t end_us = sim_now(w->sim) + FINISH_US_MAX;

    while (d->phase != OFF && d->phase != DONE) {
        SCENARIO_CHECK(sim_now(w->sim) < end_us,
                       "replacing the metadata disk of broker %d is stuck in phase %d", d->broker,
                       (int)d->phase);
        act(w, d);
        sim_run_for(w->sim, RETRY_US);
    }
}

static void verify(struct world *w, void *state)
{
    struct metadata_disk *d = state;

    (void)w;
    if (d->phase != OFF) {
        check_topic(d, REPLICATED_TOPIC);
        check_topic(d, SOLE_TOPIC);
    }
}

static void release(struct world *w, void *state)
{
    struct metadata_disk *d = state;

    (void)w;
    if (d->phase != OFF) {
        script_client_free(d->client);
    }
}

const struct part metadata_disk_part = {.state_bytes = sizeof(struct metadata_disk),
                                        .set_up = set_up,
                                        .act = act,
                                        .calm = calm,
                                        .verify = verify,
                                        .free = release};

/* tests/sim/everything/log_dirs.c: brokers get a second log directory, at their first or second startup.
 *
 * It is on the broker's only disk, so that all faults reach it. log_dirs_scenario.c has the disks that fail alone.
 *
 * CHECKED  No crash, outage or full disk takes a directory offline or makes a replica look lost. With `log_dir_fails`, one
 *          directory fails its probes until the faults end; health reports it, and no feature loses anything.
 *          With `log_dir_hangs`, one stalls for a few seconds.
 *          With `log_dir_moves`, replicas of all topics move between the two. Every move ends, and no feature notices.
 *          One topic is also trimmed during slow and cancelled moves. The leader's folders of those moves then have no trimmed records.
 *          After each clean shutdown, a copy replaces the second directory, and must match its inventory.
 */
#include "broker/core/directories.h"
#include "broker/image/leaders.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/script_log_dirs.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"

#define TRIMMED_TOPIC "trimmed-in-motion"

enum { FAIL_PERCENT = 15, GRACE_US = 2 * SECOND_US, HANG_US = 3 * SECOND_US };
enum { MOVED_TOPICS_MAX = 16, MOVED_PARTITIONS_MAX = 4 };
enum { TRIM_PERCENT = 30, SLOW_STEP_US = 300 * MS_US, SLOW_STEPS_MAX = 5 };

struct log_dirs {
    bool is_added_later, may_fail, may_hang, has_moves;
    int slow_steps; /* a disk takes few planned faults */
    int failed;     /* broker; -1: none */
};

static void draw(struct world *w, void *state)
{
    struct log_dirs *d = state;

    d->is_added_later = world_option(w, "log_dir_added", 30);
    d->may_fail = world_option(w, "log_dir_fails", 60);
    d->may_hang = world_option(w, "log_dir_hangs", 50);
    d->has_moves = world_option(w, "log_dir_moves", 80);
    d->failed = -1;
}

static void set_up(struct world *w, void *state)
{
    if (((struct log_dirs *)state)->has_moves) {
        script_create(w->admin, &(struct script_topic){
                                    TRIMMED_TOPIC, 1, {SCRIPT_SPREAD}, w->replicas, {NULL}});
    }
}

static void copy_if_stopped(struct world *w, int broker)
{
    const char *path = world_text(w, "/data%d/second", w->cluster.brokers[broker].disks);
    struct sim_disk *disk = world_disk(w, broker);
    struct buf text;

    buf_init(&text, ENV_PATH_BYTES);
    if (sim_disk_peek(disk, world_text(w, "%s/meta.properties", path), &text) == OK &&
        strstr(world_text(w, "%.*s", BYTES_ARG(buf_view(&text))), "inventory=") != NULL) {
        sim_disk_copy(disk, path, disk, "/copy");
        sim_disk_copy(disk, "/copy", disk, path);
        sim_disk_remove(disk, "/copy");
    }
    buf_deinit(&text);
}

static void starting(struct world *w, void *state, int broker)
{
    const struct cluster_broker *b = &w->cluster.brokers[broker];
    uint64_t bytes;

    copy_if_stopped(w, broker);
    if (b->starts > 0 &&
        !sim_disk_size(world_disk(w, broker), world_text(w, "/data%d/meta.properties", b->disks),
                       &bytes)) {
        sim_disk_put(world_disk(w, broker), world_text(w, "/data%d/new-disk", b->disks), BYTES(""));
        if (!sim_disk_exists(world_disk(w, broker),
                             world_text(w, "/data%d/second/meta.properties", b->disks))) {
            sim_disk_put(world_disk(w, broker), world_text(w, "/data%d/second/new-disk", b->disks),
                         BYTES(""));
        }
    }
    if (b->starts > 0 || !((struct log_dirs *)state)->is_added_later) {
        cluster_stage_configure(&w->cluster, broker, "log.dirs",
                                world_text(w, "/data%d/second,/data%d", b->disks, b->disks));
    }
}

/* A node whose metadata disk was replaced (metadata_disk.c) does miss the old one. */
static bool misses_directory(const struct node *n)
{
    return n->directories->is_incomplete &&
           (n->directories->adoption == 0 || directory_status(n, 1).is_offline);
}

static void check(struct world *w, void *state)
{
    const struct log_dirs *d = state;

    for (int i = 0; i < w->cluster.count; i++) {
        const struct node *n = w->cluster.brokers[i].node;

        SCENARIO_CHECK(i == d->failed || n == NULL || n->directories == NULL ||
                           !misses_directory(n),
                       "broker %d misses a directory", i);
    }
}

static void hang(struct world *w, int broker)
{
    static const char *const paths[] = {"/second/journal/", "/second/journal/",
                                        "/second/meta.properties"};

    sim_note(w->sim, "a directory of broker %d hangs", broker);
    for (size_t i = 0; i < COUNT_OF(paths); i++) { /* one write of each journal, and the probe */
        sim_disk_fault_add(world_disk(w, broker), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                                           .path_part = paths[i],
                                                                           .nth = i == 1 ? 2 : 1,
                                                                           .slow_us = HANG_US});
    }
}

struct choice {
    struct world *world;
    int32_t count;
    struct script_topic topics[MOVED_TOPICS_MAX];
};

static void consider(void *context, const struct image_topic *old, const struct image_topic *topic)
{
    struct choice *c = context;

    (void)old;
    if (c->count < MOVED_TOPICS_MAX && world_chance(c->world, 50)) {
        c->topics[c->count].name = world_text(c->world, "%.*s", BYTES_ARG(topic->name));
        c->topics[c->count++].partitions = MIN(topic->partition_count, MOVED_PARTITIONS_MAX);
    }
}

static void move_some_topics(struct world *w)
{
    const int broker = world_any_broker(w);
    const struct cluster_broker *b = &w->cluster.brokers[broker];
    struct choice choice = {.world = w};

    if (world_is_up(w, broker)) {
        image_topics_changed(NULL, node_core(b->node, 0)->image, consider, &choice);
    }
    if (choice.count > 0) {
        (void)script_try_move_many(
            w->admin, broker, choice.topics, choice.count,
            world_text(w, "/data%d%s", b->disks, world_chance(w, 50) ? "" : "/second"));
    }
}

static void move_and_trim(struct world *w, struct log_dirs *d)
{
    const struct script_topic topic = {.name = TRIMMED_TOPIC, .partitions = 1};
    const int broker = script_serving(w->admin, TRIMMED_TOPIC, 0);
    const struct batch_builder_record records[] = {{.value = BYTES("trimmed")},
                                                   {.value = BYTES("kept")}};
    const struct script_ack ack =
        script_try_produce(w->admin, TRIMMED_TOPIC, 0, records, COUNT_OF(records));
    const struct partition *p =
        ack.error == KAFKA_NONE ? script_replica(w->admin, broker, TRIMMED_TOPIC, 0) : NULL;

    if (p == NULL || p->core->node->directories == NULL || broker == d->failed) {
        return;
    }
    const int from = directory_of_log(p->core, p->log);
    const char *first = world_text(w, "/data%d", w->cluster.brokers[broker].disks);
    const char *paths[] = {first, world_text(w, "%s/second", first)};

    if (d->slow_steps++ < SLOW_STEPS_MAX) {
        sim_disk_fault_add(
            world_disk(w, broker),
            &(struct sim_disk_fault){.op = world_chance(w, 50) ? SIM_DISK_RENAME : SIM_DISK_SYNC,
                                     .path_part = "/" TRIMMED_TOPIC "/",
                                     .nth = 1 + world_below(w, 3),
                                     .slow_us = SLOW_STEP_US});
    }
    (void)script_try_move(w->admin, broker, &topic, paths[from == 0]);
    script_sleep(w->admin, world_below(w, SLOW_STEP_US));
    if (world_chance(w, 50)) {
        (void)script_try_move(w->admin, broker, &topic, paths[from != 0]);
    }
    if (script_try_trim(w->admin, broker, TRIMMED_TOPIC, ack.offset + 1) == KAFKA_NONE &&
        world_is_up(w, broker)) {
        check_starts_of_moves(world_disk(w, broker), TRIMMED_TOPIC, ack.offset + 1);
    }
}

/* The stream's readers try all brokers and send no epoch. Real consumers depend on the leader and epoch in Metadata. */
static bool names_working_leaders(const struct world *w, int broker)
{
    const struct image_topic *topic = image_topic_by_name(
        node_core(w->cluster.brokers[broker].node, 0)->image, BYTES(NODE_TOPIC));

    for (int32_t i = 0; i < NODE_TOPIC_PARTITIONS; i++) {
        const struct leader l = leader_of(topic, i);
        const struct partition *p =
            l.broker < 0 ? NULL : script_replica(w->admin, l.broker, NODE_TOPIC, i);

        if (p == NULL || partition_check_epoch(p, l.epoch) != KAFKA_NONE) {
            return false;
        }
    }
    return true;
}

static const char *pending(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        if (world_is_up(w, i) && !node_moves_are_over(w->cluster.brokers[i].node)) {
            return "a move between directories does not end";
        }
        if (world_is_up(w, i) && !names_working_leaders(w, i)) {
            return "a consumer that follows Metadata is stuck";
        }
    }
    return NULL;
}

static void act(struct world *w, void *state)
{
    struct log_dirs *d = state;

    check(w, d);
    if (d->may_hang && world_chance(w, FAIL_PERCENT)) {
        d->may_hang = false;
        hang(w, world_any_broker(w));
    }
    if (d->has_moves) {
        move_some_topics(w);
    }
    if (d->has_moves && world_chance(w, TRIM_PERCENT)) {
        move_and_trim(w, d);
    }
    if (d->may_fail && !w->has_damage && world_chance(w, FAIL_PERCENT) &&
        replicas_are_redundant(w)) {
        d->may_fail = false;
        w->has_damage = true;
        d->failed = world_any_broker(w);
        sim_note(w->sim, "a directory of broker %d fails", d->failed);
        sim_disk_fault_add(world_disk(w, d->failed),
                           &(struct sim_disk_fault){.op = SIM_DISK_READ,
                                                    .path_part = "/second/meta.properties",
                                                    .nth = 1,
                                                    .for_ever = true,
                                                    .err = ERR_IO});
    }
}

static void problems(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        if (world_is_up(w, i) && directory_status(w->cluster.brokers[i].node, 1).is_offline) {
            world_problem(w, GRACE_US, "a directory of broker %d is offline", i);
        }
    }
}

static void calm(struct world *w, void *state)
{
    struct log_dirs *d = state;

    if (d->failed >= 0) {
        sim_disk_faults_clear(world_disk(w, d->failed));
        cluster_stage_power_cut(&w->cluster, d->failed);
    }
    d->failed = -1;
    d->may_fail = d->may_hang = false;
}

const struct part log_dirs_part = {.state_bytes = sizeof(struct log_dirs),
                                   .draw = draw,
                                   .set_up = set_up,
                                   .starting = starting,
                                   .act = act,
                                   .problems = problems,
                                   .calm = calm,
                                   .pending = pending,
                                   .verify = check};

/* tests/sim/log_dirs_copy_scenario.c: an operator replaces a log directory with a copy that is incomplete, or not yet on its disk.
 *
 * MODEL    The number of records in each unreplicated partition. A startup is either refused, and then the original still works, or it
 *          keeps all records, also through a power loss.
 */
#include "base/durable_file.h"
#include "broker/core/directories.h"
#include "broker/node_life.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/sim_mount.h"

#define SOLE     "sole"
#define ORIGINAL "/original"

enum { PARTITIONS = 6, VALUE_BYTES = 100, SETTLE_US = 5 * 1000 * 1000, BYTES_MAX = 64 << 20 };

enum { STARTUP_OPS_MAX = 400 };
enum { LAYOUT_SINGLE, LAYOUT_FURTHER, LAYOUT_HOME, LAYOUT_COUNT }; /* which directory is copied */

struct copies {
    struct cluster_stage stage;
    struct script_client *client;
    struct sim_disk *disk; /* of the directory that is copied */
    struct sim_disk *further;
    const char *path;
    bool has_one_directory;
    int64_t end;
};

static void starting(struct cluster_stage *s, int broker)
{
    struct copies *c = CONTAINER_OF(s, struct copies, stage);

    if (broker == 0 && c->disk == NULL) {
        c->further = sim_mount_add(s->brokers[0].machine, "/a");
        c->disk = strcmp(c->path, "/a") == 0 ? c->further : sim_node_disk(s->brokers[0].machine);
        cluster_stage_configure(s, 0, "log.dirs", c->has_one_directory ? "/data0" : "/data0,/a");
    }
}

static void check_ends(struct copies *c)
{
    script_sleep(c->client, SETTLE_US);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const struct script_ack ack =
            script_produce(c->client, 0, &(struct script_batch){SOLE, i, -1, VALUE_BYTES, 1});

        SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset == c->end,
                       "partition %d: error %d at offset %" PRId64, i, ack.error, ack.offset);
    }
    c->end++;
}

static void begin(struct copies *c, struct scenario_run *run, uint64_t layout)
{
    *c = (struct copies){
        .stage = {.run = run, .count = 3, .pause_us_max = SETTLE_US / 10, .starting = starting},
        .path = layout == LAYOUT_FURTHER ? "/a" : "/data0",
        .has_one_directory = layout == LAYOUT_SINGLE};
    c->client = script_client_begin(&c->stage);
    script_create(c->client, &(struct script_topic){SOLE, PARTITIONS, {0}, 1, {NULL}});
    check_ends(c);
}

static void stop_and_save(struct copies *c)
{
    node_stop_begin(c->stage.brokers[0].node);
    cluster_stage_stop_end(&c->stage, 0);
    sim_disk_copy(c->disk, c->path, c->disk, ORIGINAL);
}

static void start(struct copies *c)
{
    (void)sim_node_restart(c->stage.brokers[0].machine);
    (void)cluster_stage_up(&c->stage, 0);
}

static void finish(struct copies *c)
{
    check_ends(c);
    cluster_stage_check(&c->stage);
    script_client_end(c->client);
}

static struct node *new_node(struct copies *c)
{
    const struct cluster_broker *b = &c->stage.brokers[0];
    const struct node_options options = {.env = sim_node_restart(b->machine),
                                         .config = b->config,
                                         .data_dir = BYTES("/data0"),
                                         .core_count = 1,
                                         .memory_bytes = BYTES_MAX,
                                         .clustered = true};
    struct node *n;

    SCENARIO_CHECK(node_new(&options, &n) == OK, "%s", err_reason());
    return n;
}

static void check_refused(struct copies *c, const char *damaged)
{
    struct node *n = new_node(c);

    SCENARIO_CHECK(node_start(n) == ERR_USAGE && strstr(err_reason(), "incomplete copy") != NULL,
                   "a copy without all of %s is not refused", damaged);
    node_free(n);
    sim_node_kill(c->stage.brokers[0].machine);
}

static void lose_part_of(struct copies *c, const char *path)
{
    struct buf content;

    buf_init(&content, BYTES_MAX);
    ASSERT(sim_disk_peek(c->disk, path, &content) == OK);
    sim_disk_remove(c->disk, path);
    if (content.len > 0 && sim_random_below(c->stage.random, 2) == 0) {
        content.len = sim_random_below(c->stage.random, content.len);
        sim_disk_put(c->disk, path, buf_view(&content));
    }
    buf_deinit(&content);
}

SCENARIO(log_dirs_refuse_an_interrupted_copy, SIM_FEW_SEEDS)
{
    struct copies c;
    struct buf files;
    int tried = 0;

    begin(&c, run, run->seed % LAYOUT_COUNT);
    stop_and_save(&c);
    buf_init(&files, BYTES_MAX);
    ASSERT(sim_disk_files(c.disk, &files) == OK);
    for (size_t at = 0; at < files.len; at += strlen((const char *)files.at + at) + 1) {
        const char *path = (const char *)files.at + at;

        if (bytes_starts_with(bytes_of(path), bytes_of(c.path)) &&
            (strstr(path, ".log") != NULL || strstr(path, "checkpoint") != NULL)) {
            sim_disk_copy(c.disk, ORIGINAL, c.disk, c.path);
            lose_part_of(&c, path);
            check_refused(&c, path);
            check_refused(&c, path);
            tried++;
        }
    }
    buf_deinit(&files);
    SCENARIO_CHECK(tried > 2, "the directory has only %d files", tried);
    sim_disk_copy(c.disk, ORIGINAL, c.disk, c.path);
    start(&c);
    finish(&c);
}

SCENARIO(log_dirs_make_a_copy_durable, SIM_FEW_SEEDS)
{
    struct copies c;

    begin(&c, run, run->seed % LAYOUT_COUNT);
    stop_and_save(&c);
    sim_disk_copy_unsynced(c.disk, ORIGINAL, c.disk, c.path);
    start(&c);
    cluster_stage_power_cut(&c.stage, 0);
    finish(&c);
}

SCENARIO(log_dirs_stop_although_the_inventory_cannot_be_saved, SIM_FEW_SEEDS)
{
    struct copies c;

    begin(&c, run, run->seed % LAYOUT_COUNT);
    const uint64_t faults = sim_disk_fault_count(c.disk);

    sim_disk_fault_add(
        c.disk, &(struct sim_disk_fault){
                    .op = SIM_DISK_WRITE, .path_part = "/inventory", .nth = 1, .err = ERR_NOSPACE});
    stop_and_save(&c);
    SCENARIO_CHECK(sim_disk_fault_count(c.disk) > faults &&
                       !sim_disk_exists(c.disk, ORIGINAL "/inventory"),
                   "the inventory was saved");
    start(&c);
    finish(&c);
}

/* ---- copies from a node that has crashed ---- */

static void kill_and_save(struct copies *c)
{
    struct sim_disk *home = sim_node_disk(c->stage.brokers[0].machine);

    sim_node_kill(c->stage.brokers[0].machine);
    cluster_stage_down(&c->stage, 0);
    sim_disk_copy(home, "/data0", home, ORIGINAL);
    sim_disk_copy(c->further, "/a", c->further, ORIGINAL);
}

/* Only c->path looks like a copy afterwards. */
static void put_back(struct copies *c)
{
    struct sim_disk *home = sim_node_disk(c->stage.brokers[0].machine);

    sim_disk_copy(home, ORIGINAL, home, "/data0");
    sim_disk_copy(c->further, ORIGINAL, c->further, "/a");
    if (c->disk == home) {
        sim_disk_touch_one(c->further, "/a/meta.properties");
    } else {
        sim_disk_touch_one(home, "/data0/meta.properties");
    }
}

static void confirm(const struct copies *c)
{
    char path[ENV_PATH_BYTES];

    sim_disk_put(c->disk, small_file_path(c->path, "accept-incomplete", path), BYTES(""));
}

SCENARIO(log_dirs_refuse_an_unconfirmed_copy_after_a_crash, SIM_FEW_SEEDS)
{
    struct copies c;

    begin(&c, run, LAYOUT_FURTHER + run->seed % 2);
    kill_and_save(&c);
    put_back(&c);
    check_refused(&c, "its inventory");
    check_refused(&c, "its inventory");
    confirm(&c);
    start(&c);
    finish(&c);
}

/* Returns false if the process was killed during the startup. `kill_at` counts the operations of the copy's disk; 0 is never. */
static bool starts_with_offline_logs(struct copies *c, uint64_t kill_at)
{
    struct sim_node *machine = c->stage.brokers[0].machine;
    struct node *n = new_node(c);

    sim_disk_kill_in(c->disk, kill_at);
    const enum err e = node_start(n);
    const bool is_killed = sim_node_crashed(machine);

    SCENARIO_CHECK(is_killed || e == OK, "the startup fails: %s", err_reason());
    SCENARIO_CHECK(is_killed || n->directories->misses_logs, "the missing logs restart empty");
    sim_disk_kill_in(c->disk, 0);
    sim_node_kill(machine);
    node_free(n);
    return !is_killed;
}

SCENARIO(log_dirs_keep_omitted_logs_offline_through_crashes, SIM_FEW_SEEDS)
{
    char path[ENV_PATH_BYTES];
    struct copies c;
    bool has_started = false;

    begin(&c, run, LAYOUT_FURTHER + run->seed % 2);
    kill_and_save(&c);
    start(&c); /* the journals no longer have the records */
    script_sleep(c.client, SETTLE_US);
    kill_and_save(&c);
    for (uint64_t op = 1; op < STARTUP_OPS_MAX && !has_started; op++) {
        put_back(&c);
        sim_disk_remove(c.disk, small_file_path(c.path, "topics/" SOLE, path));
        confirm(&c);
        has_started = starts_with_offline_logs(&c, op);
        (void)starts_with_offline_logs(&c, 0);
    }
    SCENARIO_CHECK(has_started, "no startup completes");
    put_back(&c);
    confirm(&c);
    start(&c);
    finish(&c);
}

/* tests/sim/log_dirs_copy_scenario.c: an operator replaces a log directory with a copy that is incomplete, or not yet on its disk.
 *
 * MODEL    The number of records in each unreplicated partition. A startup is either refused, and then the original still works, or it
 *          keeps all records, also through a power loss.
 */
#include "broker/node_life.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/sim_mount.h"

#define SOLE     "sole"
#define ORIGINAL "/original"

enum { PARTITIONS = 6, VALUE_BYTES = 100, SETTLE_US = 5 * 1000 * 1000, BYTES_MAX = 64 << 20 };

struct copies {
    struct cluster_stage stage;
    struct script_client *client;
    struct sim_disk *disk; /* of the directory that is copied */
    const char *path;
    bool has_one_directory;
    int64_t end;
};

static void starting(struct cluster_stage *s, int broker)
{
    struct copies *c = CONTAINER_OF(s, struct copies, stage);

    if (broker == 0 && c->disk == NULL) {
        struct sim_disk *a = sim_mount_add(s->brokers[0].machine, "/a");

        c->disk = strcmp(c->path, "/a") == 0 ? a : sim_node_disk(s->brokers[0].machine);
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

static void write_and_stop(struct copies *c, struct scenario_run *run)
{
    *c = (struct copies){
        .stage = {.run = run, .count = 3, .pause_us_max = SETTLE_US / 10, .starting = starting},
        .path = run->seed % 3 == 1 ? "/a" : "/data0",
        .has_one_directory = run->seed % 3 == 0};
    c->client = script_client_begin(&c->stage);
    script_create(c->client, &(struct script_topic){SOLE, PARTITIONS, {0}, 1, {NULL}});
    check_ends(c);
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

static void check_refused(struct copies *c, const char *damaged)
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
    SCENARIO_CHECK(node_start(n) == ERR_USAGE && strstr(err_reason(), "incomplete copy") != NULL,
                   "a copy without all of %s is not refused", damaged);
    node_free(n);
    sim_node_kill(b->machine);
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

    write_and_stop(&c, run);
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

    write_and_stop(&c, run);
    sim_disk_copy_unsynced(c.disk, ORIGINAL, c.disk, c.path);
    start(&c);
    cluster_stage_power_cut(&c.stage, 0);
    finish(&c);
}

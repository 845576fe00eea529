/* tests/sim/everything/derived_files.c: the indexes of segments and queues are missing, damaged, slow or cannot be written.
 *
 * They can be built again from the log, so none of this may change what clients see.
 */
#include "tests/sim/everything/world.h"
#include "tests/sim/queue_ledger.h"

enum {
    LIST_BYTES_MAX = 16 << 20,
    LOSS_PERCENT = 60,
    SLOW_PERCENT = 75,
    CHANGE_PERCENT = 10,
    READ_US_MAX = 300 * MS_US,
    HISTORY_READ_US_MAX = 3 * SECOND_US,
};

#define QUEUE_FOLDER  "/topics/" QUEUE_TOPIC "/"
#define FIRST_SEGMENT "/00000000000000000000.log"

struct derived_files {
    bool has_slow_history;
};

static void draw(struct world *w, void *state)
{
    struct derived_files *d = state;

    d->has_slow_history = world_has(w, "queue") && world_option(w, "slow_history", 20);
}

static bool is_derived(const char *path)
{
    const char *suffix = strrchr(path, '.');

    return suffix != NULL && (strcmp(suffix, ".lanes") == 0 || strcmp(suffix, ".idx") == 0);
}

static void lose_files(struct world *w, int broker)
{
    struct sim_disk *disk = world_disk(w, broker);
    struct buf files;

    buf_init(&files, LIST_BYTES_MAX);
    ASSERT(sim_disk_files(disk, &files) == OK);
    for (size_t at = 0; at < files.len; at += strlen((const char *)files.at + at) + 1) {
        const char *path = (const char *)files.at + at;
        uint64_t size = 0;

        if (!is_derived(path) || !world_chance(w, LOSS_PERCENT)) {
            continue;
        }
        if (sim_disk_size(disk, path, &size) && size > 0 && world_chance(w, 30)) {
            (void)sim_disk_flip(disk, path, world_below(w, size), 1);
        } else {
            (void)env_unlink(sim_node_env(w->cluster.brokers[broker].machine), path);
        }
    }
    buf_deinit(&files);
}

/* The queue's first segments take as long to read as a log of gigabytes would, while its newest jobs can be delivered. */
static void slow_down_history(struct world *w, struct sim_disk *disk)
{
    struct buf files;
    int left = QUEUE_PARTITIONS;

    buf_init(&files, LIST_BYTES_MAX);
    ASSERT(sim_disk_files(disk, &files) == OK);
    for (size_t at = 0; left > 0 && at < files.len; at += strlen((const char *)files.at + at) + 1) {
        const char *path = (const char *)files.at + at;

        if (strstr(path, QUEUE_FOLDER) != NULL && strstr(path, FIRST_SEGMENT) != NULL) {
            sim_disk_fault_add(
                disk, &(struct sim_disk_fault){
                          .op = SIM_DISK_READ,
                          .path_part = (const char *)arena_format(w->run->arena, "%s", path).at,
                          .nth = 1,
                          .for_ever = true,
                          .slow_us = sim_random_range(w->random, SECOND_US, HISTORY_READ_US_MAX)});
            left--;
        }
    }
    buf_deinit(&files);
}

/* Slow reads make an index lag, because it is built from the log. Sometimes only queues are slowed, because otherwise the
 * index's users would be just as slow. */
static void slow_down(struct world *w, const struct derived_files *d, int broker)
{
    struct sim_disk *disk = world_disk(w, broker);
    struct sim_profile profile = *sim_profile_of(w->sim);

    profile.cache_miss_ppm = SIM_PPM;
    sim_profile_set(w->sim, &profile);
    sim_disk_faults_clear(disk);
    if (world_chance(w, SLOW_PERCENT)) {
        sim_disk_fault_add(disk, &(struct sim_disk_fault){
                                     .op = SIM_DISK_READ,
                                     .path_part = world_chance(w, 25) ? "/topics/" : QUEUE_FOLDER,
                                     .nth = 1,
                                     .for_ever = true,
                                     .slow_us = world_below(w, READ_US_MAX)});
    }
    if (d->has_slow_history) {
        slow_down_history(w, disk);
    }
    if (world_chance(w, 25)) {
        sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                          .path_part = ".lanes",
                                                          .nth = 1,
                                                          .for_ever = true,
                                                          .err = ERR_IO});
    }
}

static void starting(struct world *w, void *state, int broker)
{
    if (w->cluster.brokers[broker].starts > 0) {
        lose_files(w, broker);
    }
    if (w->nemesis != NULL) {
        slow_down(w, state, broker);
    }
}

static void act(struct world *w, void *state)
{
    if (world_chance(w, CHANGE_PERCENT)) {
        slow_down(w, state, world_any_broker(w));
    }
}

static void calm(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        sim_disk_faults_clear(world_disk(w, i));
    }
}

const struct part derived_files_part = {.state_bytes = sizeof(struct derived_files),
                                        .draw = draw,
                                        .starting = starting,
                                        .act = act,
                                        .calm = calm};

/* tests/sim/new_home_scenario.c: a node gets a new metadata disk, and fetches the metadata as a snapshot.
 *
 * CHECKED  The folder of a replica that was copied again is removed from the disk that the node has kept.
 */
#include "broker/node_life.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_mount.h"

#include <stdio.h>

enum { TOPICS = 12, PATIENCE_US = 60 * 1000 * 1000, PATHS_BYTES_MAX = 1 << 20 };
enum { TRANSFER_US = 2 * 1000 * 1000, CHANGES_MAX = 100 };

struct new_home {
    struct cluster_stage stage;
    struct sim_disk *kept;
    char old_file[ENV_PATH_BYTES];
};

static void starting(struct cluster_stage *s, int broker)
{
    struct new_home *h = CONTAINER_OF(s, struct new_home, stage);

    if (broker == 0) {
        h->kept = h->kept == NULL ? sim_mount_add(s->brokers[0].machine, "/a") : h->kept;
        cluster_stage_configure(s, 0, "log.dirs", "/a");
        cluster_stage_configure(s, 0, "metadata.log.dir",
                                s->brokers[0].disks == 0 ? "/data0" : "/data1");
    }
}

static void find_old_file(struct new_home *h)
{
    struct buf files;

    buf_init(&files, PATHS_BYTES_MAX);
    ASSERT(sim_disk_files(h->kept, &files) == OK);
    for (size_t at = 0; at < files.len; at += strlen((const char *)files.at + at) + 1) {
        if (strstr((const char *)files.at + at, "/topics/old-0/") != NULL) {
            (void)snprintf(h->old_file, sizeof(h->old_file), "%s", (const char *)files.at + at);
        }
    }
    buf_deinit(&files);
    SCENARIO_CHECK(h->old_file[0] != '\0', "the replica has no file");
}

static bool stops_itself(void *stage)
{
    return ((struct cluster_stage *)stage)->brokers[0].node->rejoins;
}

static bool has_no_old_file(void *stage)
{
    const struct new_home *h = CONTAINER_OF(stage, struct new_home, stage);

    return !sim_disk_exists(h->kept, h->old_file);
}

static void restart(struct cluster_stage *s)
{
    (void)sim_node_restart(s->brokers[0].machine);
    (void)cluster_stage_up(s, 0);
}

static void create_topics(struct script_client *client)
{
    for (int i = 0; i < TOPICS; i++) {
        char name[ENV_PATH_BYTES];

        (void)snprintf(name, sizeof(name), "old-%d", i);
        script_create(client, &(struct script_topic){name, 2, {1, 2, 0}, 3, {NULL}});
    }
}

SCENARIO(log_dirs_lose_old_replicas_after_a_new_home, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"metadata.log.max.record.bytes.between.snapshots", "500",
                                           "log.segment.delete.delay.ms", "0", NULL};
    struct new_home h = {.stage = {.run = run,
                                   .count = 3,
                                   .pause_us_max = PATIENCE_US / 100,
                                   .settings = settings,
                                   .starting = starting}};
    struct script_client *client = script_client_begin(&h.stage);
    struct sim_disk *home = sim_node_disk(h.stage.brokers[0].machine);

    create_topics(client);
    script_sleep(client, PATIENCE_US / 20);
    node_stop_begin(h.stage.brokers[0].node);
    cluster_stage_stop_end(&h.stage, 0);
    find_old_file(&h);
    h.stage.brokers[0].disks = 1;
    sim_disk_put(home, "/data1/new-disk", BYTES(""));
    /* Each snapshot is outdated when it has arrived, so the metadata log stays empty. */
    sim_disk_fault_add(home, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                      .path_part = "/data1/metadata/",
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .slow_us = TRANSFER_US});
    restart(&h.stage);
    for (int i = 0; i < CHANGES_MAX && !stops_itself(&h.stage); i++) {
        cluster_stage_move(&h.stage);
        script_sleep(client, TRANSFER_US / 10);
    }
    sim_disk_faults_clear(home);
    SCENARIO_CHECK(cluster_stage_wait(&h.stage, stops_itself, PATIENCE_US),
                   "the node does not register");
    cluster_stage_stop_end(&h.stage, 0);
    restart(&h.stage);
    SCENARIO_CHECK(cluster_stage_wait(&h.stage, has_no_old_file, PATIENCE_US), "%s stays",
                   h.old_file);
    cluster_stage_check(&h.stage);
    script_client_end(client);
}

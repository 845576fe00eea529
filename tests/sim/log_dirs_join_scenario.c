/* tests/sim/log_dirs_join_scenario.c: a broker with two disks joins a cluster.
 *
 * It may register before it has read the cluster's feature level. The registration must still count its directories, or a cordon of one
 * directory would cordon the whole broker.
 */
#include "tests/sim/script_records.h"
#include "tests/sim/sim_mount.h"

enum { NEW = CLUSTER_VOTERS_MAX, PATIENCE_US = 60 * 1000 * 1000 };

static const struct image *image_of(const struct cluster_stage *s)
{
    return node_core(s->brokers[0].node, 0)->image;
}

static bool has_level(void *stage)
{
    return image_of(stage) != NULL && image_allows(image_of(stage), FEATURE_LEVEL_8);
}

static bool is_registered(void *stage)
{
    return image_broker_find(image_of(stage), NEW) != NULL;
}

SCENARIO(log_dirs_are_counted_in_the_first_registration, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = NEW + 1, .replicas = 3};

    cluster_stage_set(&s);
    sim_node_power_off(s.brokers[NEW].machine);
    cluster_stage_down(&s, NEW);
    SCENARIO_CHECK(cluster_stage_wait(&s, has_level, PATIENCE_US), "the level stays low");
    SCENARIO_CHECK(!is_registered(&s), "the broker has joined too early");
    (void)sim_node_restart(s.brokers[NEW].machine);
    (void)sim_mount_add(s.brokers[NEW].machine, "/a");
    cluster_stage_configure(&s, NEW, "log.dirs", "/data0,/a");
    SCENARIO_CHECK(cluster_stage_up(&s, NEW) && cluster_stage_wait(&s, is_registered, PATIENCE_US),
                   "the broker does not join");
    const int count = image_broker_find(image_of(&s), NEW)->log_dir_count;

    SCENARIO_CHECK(count == 2, "it has registered %d directories", count);
    cluster_stage_teardown(&s);
}
